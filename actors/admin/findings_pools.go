package admin

import (
	"slices"
	"time"

	"fencepost/actors/admin/prose"
	"fencepost/actors/frontend"
)

const (
	// maxPoolFindings is how many pools of a shard are explained.
	maxPoolFindings = 5
	// timeoutLasts is how long a client's timeout is reported.
	timeoutLasts = time.Minute
)

// checkPools adds the findings of a shard's pools, beginning with the full ones.
func (all *findings) checkPools(d Described, pools []*PoolRow, crowds []*Crowd, now time.Time) {
	var full, others findings
	for _, p := range pools {
		if p.Spec == nil || p.Spec.Shard == nil || p.Spec.Shard.Name != d.Name {
			continue
		}
		i := slices.IndexFunc(crowds, func(c *Crowd) bool { return c.Pool == p.Key })
		switch {
		case i >= 0:
			full.addFullPool(p, crowds[i], now)
		case p.Paused:
			f := others.addPool(p, "Database "+p.Key.Database+" is paused", now)
			f.step("Find out who ran PAUSE or KILL, because maintenance may be under way. When it is over, RESUME lets the clients go on.")
		case d.Row == nil || !serves(d.Row): // The shard's own finding says why clients wait.
		case p.Failing:
			f := others.addPool(p, "Database "+p.Key.Database+" cannot open server connections", now)
			f.step("Read the server's error in Fencepost's log, or in the errors that clients get.")
		case p.Oldest >= frontend.LongWait:
			f := others.addPool(p, "Clients of database "+p.Key.Database+" wait for a server connection", now)
			f.step("See who holds the server connections: SHOW HOLDERS, or the tab Holders of fencepost top.")
		case now.Sub(p.TimedOut) < timeoutLasts:
			f := others.addPool(p, "Clients of database "+p.Key.Database+" got no server connection in time", now)
			f.Urgency = Degraded
			f.step("Read the cause in Fencepost's log, or in the clients' errors. Their requests were not sent, so they are safe to retry.")
		}
	}
	found := slices.Concat(full, others)
	found.sort()
	*all = append(*all, found[:min(len(found), maxPoolFindings)]...)
}

// addPool adds a finding with the state of a pool's queue.
func (all *findings) addPool(p *PoolRow, headline string, now time.Time) *Finding {
	f := all.add(ClientsWait, AboutPools, p.Spec.Shard.Name, headline)
	if p.Waiting > 0 {
		f.fact("%s for a connection as user %q; the first has waited %s.", waiting(p.Waiting, "client"), p.Key.ServerUser, prose.Duration(p.Oldest))
	}
	if now.Sub(p.TimedOut) < timeoutLasts {
		f.fact("A client timed out at %s.", prose.UTC(p.TimedOut))
	}
	return f
}

func (all *findings) addFullPool(p *PoolRow, c *Crowd, now time.Time) {
	f := all.addPool(p, c.Headline(), now)
	f.Subject = AboutHolders
	if p.Waiting > 0 { // The cause names the pool and its holders, so the queue is told in relation to them.
		f.Facts[0] = waiting(p.Waiting, "more client") + " for a connection; the first has waited " + prose.Duration(p.Oldest) + "."
	}
	f.Facts = slices.Insert(f.Facts, 0, c.Cause())
	f.Statements = c.Statements()
	f.Steps = c.steps()
}

func waiting(n int, noun string) string {
	if n == 1 {
		return prose.Count(n, noun) + " waits"
	}
	return prose.Count(n, noun) + " wait"
}
