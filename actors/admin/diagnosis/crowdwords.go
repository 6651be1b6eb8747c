package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
	"fencepost/actors/frontend"
)

// This file puts a full pool into words. Only Statements has texts that a page may have to hide.

// Headline names the cause in a few words, without a full stop.
func (c *Crowd) Headline() string {
	clients := "Clients of database " + c.Pool.Database
	switch {
	case c.blamesLimit():
		return clients + " wait" + becauseOfLimit(c.limit)
	case c.cause == tooSmall:
		return clients + " wait because their pool is too small"
	case c.cause == unconfirmed:
		return "Commits in database " + c.Pool.Database + " wait for a synchronous standby"
	case c.root == nil:
		return clients + " wait: the pool is held by " + c.holdersInWords()
	case c.ahead != nil:
		return fmt.Sprintf("%s are queued behind a waiting %s of %s", clients, c.ahead[0].command(), c.ahead[0].name())
	case c.root.ForStandby:
		return clients + " are blocked by a commit that waits for a synchronous standby"
	case c.root.Kind == survey.PreparedTransaction:
		return clients + " wait for a lock held by a prepared transaction"
	}
	holder := c.root.name()
	if c.root.State == frontend.IdleInTransaction && !c.root.IsBackup() {
		holder += ", which is idle in transaction"
	}
	return clients + " wait for a lock held by " + holder
}

// holdersInWords does not call statements slow if they may as well be blocked.
func (c *Crowd) holdersInWords() string {
	if c.cause == slow && c.culprits[0].Wait == nil {
		return "statements that are slow or wait for a lock"
	}
	if c.cause == pinning && c.pins() != "" {
		return c.cause.holders + " because of " + c.pins()
	}
	return c.cause.holders
}

// Cause says who holds the pool, and who blocks them.
func (c *Crowd) Cause() string {
	pool := fmt.Sprintf("The pool of database %s and user %q", c.Pool.Database, c.Pool.ServerUser)
	inUse := prose.Count(len(c.holders), "server connection")
	if c.blamesLimit() {
		return fmt.Sprintf("%s cannot grow%s. No client holds a connection for long.", pool, becauseOfLimit(c.limit))
	}
	if c.cause == tooSmall {
		return fmt.Sprintf("%s is too small for its load: %s in use, and no client holds one for long.", pool, inUse)
	}
	count := fmt.Sprint(len(c.culprits))
	if c.hasUncounted {
		count = "at least " + count
	}
	verb := "are"
	if len(c.culprits) == 1 {
		verb = "is"
	}
	text := fmt.Sprintf("%s is full, with %s in use. Of these, %s %s held by %s", pool, inUse, count, verb, c.holdersInWords())
	switch {
	case c.roots > 1:
		return fmt.Sprintf("%s. %s SHOW HOLDERS has %s.", text, c.describeBlockers(), prose.Count(c.roots-1, "more blocker"))
	case c.root != nil:
		return text + ". " + c.describeBlockers()
	case c.cause == locked:
		return text + ". No single transaction was found that holds the lock for long."
	}
	oldest := &c.culprits[0]
	text += "; the oldest for " + prose.Duration(oldest.Held)
	hasOtherApplications := slices.ContainsFunc(c.culprits, func(h survey.Holder) bool { return h.Application != oldest.Application })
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
	case c.cause == slow && oldest.Wait != nil:
		text += ". They do not wait for a lock"
	}
	return text + "."
}

// Advice says what helps.
func (c *Crowd) Advice() string { return strings.Join(c.steps(), " ") }

// steps begin with what helps at once.
func (c *Crowd) steps() []string {
	switch {
	case c.blamesLimit():
		return []string{adviceAtLimit(c.limit)}
	case c.ahead != nil:
		return c.queueSteps()
	case c.root != nil:
		return []string{c.root.advice(c.server)}
	case c.cause == slow && c.culprits[0].Wait == nil:
		oldest := &c.culprits[0]
		return []string{fmt.Sprintf("Run SELECT pg_blocking_pids(%d) on %s. If that names no blocker, look at the statements' plans.", oldest.ServerPID, oldest.Host)}
	}
	return append(c.relief(), c.cause.advice)
}

// blamesLimit reports whether connections change hands as they should, but a shared limit allows too few of them.
func (c *Crowd) blamesLimit() bool { return c.cause == tooSmall && c.limit != "" }

func becauseOfLimit(limit string) string { return " because " + limit + " is reached" }

// adviceAtLimit is for a pool that waits at a limit which it shares with others.
func adviceAtLimit(limit string) string {
	whoHasThem := "SHOW POOLS and SHOW HOLDERS say who has the connections."
	if limit == "fleet_max_server_connections" {
		whoHasThem = "SHOW FLEET has each member's demand and share. A missing member can keep a share, so DISMISS it if it is stopped."
	}
	return "Raise " + limit + " if the server has capacity to spare; a higher pool_size does not help. " + whoHasThem
}

// killCaveat follows the advice to run KILL_CLIENT, and is empty unless a statement is running. Fencepost does not cancel a write that
// could then commit without its standby (docs/dev/decisions/0035-our-cancels-and-commits.md).
func killCaveat(h *frontend.HolderRow, on server) string {
	if h.State != frontend.Active || on.isAsynchronous {
		return ""
	}
	return fmt.Sprintf(" But with synchronous replication, a write in autocommit mode runs on and commits. "+
		"To stop such a write instead, run SELECT pg_cancel_backend(%d); on %s while it is still running. "+
		"Do that only if the synchronous standbys work, or it can expose a commit that they lack.", h.ServerPID, h.Host)
}

// Statements returns a line each for the statement of the blocker, of the oldest culprit and of the first client in the queue, as far
// as they are known. Show them only to those who may see statements.
func (c *Crowd) Statements() []string {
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
	if c.ahead != nil {
		add("The statement to cancel", c.ahead[0].Query)
	}
	if c.root != nil {
		add("The blocker's last statement", c.root.Query)
	}
	switch {
	case c.cause == locked:
		first := &c.culprits[c.firstBlocked]
		add("Waiting for the lock"+ofApplication(first.Application), first.Query)
	case len(c.culprits) > 0:
		add("The oldest holder's statement", c.culprits[0].Query)
	}
	if len(c.waiters) > 0 {
		add("First in the pool's queue"+ofApplication(c.waiters[0].Application), c.waiters[0].Query)
	}
	return lines
}

func ofApplication(name string) string {
	if name == "" {
		return ""
	}
	return fmt.Sprintf(" (application %q)", name)
}
