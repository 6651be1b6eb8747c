package diagnosis

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/actors/shard"
	"fencepost/internal/pgerr"
	"fencepost/internal/role"
)

// This file reports what clients wait for.

const (
	// maxPoolFindings is how many pools of a shard are explained.
	maxPoolFindings = 5
	// slowLogin is the age from which a login to a server is blamed for a wait, although most of the pool is open.
	slowLogin = 100 * time.Millisecond
	// slowProbe is the duration of a probe from which the server or the network is blamed too.
	slowProbe = 200 * time.Millisecond
)

// checkPools adds the findings of a shard's pools, beginning with those that concern the most clients. It runs after checkShard.
func (all *findings) checkPools(shardName string, s *survey.Survey, crowds []*Crowd) {
	stop := slices.IndexFunc(*all, func(f *Finding) bool { return f.Shard == shardName && f.stopsShard })
	var found findings
	for _, p := range s.Pools {
		if p.Spec == nil || p.Spec.Shard != shardName {
			continue
		}
		if stop >= 0 {
			(*all)[stop].clients += p.Stall.Clients + p.Servers[pool.Leased]
		}
		i := slices.IndexFunc(crowds, func(c *Crowd) bool { return c.Pool == p.Key })
		switch {
		case i >= 0:
			found.addFullPool(p, crowds[i])
			continue
		case p.Paused:
			f := found.addQueue(p, "Database "+p.Key.Database+" is paused")
			f.isPause = true
			f.step("%s", howToResume(p.Key.Database, s.Pauses))
		case stop >= 0: // The shard's own finding says why clients wait.
		case p.StallsClients():
			found.addStall(p)
		case p.Stall.ClientsGiveUp:
			f := found.addQueue(p, "Clients of database "+p.Key.Database+" have given up after waiting for a server connection")
			f.step("The pool has room at this moment. SHOW QUERIES says which statements have taken its time.")
		}
		if c := blockedClients(p.Key, s); c != nil {
			found.addBlocked(shardName, c)
		}
	}
	found.sort()
	*all = append(*all, found[:min(len(found), maxPoolFindings)]...)
}

// mergePauses leaves one finding for each paused database. It runs after checkErrors, which needs one for each pool.
func (all *findings) mergePauses() {
	byDatabase := map[string]*Finding{}
	var merged findings
	for _, f := range *all {
		if f.isPause {
			if first := byDatabase[f.queue.Database]; first != nil {
				first.clients += f.clients
				first.Facts = append(first.Facts, f.Facts...)
				continue
			}
			byDatabase[f.queue.Database] = f
		}
		merged = append(merged, f)
	}
	*all = merged
}

// howToResume has a command for each pause, because that of a database and that of all end separately.
func howToResume(database string, pauses []survey.Pause) string {
	var commands []string
	for _, p := range pauses {
		command := "RESUME"
		switch p.Database {
		case "":
		case database:
			command += " " + shard.InCommand(database)
		default:
			continue
		}
		if p.IsOfFleet {
			command += " FLEET"
		}
		commands = append(commands, command+";")
	}
	if commands == nil {
		return "Wait a moment. A member that starts is paused until it has heard from its fleet."
	}
	return "Find out who ran PAUSE or KILL, because maintenance may be under way. When it is over, run " +
		strings.Join(commands, " and ") + " on this process's admin console."
}

// blameSlowPrimary adds to the findings about a shard's queues that its primary answers slowly. Every holder looks slow then.
func (all *findings) blameSlowPrimary(d *survey.Shard) {
	if d.Row == nil || d.Row.View.Elected == "" {
		return
	}
	primary := d.Row.Host(role.Host(d.Row.View.Elected))
	took := primary.Last.Answered.Sub(primary.Last.Asked)
	if took < slowProbe {
		return
	}
	for _, f := range *all {
		if f.Shard != d.Name || f.queue == (lane.PoolKey{}) {
			continue
		}
		f.Facts = slices.Insert(f.Facts, 0, "The primary "+d.Row.View.Elected+" needed "+prose.Duration(took)+
			" to answer a trivial query. Check the network to it and its load before you blame the application.")
		f.isOrdinaryLoad = false
		if f.blamesPoolSize {
			f.Headline = "Clients of database " + f.queue.Database + " wait because the primary answers slowly"
		}
	}
}

const clientsGiveUp = "Clients cancel their requests or disconnect before they have an answer."

// addQueue adds a finding with the state of a pool's queue.
func (all *findings) addQueue(p *survey.Pool, headline string) *Finding {
	f := all.add(ClientsWait, AboutPools, p.Spec.Shard, headline)
	f.queue = p.Key
	f.clients = p.Stall.Clients
	if f.clients > 0 {
		f.fact("%s for a connection as user %q; the first has waited %s.", waiting(f.clients, "client"), p.Key.ServerUser, prose.Duration(p.Stall.Longest))
	}
	if p.Stall.ClientsGiveUp {
		f.fact(clientsGiveUp)
	}
	return f
}

func (all *findings) addFullPool(p *survey.Pool, c *Crowd) {
	f := all.addQueue(p, c.Headline())
	f.Subject = AboutHolders
	f.blamesPoolSize = c.cause == tooSmall
	if f.blamesPoolSize || c.cause == slow || c.cause == lengthy { // Locks and idle transactions fill a pool of any size.
		f.lacksRoom = true
		f.isOrdinaryLoad = c.isOrdinaryLoad()
		f.suspects = suspectsOfQueue(p)
	}
	if p.Spec.Session && c.root == nil {
		f.suspects = append(f.suspects, suspectsOfSessionMode(p)...)
	}
	f.noteWaits(c)
	// The cause names the pool and its holders, so the queue is told in relation to them.
	f.Facts = []string{c.Cause()}
	if f.clients > 0 {
		f.fact("%s for a connection; the first has waited %s.", waiting(f.clients, "more client"), prose.Duration(p.Stall.Longest))
	}
	if p.Stall.ClientsGiveUp {
		f.fact(clientsGiveUp)
	}
	f.Statements = c.Statements()
	f.Steps = append(f.Steps, c.steps()...)
	switch {
	case c.blamesLimit(): // The connections of quick_pool_size would count against the limit too.
		f.limit = c.limit
	case c.limit != "":
		f.fact("The pool cannot grow%s.", becauseOfLimit(c.limit))
		f.step("%s", adviceAtLimit(c.limit))
	case p.IsCongested:
		f.fact("Clients wait although the pool may open %s for quick transactions (quick_pool_size). It has %d open.",
			prose.Count(p.Spec.Quick, "extra connection"), p.Extras)
	case c.ahead != nil: // Further connections would join the same queue.
	case p.Spec.Quick == 0 && !p.Spec.Session:
		f.step("To keep quick transactions running meanwhile, run SET quick_pool_size = 2; on the admin console. " +
			"Each full pool may then open two more server connections.")
	}
}

// addStall is for clients whose wait is not the fault of those who hold the pool.
func (all *findings) addStall(p *survey.Pool) {
	clientsWait := "Clients of database " + p.Key.Database + " wait"
	e := cmp.Or(p.Stall.LoginError, p.Stall.Why)
	isFull := e == nil || e.IsPoolFull
	switch {
	case p.Stall.LoginError == nil && hasSlowLogins(p):
		f := all.addQueue(p, clientsWait+" because logins to the server are slow")
		f.blameLoginOf(p, noAnswer)
		f.fact("The pool has %d of %d connections open, and %s under way; the oldest began %s ago.",
			p.Open(), p.Spec.Size, prose.Count(p.Servers[pool.Dialling], "login"), prose.Duration(p.Stall.SlowestLogin))
		f.step("If this lasts, check the server's load, the network to it, and what its logins depend on, such as DNS or LDAP. A bigger pool does not help.")
		f.step("To have connections open before clients need them, set min_pool_size.")
	case isFull && p.Stall.Limit != "":
		f := all.addQueue(p, clientsWait+becauseOfLimit(p.Stall.Limit))
		f.suspects = suspectsOfQueue(p)
		f.limit = p.Stall.Limit
		f.step("%s", adviceAtLimit(p.Stall.Limit))
	case isFull:
		f := all.addQueue(p, clientsWait+" for a server connection")
		f.step("See who holds the server connections: SHOW HOLDERS, or the tab Holders of fencepost top.")
	default:
		f := all.addQueue(p, clientsWait+" for a server connection: "+prose.Printable(e.Message))
		f.Kind = clientsWait + " with " + e.Code
		f.limit = pgerr.LimitReached(e.Code, e.Message)
		if p.Stall.LoginError != nil || pgerr.MayBeFailedLogin(e.Code) {
			f.blameLoginOf(p, e.Message)
		}
		f.fact("The pool has %d of %d connections open.", p.Open(), p.Spec.Size)
		if e.Code == pgerr.CannotConnectNow && e.Detail != "" { // Such a detail is about the servers, so anybody may see it.
			f.fact("Reason: %s", prose.Printable(e.Detail))
		}
		f.step("%s", cmp.Or(e.Advice, "Read the server's log."))
	}
}

func isHalfEmpty(p *survey.Pool) bool { return p.Spec != nil && 2*p.Open() <= p.Spec.Size }

// hasSlowLogins reports whether the pool may grow and waits for the server to let it. A full pool also has a login now and then,
// when it replaces a connection.
func hasSlowLogins(p *survey.Pool) bool {
	isGrowing := p.Stall.Limit == "" && p.Servers[pool.Dialling] > 0
	return isGrowing && (isHalfEmpty(p) || p.Stall.SlowestLogin >= slowLogin)
}

// waitsForHolders reports whether the holders in c are why the pool's clients wait, rather than a server that is missing or lets
// too few connections in.
func waitsForHolders(p *survey.Pool, c *Crowd) bool {
	if why := p.Stall.Why; why != nil && !why.IsPoolFull {
		return false
	}
	cannotGrow := p.Stall.LoginError != nil || hasSlowLogins(p)
	return !cannotGrow || c.cause != tooSmall && !isHalfEmpty(p)
}

func waiting(n int, noun string) string {
	if n == 1 {
		return prose.Count(n, noun) + " waits"
	}
	return prose.Count(n, noun) + " wait"
}
