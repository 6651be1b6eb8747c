package diagnosis

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/frontend"
	"fencepost/actors/lane"
)

// This file diagnoses lock queues. PostgreSQL grants locks in order, so a statement such as ALTER TABLE that waits for a harmless reader
// blocks every client that comes after it. Cancelling that statement frees those clients at once. Ending the reader instead would destroy
// its work, and the clients would still have to wait while the statement runs.

// strongLockCommandPattern matches the usual commands that take a strong lock. A match contains only SQL keywords, so every page may show
// it.
var strongLockCommandPattern = regexp.MustCompile(`(?:^|; )((?:alter|drop|create|refresh) (?:table|(?:unique )?index|(?:materialized )?view|trigger|schema)|` +
	`truncate|vacuum(?: full)?|cluster|repack|reindex|lock)\b`)

// findStrongLockWaiters detects a lock queue behind a request for a strong lock, such as that of an ALTER TABLE. It looks at the culprits
// (the holders of connections that are blamed for the full pool) that wait for c.rootBlocker. If at least half of them are queued behind
// such a request, it sets c.strongLockWaiters, and points c.firstBlockedIndex at the first queued culprit. Call it after c.rootBlocker is
// set.
func (c *SaturatedPool) findStrongLockWaiters() {
	// If the blocker waits for a synchronous standby, the freed clients could not commit either.
	if c.rootBlocker == nil || c.rootBlocker.ForStandby {
		return
	}
	var ahead []*blocker
	isAhead := map[uint32]bool{}
	var queued, direct []int
	for i := range c.culprits {
		h := &c.culprits[i]
		if h.Root() == nil || blockerIDOf(h.Root()) != blockerIDOf(c.rootBlocker.RootBlocker) {
			continue
		}
		if len(h.Wait.Ahead) == 0 {
			direct = append(direct, i)
			continue
		}
		queued = append(queued, i)
		for _, session := range h.Wait.Ahead {
			if !isAhead[session.ServerPID] {
				isAhead[session.ServerPID] = true
				ahead = append(ahead, &blocker{session})
			}
		}
	}
	direct = slices.DeleteFunc(direct, func(i int) bool { return isAhead[c.culprits[i].ServerPID] })
	if len(queued) > 0 && len(queued) >= len(direct) {
		slices.SortStableFunc(ahead, func(a, b *blocker) int { return a.Place - b.Place })
		c.strongLockWaiters = ahead
		c.firstBlockedIndex = queued[0]
	}
}

// commandName returns the kind of the blocker's statement, such as ALTER TABLE. It returns "statement" if the query text does not show the
// kind.
func (r *blocker) commandName() string {
	matches := strongLockCommandPattern.FindAllStringSubmatch(r.Query, 2)
	if len(matches) != 1 { // If the text has several such commands, any of them may be the one that waits.
		return "statement"
	}
	return strings.ToUpper(matches[0][1])
}

// describeBlockers says in whole sentences whose locks the culprits wait for. The culprits are the holders of connections that are blamed
// for the full pool. c.rootBlocker must not be nil.
func (c *SaturatedPool) describeBlockers() string {
	if c.strongLockWaiters == nil {
		return c.rootBlocker.describe()
	}
	first := c.strongLockWaiters[0]
	text := fmt.Sprintf("The %s comes from %s. It waits for a strong lock on a table (%s), and later statements queue behind it. ",
		first.commandName(), first.describeOwner(), first.StrongLock)
	if more := len(c.strongLockWaiters) - 1; more > 0 {
		text += "The queue has " + humanize.CountWithNoun(more, "more such statement") + ". "
	}
	return text + "The clients wait only for the " + first.commandName() + ", which in turn waits for a blocker. " + c.rootBlocker.describe()
}

func (c *SaturatedPool) lockQueueSteps() []string {
	var commands []string
	// The last statement in the queue is cancelled first. Otherwise it could get its lock when the statement before it is gone, and then
	// block the clients itself.
	for _, session := range slices.Backward(c.strongLockWaiters) {
		commands = append(commands, fmt.Sprintf("SELECT pg_cancel_backend(%d);", session.ServerPID))
	}
	what := c.strongLockWaiters[0].commandName()
	how := "directly on " + c.rootBlocker.Host
	if len(c.strongLockWaiters) > 1 {
		how += ", in this order"
		what = "statements"
	}
	steps := []string{fmt.Sprintf("Cancel the waiting %s: run %s %s. That frees the queued clients. A cancelled statement's transaction is rolled back.",
		what, strings.Join(commands, " "), how)}
	if c.rootBlocker.mayNeverEnd() {
		steps = append(steps, c.rootBlocker.advice(c.server))
	}
	return append(steps, "Run the "+what+" again only when the blocker has finished. Set lock_timeout first, so that clients never queue for long.")
}

// mayNeverEnd reports whether the blocker keeps its locks without doing any work, because it is idle in transaction or is a prepared
// transaction. An idle session of pg_dump does not count, because its backup may still be running.
func (r *blocker) mayNeverEnd() bool {
	isIdle := r.State == frontend.IdleInTransaction && r.InState >= introspect.MinBlockerAge && !r.IsPgDump()
	return isIdle || r.Kind == introspect.BlockerPreparedTxn
}

func serverProcessKey(host string, pid uint32) string { return fmt.Sprint(host, " ", pid) }

// setPoolAndBlockers records in the finding the pool of c and the head of its lock queue. If the finding's advice may be to end the session
// that blocks all the others (c.rootBlocker), it also records the member on whose console that is done.
func (f *Finding) setPoolAndBlockers(c *SaturatedPool) {
	f.affectedPools = []lane.PoolKey{c.Pool}
	if c.strongLockWaiters != nil {
		f.lockQueueHead = serverProcessKey(c.rootBlocker.Host, c.strongLockWaiters[0].ServerPID)
	}
	if c.rootBlocker != nil && (c.strongLockWaiters == nil || c.rootBlocker.mayNeverEnd()) {
		f.consoleMember = c.rootBlocker.Member
	}
}

// dropLockQueueHeads removes a finding whose only blocked statement is the head of a lock queue, because the finding about the queue
// already describes that statement. The statement can be in another pool or at another member than the queued clients. A finding that
// several members share is kept, since each of them has a blocked statement.
func (all *findings) dropLockQueueHeads() {
	isHead := map[string]bool{}
	for _, f := range *all {
		isHead[f.lockQueueHead] = f.lockQueueHead != ""
	}
	*all = slices.DeleteFunc(*all, func(f *Finding) bool { return len(f.Members) < 2 && isHead[f.soleLockWaiter] })
}
