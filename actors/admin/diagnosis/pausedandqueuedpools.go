package diagnosis

import (
	"cmp"
	"strings"
	"time"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/actors/shard"
	"fencepost/internal/pgerr"
	"fencepost/internal/role"
)

// This file reports what clients wait for.

const (
	// slowLoginThreshold is the age from which an unfinished server login is blamed for a wait, even if most of the pool's connections are
	// open.
	slowLoginThreshold = 100 * time.Millisecond
	// slowProbeThreshold is the duration of a probe of the primary from which the server or the network is also blamed for a wait.
	slowProbeThreshold = 200 * time.Millisecond
)

// troubledPools reports for each pool whether it has its own cause for its clients' errors: a pause, a queue while there is a primary, or
// blocked statements.
func (c *ruleRun) troubledPools() map[lane.PoolKey]bool {
	troubled := map[lane.PoolKey]bool{}
	for _, p := range c.Pools {
		hasOwnQueue := !p.LacksPrimary && (p.HasLongWaits() || p.Stall.ClientsGiveUp)
		troubled[p.Key] = p.Paused || hasOwnQueue || c.blockedPools[p.Key] != nil
	}
	return troubled
}

// findPauses adds one finding for each paused database.
func findPauses(c *ruleRun) {
	byDatabase := map[string]*Finding{}
	for _, p := range c.Pools {
		if !p.Paused || p.Spec == nil {
			continue
		}
		f := byDatabase[p.Key.Database]
		if f == nil {
			f = c.addFinding(UrgencyClientsWait, SectionPools, p.Spec.Shard, "Database "+p.Key.Database+" is paused")
			f.addStep("%s", howToResume(p.Key.Database, c.Pauses))
			byDatabase[p.Key.Database] = f
		}
		f.addQueueFacts(p)
	}
}

// howToResume returns the step that resumes a paused database. The step has a RESUME command for each pause that applies, because a pause
// of one database and a pause of all databases end separately.
func howToResume(database string, pauses []introspect.ActivePause) string {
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

// slowPrimaryFacts returns the fact that a shard's primary answers probes slowly, or nil if it does not. With a slow primary, every holder
// of a connection looks slow.
func (c *ruleRun) slowPrimaryFacts(shardName string) []string {
	r := c.shardRow(shardName)
	if r == nil || r.View.Elected == "" {
		return nil
	}
	last := r.Host(role.Host(r.View.Elected)).Last
	took := last.Answered.Sub(last.Asked)
	if took < slowProbeThreshold {
		return nil
	}
	return []string{"The primary " + r.View.Elected + " needed " + humanize.Duration(took) +
		" to answer a trivial query. Check the network to it and its load before you blame the application."}
}

const clientsGiveUpFact = "Clients cancel their requests or disconnect before they have an answer."

func (c *ruleRun) addQueueFinding(p *introspect.PoolStatus, headline string) *Finding {
	f := c.addFinding(UrgencyClientsWait, SectionPools, p.Spec.Shard, headline)
	f.Facts = c.slowPrimaryFacts(f.Shard)
	f.addQueueFacts(p)
	return f
}

func (f *Finding) addQueueFacts(p *introspect.PoolStatus) {
	f.affectedPools = append(f.affectedPools, p.Key)
	f.affectedClients += p.Stall.Clients
	if p.Stall.Clients > 0 {
		f.addFact("%s for a connection as user %q; the first has waited %s.", countWaitingPhrase(p.Stall.Clients, "client"), p.Key.ServerUser, humanize.Duration(p.Stall.Longest))
	}
	if p.Stall.ClientsGiveUp {
		f.addFact(clientsGiveUpFact)
	}
}

func findFullPool(run *ruleRun, p *introspect.PoolStatus) {
	c := run.saturatedPools[p.Key]
	if c == nil {
		return
	}
	f := run.addFinding(UrgencyClientsWait, SectionHolders, p.Spec.Shard, c.Headline())
	f.affectedClients = p.Stall.Clients
	f.setPoolAndBlockers(c)
	f.Facts = run.slowPrimaryFacts(f.Shard)
	if f.Facts != nil && c.cause == causePoolTooSmall {
		f.Headline = "Clients of database " + p.Key.Database + " wait because the primary answers slowly"
	}
	// DescribeCause names the pool and its holders, so the next fact counts the waiting clients as "more" clients.
	f.addFact("%s", c.DescribeCause())
	if f.affectedClients > 0 {
		f.addFact("%s for a connection; the first has waited %s.", countWaitingPhrase(f.affectedClients, "more client"), humanize.Duration(p.Stall.Longest))
	}
	if p.Stall.ClientsGiveUp {
		f.addFact(clientsGiveUpFact)
	}
	f.Statements = c.Statements()
	f.Steps = c.adviceSteps()
	switch {
	case c.isCappedBySharedLimit(): // The connections of quick_pool_size would count against the limit too.
	case c.sharedLimitName != "":
		f.addFact("The pool cannot grow%s.", becauseOfLimit(c.sharedLimitName))
		f.addStep("%s", adviceAtLimit(c.sharedLimitName))
	case p.IsCongested:
		f.addFact("Clients wait although the pool may open %s for quick transactions (quick_pool_size). It has %d open.",
			humanize.CountWithNoun(p.Spec.Quick, "extra connection"), p.Extras)
	case c.strongLockWaiters != nil: // Extra connections would only join the same lock queue.
	case p.Spec.Quick == 0 && !p.Spec.Session:
		f.addStep("To keep quick transactions running meanwhile, run SET quick_pool_size = 2; on the admin console. " +
			"Each full pool may then open two more server connections.")
	}
}

// findOtherQueueCauses reports the queue of a pool, with causes such as slow or failing server logins or a shared limit. If the holders of
// the pool's connections are the cause, the finding of findFullPool hides this one.
func findOtherQueueCauses(c *ruleRun, p *introspect.PoolStatus) {
	clientsWait := "Clients of database " + p.Key.Database + " wait"
	e := cmp.Or(p.Stall.LoginError, p.Stall.Why)
	isFull := e == nil || e.IsPoolFull
	login := introspect.ServerLogin{Shard: p.Spec.Shard, Database: p.Key.Database, User: p.Key.ServerUser}
	switch {
	case !p.HasLongWaits():
		if p.Stall.ClientsGiveUp {
			f := c.addQueueFinding(p, "Clients of database "+p.Key.Database+" have given up after waiting for a server connection")
			f.addStep("The pool has room at this moment. SHOW QUERIES says which statements have taken its time.")
		}
	case p.Stall.LoginError == nil && hasSlowLogins(p):
		f := c.addQueueFinding(p, clientsWait+" because logins to the server are slow")
		f.addFact("The pool has %d of %d connections open, and %s under way; the oldest began %s ago.",
			p.OpenConnections(), p.Spec.Size, humanize.CountWithNoun(p.Servers[pool.Dialling], "login"), humanize.Duration(p.Stall.SlowestLogin))
		f.addStep("If this lasts, check the server's load, the network to it, and what its logins depend on, such as DNS or LDAP. A bigger pool does not help.")
		f.addStep("To have connections open before clients need them, set min_pool_size.")
		c.compareLoginWithFleet(f, login, noAnswerText)
	case isFull && p.Stall.Limit != "":
		f := c.addQueueFinding(p, clientsWait+becauseOfLimit(p.Stall.Limit))
		f.addStep("%s", adviceAtLimit(p.Stall.Limit))
	case isFull:
		f := c.addQueueFinding(p, clientsWait+" for a server connection")
		f.addStep("See who holds the server connections: SHOW HOLDERS, or the tab Holders of fencepost top.")
	default:
		f := c.addQueueFinding(p, clientsWait+" for a server connection")
		f.quoteInHeadline(": " + humanize.ReplaceUnprintableWithSpaces(e.Message))
		f.mergeKey = clientsWait + " with " + e.Code
		f.errorMessage = e.Message
		f.addFact("The pool has %d of %d connections open.", p.OpenConnections(), p.Spec.Size)
		if e.Code == pgerr.CannotConnectNow && e.Detail != "" { // The detail of this error is about the servers, so other members may get it.
			f.addFact("Reason: %s", humanize.ReplaceUnprintableWithSpaces(e.Detail))
		}
		f.addStep("%s", cmp.Or(e.Advice, "Read the server's log."))
		if p.Stall.LoginError != nil || pgerr.MayBeServerLoginFailure(e.Code) {
			c.compareLoginWithFleet(f, login, e.Message)
		}
		c.adviseOnServerLimit(f, pgerr.ReachedConnectionLimitName(e.Code, e.Message))
	}
}

func isHalfEmpty(p *introspect.PoolStatus) bool {
	return p.Spec != nil && 2*p.OpenConnections() <= p.Spec.Size
}

// hasSlowLogins reports whether the pool may grow, but waits for the server to complete its logins. An unfinished login is not enough,
// because a full pool also logs in now and then to replace a connection.
func hasSlowLogins(p *introspect.PoolStatus) bool {
	isGrowing := p.Stall.Limit == "" && p.Servers[pool.Dialling] > 0
	return isGrowing && (isHalfEmpty(p) || p.Stall.SlowestLogin >= slowLoginThreshold)
}

// waitsForHolders reports whether the pool's clients wait because of the holders in c, and not because the server is missing, or because
// logins to it fail or are slow.
func waitsForHolders(p *introspect.PoolStatus, c *SaturatedPool) bool {
	if why := p.Stall.Why; why != nil && !why.IsPoolFull {
		return false
	}
	cannotGrow := p.Stall.LoginError != nil || hasSlowLogins(p)
	return !cannotGrow || c.cause != causePoolTooSmall && !isHalfEmpty(p)
}

func countWaitingPhrase(n int, noun string) string {
	if n == 1 {
		return humanize.CountWithNoun(n, noun) + " waits"
	}
	return humanize.CountWithNoun(n, noun) + " wait"
}
