package diagnosis

import (
	"cmp"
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
	// slowLogin is the age from which a login to a server is blamed for a wait, although most of the pool is open.
	slowLogin = 100 * time.Millisecond
	// slowProbe is the duration of a probe from which the server or the network is blamed too.
	slowProbe = 200 * time.Millisecond
)

// troubledPools are those that have a cause of their own for their clients' errors.
func (c *check) troubledPools() map[lane.PoolKey]bool {
	troubled := map[lane.PoolKey]bool{}
	for _, p := range c.Pools {
		hasOwnQueue := !p.LacksPrimary && (p.StallsClients() || p.Stall.ClientsGiveUp)
		troubled[p.Key] = p.Paused || hasOwnQueue || c.blocked[p.Key] != nil
	}
	return troubled
}

// findPauses adds one finding for each paused database.
func findPauses(c *check) {
	byDatabase := map[string]*Finding{}
	for _, p := range c.Pools {
		if !p.Paused || p.Spec == nil {
			continue
		}
		f := byDatabase[p.Key.Database]
		if f == nil {
			f = c.add(ClientsWait, AboutPools, p.Spec.Shard, "Database "+p.Key.Database+" is paused")
			f.step("%s", howToResume(p.Key.Database, c.Pauses))
			byDatabase[p.Key.Database] = f
		}
		f.tellQueue(p)
	}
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

// slowPrimary returns the fact that a shard's primary answers slowly, or nil. Every holder looks slow then.
func (c *check) slowPrimary(shardName string) []string {
	r := c.rowOf(shardName)
	if r == nil || r.View.Elected == "" {
		return nil
	}
	last := r.Host(role.Host(r.View.Elected)).Last
	took := last.Answered.Sub(last.Asked)
	if took < slowProbe {
		return nil
	}
	return []string{"The primary " + r.View.Elected + " needed " + prose.Duration(took) +
		" to answer a trivial query. Check the network to it and its load before you blame the application."}
}

const clientsGiveUp = "Clients cancel their requests or disconnect before they have an answer."

func (c *check) addQueue(p *survey.Pool, headline string) *Finding {
	f := c.add(ClientsWait, AboutPools, p.Spec.Shard, headline)
	f.Facts = c.slowPrimary(f.Shard)
	f.tellQueue(p)
	return f
}

func (f *Finding) tellQueue(p *survey.Pool) {
	f.pools = append(f.pools, p.Key)
	f.clients += p.Stall.Clients
	if p.Stall.Clients > 0 {
		f.fact("%s for a connection as user %q; the first has waited %s.", waiting(p.Stall.Clients, "client"), p.Key.ServerUser, prose.Duration(p.Stall.Longest))
	}
	if p.Stall.ClientsGiveUp {
		f.fact(clientsGiveUp)
	}
}

func findFullPool(run *check, p *survey.Pool) {
	c := run.full[p.Key]
	if c == nil {
		return
	}
	f := run.add(ClientsWait, AboutHolders, p.Spec.Shard, c.Headline())
	f.clients = p.Stall.Clients
	f.noteWaits(c)
	f.Facts = run.slowPrimary(f.Shard)
	if f.Facts != nil && c.cause == tooSmall {
		f.Headline = "Clients of database " + p.Key.Database + " wait because the primary answers slowly"
	}
	// The cause names the pool and its holders, so the queue is told in relation to them.
	f.fact("%s", c.Cause())
	if f.clients > 0 {
		f.fact("%s for a connection; the first has waited %s.", waiting(f.clients, "more client"), prose.Duration(p.Stall.Longest))
	}
	if p.Stall.ClientsGiveUp {
		f.fact(clientsGiveUp)
	}
	f.Statements = c.Statements()
	f.Steps = c.steps()
	switch {
	case c.blamesLimit(): // The connections of quick_pool_size would count against the limit too.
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

// findQueue is for clients whose wait is not the fault of those who hold the pool.
func findQueue(c *check, p *survey.Pool) {
	clientsWait := "Clients of database " + p.Key.Database + " wait"
	e := cmp.Or(p.Stall.LoginError, p.Stall.Why)
	isFull := e == nil || e.IsPoolFull
	login := survey.Login{Shard: p.Spec.Shard, Database: p.Key.Database, User: p.Key.ServerUser}
	switch {
	case !p.StallsClients():
		if p.Stall.ClientsGiveUp {
			f := c.addQueue(p, "Clients of database "+p.Key.Database+" have given up after waiting for a server connection")
			f.step("The pool has room at this moment. SHOW QUERIES says which statements have taken its time.")
		}
	case p.Stall.LoginError == nil && hasSlowLogins(p):
		f := c.addQueue(p, clientsWait+" because logins to the server are slow")
		f.fact("The pool has %d of %d connections open, and %s under way; the oldest began %s ago.",
			p.Open(), p.Spec.Size, prose.Count(p.Servers[pool.Dialling], "login"), prose.Duration(p.Stall.SlowestLogin))
		f.step("If this lasts, check the server's load, the network to it, and what its logins depend on, such as DNS or LDAP. A bigger pool does not help.")
		f.step("To have connections open before clients need them, set min_pool_size.")
		c.compareLogin(f, login, noAnswer)
	case isFull && p.Stall.Limit != "":
		f := c.addQueue(p, clientsWait+becauseOfLimit(p.Stall.Limit))
		f.step("%s", adviceAtLimit(p.Stall.Limit))
	case isFull:
		f := c.addQueue(p, clientsWait+" for a server connection")
		f.step("See who holds the server connections: SHOW HOLDERS, or the tab Holders of fencepost top.")
	default:
		f := c.addQueue(p, clientsWait+" for a server connection: "+prose.Printable(e.Message))
		f.key = clientsWait + " with " + e.Code
		f.errorMessage = e.Message
		f.fact("The pool has %d of %d connections open.", p.Open(), p.Spec.Size)
		if e.Code == pgerr.CannotConnectNow && e.Detail != "" { // Such a detail is about the servers, so anybody may see it.
			f.fact("Reason: %s", prose.Printable(e.Detail))
		}
		f.step("%s", cmp.Or(e.Advice, "Read the server's log."))
		if p.Stall.LoginError != nil || pgerr.MayBeFailedLogin(e.Code) {
			c.compareLogin(f, login, e.Message)
		}
		c.adviseOnServerLimit(f, pgerr.LimitReached(e.Code, e.Message))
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
