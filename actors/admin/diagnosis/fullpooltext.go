package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/frontend"
)

// This file describes a SaturatedPool in words. Only the method Statements returns text that must not be sent to other members.

// Headline names the cause in a few words, without a full stop.
func (c *SaturatedPool) Headline() string {
	clients := "Clients of database " + c.Pool.Database
	switch {
	case c.isCappedBySharedLimit():
		return clients + " wait" + becauseOfLimit(c.sharedLimitName)
	case c.cause == causePoolTooSmall:
		return clients + " wait because their pool is too small"
	case c.cause == causeSyncStandbyWait:
		return "Commits in database " + c.Pool.Database + " wait for a synchronous standby"
	case c.rootBlocker == nil:
		return clients + " wait: the pool is held by " + c.describeHolders()
	case c.strongLockWaiters != nil:
		return fmt.Sprintf("%s are queued behind a waiting %s of %s", clients, c.strongLockWaiters[0].commandName(), c.strongLockWaiters[0].shortName())
	case c.rootBlocker.ForStandby:
		return clients + " are blocked by a commit that waits for a synchronous standby"
	case c.rootBlocker.Kind == introspect.BlockerPreparedTxn:
		return clients + " wait for a lock held by a prepared transaction"
	}
	holder := c.rootBlocker.shortName()
	if c.rootBlocker.State == frontend.IdleInTransaction && !c.rootBlocker.IsPgDump() {
		holder += ", which is idle in transaction"
	}
	return clients + " wait for a lock held by " + holder
}

// describeHolders returns a phrase for the clients or statements that keep the pool full. It does not claim that statements are slow unless
// they were checked for lock waits.
func (c *SaturatedPool) describeHolders() string {
	if c.cause == causeSlowQuery && c.culprits[0].Wait == nil {
		return "statements that are slow or wait for a lock"
	}
	if c.cause == causePinned && c.describePinReasons() != "" {
		return c.cause.holdersPhrase + " because of " + c.describePinReasons()
	}
	return c.cause.holdersPhrase
}

// DescribeCause says in whole sentences which clients hold the pool's connections, and who blocks those clients.
func (c *SaturatedPool) DescribeCause() string {
	pool := fmt.Sprintf("The pool of database %s and user %q", c.Pool.Database, c.Pool.ServerUser)
	inUse := humanize.CountWithNoun(len(c.holders), "server connection")
	if c.isCappedBySharedLimit() {
		return fmt.Sprintf("%s cannot grow%s. No client holds a connection for long.", pool, becauseOfLimit(c.sharedLimitName))
	}
	if c.cause == causePoolTooSmall {
		return fmt.Sprintf("%s is too small for its load: %s in use, and no client holds one for long.", pool, inUse)
	}
	count := fmt.Sprint(len(c.culprits))
	if c.hasUncheckedHolders {
		count = "at least " + count
	}
	verb := "are"
	if len(c.culprits) == 1 {
		verb = "is"
	}
	text := fmt.Sprintf("%s is full, with %s in use. Of these, %s %s held by %s", pool, inUse, count, verb, c.describeHolders())
	switch {
	case c.rootBlockerCount > 1:
		return fmt.Sprintf("%s. %s SHOW HOLDERS has %s.", text, c.describeBlockers(), humanize.CountWithNoun(c.rootBlockerCount-1, "more blocker"))
	case c.rootBlocker != nil:
		return text + ". " + c.describeBlockers()
	case c.cause == causeLockWait:
		return text + ". No single transaction was found that holds the lock for long."
	}
	oldest := &c.culprits[0]
	text += "; the oldest for " + humanize.Duration(oldest.Held)
	hasOtherApplications := slices.ContainsFunc(c.culprits, func(h introspect.ConnectionHolder) bool { return h.Application != oldest.Application })
	switch {
	case oldest.Application == "":
	case len(c.culprits) > 1 && !hasOtherApplications:
		text += fmt.Sprintf(". They all come from the application %q", oldest.Application)
	default:
		text += fmt.Sprintf(", by the application %q", oldest.Application)
	}
	switch {
	case oldest.WhyUnchecked != "":
		text += ". Fencepost could not check for locks: " + oldest.WhyUnchecked
	case c.cause == causeSlowQuery && oldest.Wait != nil:
		text += ". They do not wait for a lock"
	}
	return text + "."
}

// AdviceText returns the recommended steps as one text.
func (c *SaturatedPool) AdviceText() string { return strings.Join(c.adviceSteps(), " ") }

// adviceSteps returns the recommended steps. The steps that help at once come first.
func (c *SaturatedPool) adviceSteps() []string {
	switch {
	case c.isCappedBySharedLimit():
		return []string{adviceAtLimit(c.sharedLimitName)}
	case c.strongLockWaiters != nil:
		return c.lockQueueSteps()
	case c.rootBlocker != nil:
		return []string{c.rootBlocker.advice(c.server)}
	case c.cause == causeSlowQuery && c.culprits[0].Wait == nil:
		oldest := &c.culprits[0]
		return []string{fmt.Sprintf("Run SELECT pg_blocking_pids(%d) on %s. If that names no blocker, look at the statements' plans.", oldest.ServerPID, oldest.Host)}
	}
	return append(c.immediateRemedies(), c.cause.advice)
}

// isCappedBySharedLimit reports whether the pool's connections change hands normally, but a limit that it shares with other pools allows it
// too few connections.
func (c *SaturatedPool) isCappedBySharedLimit() bool {
	return c.cause == causePoolTooSmall && c.sharedLimitName != ""
}

func becauseOfLimit(limit string) string { return " because " + limit + " is reached" }

// adviceAtLimit returns the advice for a pool whose clients wait because the named shared limit is reached.
func adviceAtLimit(limit string) string {
	whoHasThem := "SHOW POOLS and SHOW HOLDERS say who has the connections."
	if limit == "fleet_max_server_connections" {
		whoHasThem = "SHOW FLEET has each member's demand and share. A missing member can keep a share, so DISMISS it if it is stopped."
	}
	return "Raise " + limit + " if the server has capacity to spare; a higher pool_size does not help. " + whoHasThem
}

// killClientCaveat returns a warning to append to the advice to run KILL_CLIENT. Fencepost does not cancel a write that could then commit
// without its standby (docs/dev/decisions/0035-our-cancels-and-commits.md). The result is empty if the client runs no statement, or if the
// server has no synchronous replication.
func killClientCaveat(h *frontend.HolderRow, on serverTraits) string {
	if h.State != frontend.Active || on.hasNoSyncReplication {
		return ""
	}
	return fmt.Sprintf(" But with synchronous replication, a write in autocommit mode runs on and commits. "+
		"To stop such a write instead, run SELECT pg_cancel_backend(%d); on %s while it is still running. "+
		"Do that only if the synchronous standbys work, or it can expose a commit that they lack.", h.ServerPID, h.Host)
}

// Statements returns one line of SQL, as far as it is known, for each of these: the head of the lock queue, the root blocker, one culprit,
// and the first client in the pool's queue. Show the lines only to viewers who may see clients' statements.
func (c *SaturatedPool) Statements() []string {
	var lines []string
	add := func(whose, query string) {
		const most = 200
		if runes := []rune(query); len(runes) > most {
			query = string(runes[:most]) + "..."
		}
		if query != "" {
			lines = append(lines, whose+": "+query)
		}
	}
	if c.strongLockWaiters != nil {
		add("The statement to cancel", c.strongLockWaiters[0].Query)
	}
	if c.rootBlocker != nil {
		add("The blocker's last statement", c.rootBlocker.Query)
	}
	switch {
	case c.cause == causeLockWait:
		first := &c.culprits[c.firstBlockedIndex]
		add("Waiting for the lock"+applicationSuffix(first.Application), first.Query)
	case len(c.culprits) > 0:
		add("The oldest holder's statement", c.culprits[0].Query)
	}
	if len(c.waiters) > 0 {
		add("First in the pool's queue"+applicationSuffix(c.waiters[0].Application), c.waiters[0].Query)
	}
	return lines
}

func applicationSuffix(name string) string {
	if name == "" {
		return ""
	}
	return fmt.Sprintf(" (application %q)", name)
}
