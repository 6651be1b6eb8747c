package diagnosis

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
	"fencepost/actors/frontend"
	"fencepost/actors/lane"
)

// This file is about a lock queue. PostgreSQL grants locks in order, so a statement such as ALTER TABLE that waits for a harmless
// reader blocks everybody who comes after it. Cancelling that statement frees them at once. Ending the reader would destroy its work,
// and the clients would still have to wait while the statement runs.

// strongCommand matches the usual commands that take a strong lock. It has only key words, so every page may show a match.
var strongCommand = regexp.MustCompile(`(?:^|; )((?:alter|drop|create|refresh) (?:table|(?:unique )?index|(?:materialized )?view|trigger|schema)|` +
	`truncate|vacuum(?: full)?|cluster|repack|reindex|lock)\b`)

// findQueue sets c.ahead, unless the root blocks most of its victims by itself. It runs when the root is known.
func (c *Crowd) findQueue() {
	if c.root == nil || c.root.ForStandby { // Without its standby, the freed clients could not commit either.
		return
	}
	var ahead []*blocker
	isAhead := map[uint32]bool{}
	var queued, direct []int
	for i := range c.culprits {
		h := &c.culprits[i]
		if h.Root() == nil || identify(h.Root()) != identify(c.root.LockRoot) {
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
		c.ahead = ahead
		c.firstBlocked = queued[0]
	}
}

// command names the kind of a session's statement, as far as the server shows it.
func (r *blocker) command() string {
	matches := strongCommand.FindAllStringSubmatch(r.Query, 2)
	if len(matches) != 1 { // Of several in one text, any may be the one that waits.
		return "statement"
	}
	return strings.ToUpper(matches[0][1])
}

// describeBlockers says who keeps the culprits waiting, in whole sentences. It needs a root.
func (c *Crowd) describeBlockers() string {
	if c.ahead == nil {
		return c.root.describe()
	}
	first := c.ahead[0]
	text := fmt.Sprintf("The %s comes from %s. It waits for a strong lock on a table (%s), and later statements queue behind it. ",
		first.command(), first.who(), first.StrongLock)
	if more := len(c.ahead) - 1; more > 0 {
		text += "The queue has " + prose.Count(more, "more such statement") + ". "
	}
	return text + "The clients wait only for the " + first.command() + ", which in turn waits for a blocker. " + c.root.describe()
}

func (c *Crowd) queueSteps() []string {
	var commands []string
	// The last one is cancelled first. Otherwise it could get its lock when the one before it is gone, and block the clients itself.
	for _, session := range slices.Backward(c.ahead) {
		commands = append(commands, fmt.Sprintf("SELECT pg_cancel_backend(%d);", session.ServerPID))
	}
	what := c.ahead[0].command()
	how := "directly on " + c.root.Host
	if len(c.ahead) > 1 {
		how += ", in this order"
		what = "statements"
	}
	steps := []string{fmt.Sprintf("Cancel the waiting %s: run %s %s. That frees the queued clients. A cancelled statement's transaction is rolled back.",
		what, strings.Join(commands, " "), how)}
	if c.root.mayNeverEnd() {
		steps = append(steps, c.root.advice(c.server))
	}
	return append(steps, "Run the "+what+" again only when the blocker has finished. Set lock_timeout first, so that clients never queue for long.")
}

// mayNeverEnd reports whether a root keeps its locks without doing any work.
func (r *blocker) mayNeverEnd() bool {
	isIdle := r.State == frontend.IdleInTransaction && r.InState >= survey.LastingRoot && !r.IsBackup()
	return isIdle || r.Kind == survey.PreparedTransaction
}

func processAt(host string, pid uint32) string { return fmt.Sprint(host, " ", pid) }

// noteWaits records what the waits of a crowd concern.
func (f *Finding) noteWaits(c *Crowd) {
	f.pools = []lane.PoolKey{c.Pool}
	if c.ahead != nil {
		f.queueHead = processAt(c.root.Host, c.ahead[0].ServerPID)
	}
	if c.root != nil && (c.ahead == nil || c.root.mayNeverEnd()) {
		f.consoleAt = c.root.Member
	}
}

// dropQueueHeads removes the finding of a queue's first statement, which can be in another pool or member. That of the queue describes it.
func (all *findings) dropQueueHeads() {
	isHead := map[string]bool{}
	for _, f := range *all {
		isHead[f.queueHead] = f.queueHead != ""
	}
	*all = slices.DeleteFunc(*all, func(f *Finding) bool { return len(f.Members) < 2 && isHead[f.soleWaiter] })
}
