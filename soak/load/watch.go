package load

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"

	"github.com/jackc/pgx/v5"
)

// watcher looks at Fencepost and at the server once a second and notes what may not be.
type watcher struct {
	r       *run
	samples figures.List[sample]
	direct  pgcluster.Session
	suspect map[string]time.Time // what would be a violation if it lasted, since when
	open    []int                // the load's open connections at the last looks
	missed  int                  // looks in a row that failed
	unheard int                  // scrapes in a row in which a loop did not answer
}

// How long something may last before it is a violation, and the slack in counts that are read one after the other.
const (
	ownerlessFor = 5 * time.Second  // a transaction of a session that is gone; a pooler has two seconds to end it
	workingFor   = 6 * time.Second  // a statement of a session that is gone; the cancel comes after two seconds
	carriedFor   = 30 * time.Second // the same if the session left with Terminate: what it sent is carried out
	overFor      = 6 * time.Second  // more backends than allowed: one that was closed takes a moment to go
	goneWithin   = 8                // looks: a client that left is not counted any more
	countSlack   = 10
	loopBeat     = 5.0 // seconds: the oldest heartbeat of a loop
)

// work looks until ctx ends.
func (w *watcher) work(ctx context.Context) {
	defer w.direct.Close()
	t := time.NewTicker(time.Second)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.r.product.Process().Done():
			w.r.violate(processTrouble, "%v\n%s", w.r.product.Process().Alive(), program.Tail(w.r.log.tail(), 30))
			w.r.giveUp()
			return
		case <-t.C:
		}
		w.look(ctx)
		w.activity(ctx)
		for name, own := range w.r.owners.Range {
			if own.(*owner).goneFor() > 2*time.Minute {
				w.r.owners.Delete(name)
			}
		}
	}
}

// look takes a sample and checks what must hold at every moment.
func (w *watcher) look(ctx context.Context) {
	s, err := w.r.look(ctx)
	if err != nil {
		if w.missed++; w.missed == 3 && ctx.Err() == nil {
			w.r.violate(processTrouble, "no metrics three times in a row: %v", err)
		}
		return
	}
	w.missed = 0
	w.counts(s)
	m := s.metrics
	s.metrics = nil // too large to keep
	w.samples.Add(s)
	if n := m.Sum("fencepost_loop_panics_total"); n > 0 {
		w.r.violateOnce(processTrouble, "%.0f panics in the loops", n)
	}
	if m.Sum("fencepost_loops_answered") == 0 {
		if w.unheard++; w.unheard == 3 {
			w.r.violate(processTrouble, "a loop did not answer three scrapes in a row")
		}
	} else {
		w.unheard = 0
	}
	meanAge := m.Sum("fencepost_loop_heartbeat_age_seconds") / float64(w.r.opts.Loops)
	lastHeartbeat := time.Now().Add(-time.Duration(meanAge * float64(time.Second)))
	if w.r.standstills.runningTimeSince(lastHeartbeat).Seconds() > loopBeat {
		w.r.violate(processTrouble, "the heartbeats of the loops are %.1f s old on average", meanAge)
	}
}

// counts compares Fencepost's counts with the load's and with the limits.
func (w *watcher) counts(s sample) {
	w.open = append(w.open, s.Open)
	if len(w.open) > goneWithin {
		w.open = w.open[1:]
	}
	// Fencepost counts clients, not the connections of cancels; it may lag behind, in both directions.
	if most := slices.Max(w.open) + countSlack; s.Clients > most {
		w.lasts("clients", overFor, tooMany, "fencepost counts %d clients, the load had at most %d connections in the last %d seconds", s.Clients, most-countSlack, goneWithin)
	} else {
		w.over("clients")
	}
	if most := s.Open + s.Servers + w.r.base.FDs + 3*countSlack; s.FDs > most {
		w.lasts("descriptors", overFor, leak, "%d descriptors with %d connections of clients and %d of servers", s.FDs, s.Open, s.Servers)
	} else {
		w.over("descriptors")
	}
	for i := range w.r.dbs {
		d := &w.r.dbs[i]
		label := fmt.Sprintf("database=%q", d.name)
		for _, u := range users {
			n := int(s.metrics.Sum("fencepost_pool_servers", label, fmt.Sprintf("user=%q", u)))
			if size := d.mostBackends(u); n > size {
				w.r.violate(tooMany, "fencepost counts %d server connections of %s/%s, pool_size is %d", n, d.name, u, size)
			}
		}
		if n := int(s.metrics.Sum("fencepost_pool_servers", label)); d.maxConns > 0 && n > d.maxConns {
			w.r.violate(tooMany, "fencepost counts %d server connections of %s, max_db_connections is %d", n, d.name, d.maxConns)
		}
	}
}

// mostBackends is the pool's size, the largest that a reload may set, and its connections for quick transactions.
func (d *database) mostBackends(user string) int {
	size := d.poolSize
	if d.scarce {
		size = smallPoolMax
	}
	if d.mode != "session" {
		size += quickPoolSizes[user]
	}
	return size
}

// lasts notes a violation when the same has been seen for a time.
func (w *watcher) lasts(key string, limit time.Duration, k kind, format string, args ...any) {
	since, known := w.suspect[key]
	if !known {
		w.suspect[key] = time.Now()
		return
	}
	if lasted := w.r.standstills.runningTimeSince(since); lasted >= limit {
		w.r.violate(k, "for %.0f s: %s", lasted.Seconds(), fmt.Sprintf(format, args...))
		delete(w.suspect, key)
	}
}

func (w *watcher) over(key string) { delete(w.suspect, key) }

// backendNow is a row of pg_stat_activity.
type backendNow struct {
	PID                              int
	DB, User, App, State, Key, Query string
}

// pingsName is the application_name of the one connection that docs/sizing.md allows for pings, outside the other limits.
const pingsName = "fencepost pings"

// limits returns the keys of backendLimits under which the backend counts.
func (b backendNow) limits() []string {
	if b.App == pingsName {
		return []string{pingsName}
	}
	return []string{b.DB, b.DB + "/" + b.User}
}

// backendLimits returns how many backends each database, each pool and the pings may have.
func (w *watcher) backendLimits() map[string]int {
	limits := map[string]int{pingsName: 1}
	for i := range w.r.dbs {
		d := &w.r.dbs[i]
		if d.maxConns > 0 {
			limits[d.server] = d.maxConns
		}
		for _, u := range users {
			limits[d.server+"/"+u] = d.mostBackends(u)
		}
	}
	return limits
}

// activity looks at what the server's backends do and whose they are.
func (w *watcher) activity(ctx context.Context) {
	all, err := w.backends(ctx)
	if err != nil {
		return // the server is down, or we end
	}
	seen := map[string]bool{}
	namesByLimit := map[string][]string{}
	for _, b := range all {
		for _, limit := range b.limits() {
			namesByLimit[limit] = append(namesByLimit[limit], b.App)
		}
		found, _ := w.r.owners.Load(b.App)
		own, _ := found.(*owner)
		gone := own == nil || own.goneFor() >= 0
		key := fmt.Sprintf("%d %s %s", b.PID, b.State, b.Key)
		what := fmt.Sprintf("backend %d of %s/%s is %s for %q, which %s; query: %s", b.PID, b.DB, b.User, b.State, b.App, ownerState(own), short(b.Query, 200))
		switch {
		case strings.HasPrefix(b.State, "idle in transaction") && (gone || !own.busy.Load()):
			seen[key] = true
			w.lasts(key, ownerlessFor, orphan, "%s", what)
		case b.State == "active" && gone:
			seen[key] = true
			limit := workingFor
			if own != nil && own.said.Load() {
				limit = carriedFor
			}
			w.lasts(key, limit, orphan, "%s", what)
		}
	}
	for what, most := range w.backendLimits() {
		if names := namesByLimit[what]; len(names) > most {
			seen[what] = true
			w.lasts(what, overFor, tooMany, "%d backends of %s, allowed are %d: %q", len(names), what, most, names)
		}
	}
	for key := range w.suspect {
		if key != "clients" && key != "descriptors" && !seen[key] {
			delete(w.suspect, key)
		}
	}
}

func ownerState(o *owner) string {
	switch {
	case o == nil:
		return "nobody is"
	case o.goneFor() >= 0:
		return fmt.Sprintf("left %.1f s ago (%s)", o.goneFor().Seconds(), *o.how.Load())
	case o.busy.Load():
		return "is at work"
	}
	return "is at rest"
}

func (w *watcher) backends(ctx context.Context) (all []backendNow, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	defer try.Catch(&err)
	rows := try.Get(try.Get(w.direct.Conn(ctx)).Query(ctx, `SELECT pid, datname, usename, application_name, coalesce(state, ''),
		concat_ws(' ', backend_start, xact_start, query_start), query
		FROM pg_stat_activity WHERE usename = ANY($1)
		AND NOT (application_name = 'fencepost catalog' AND backend_start > now() - interval '1 minute')`, users))
	return pgx.CollectRows(rows, pgx.RowToStructByPos[backendNow])
}

// last is the newest sample.
func (w *watcher) last() sample {
	if all := w.samples.All(); len(all) > 0 {
		return all[len(all)-1]
	}
	return sample{}
}
