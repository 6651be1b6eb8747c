package hasim

import (
	"slices"
	"time"

	"fencepost/internal/commitoutcome"
)

// The oracle for resolve_commits. It does not read Fencepost's verdicts. It knows which primary was queried about a transaction ID, and
// holds what the client was told against that primary's WAL. Everything here is guarded by world.mu.

// inquiry is a query about a transaction ID, as a primary saw it.
type inquiry struct {
	of     *reign
	sent   time.Time
	status commitoutcome.XactStatus
}

// commitCounts say what has become of unanswered commits.
type commitCounts struct {
	// These are Fencepost's own counts.
	found, notFound, unknown int
	// foundOnSuccessor were acknowledged after a promotion. For reusedIDs, a primary said "committed" of another transaction.
	foundOnSuccessor, reusedIDs int
	// revived were not found, and came back because the history of the primary that lacked them was given up.
	revived int
}

func (c *commitCounts) add(d commitCounts) {
	c.found += d.found
	c.notFound += d.notFound
	c.unknown += d.unknown
	c.foundOnSuccessor += d.foundOnSuccessor
	c.reusedIDs += d.reusedIDs
	c.revived += d.revived
}

// inquired notes an inquiry for the transactions of a process that have this ID, and whose clients have no answer yet.
func (w *world) inquired(by *process, xid uint64, i *inquiry) {
	for n, t := range w.byXID[xid] {
		_, isOver := w.answers[t.text]
		if w.left[t.text] != nil { // Fencepost may still resolve the write of a client that has left, and run it again.
			isOver = len(w.wrote[t.text]) > 1
		}
		// An old primary may get to an inquiry after its pause, when Fencepost has long closed that connection and asked the new one.
		isOvertaken := t.inquiry != nil && i.sent.Before(t.inquiry.sent)
		// A write that runs again on a promoted server may get the same ID. Later inquiries are about that second run.
		ranAgain := slices.ContainsFunc(w.byXID[xid][n+1:], func(next *transaction) bool { return next.text == t.text })
		// If the second run has another ID, a later inquiry about the first ID concerns whichever write got that one next.
		commits := w.wrote[t.text]
		hasCommittedAgain := t.hasMetSuccessor() && len(commits) > 1 && commits[len(commits)-1].transaction != t
		isSettled := isOver || ranAgain || hasCommittedAgain
		if t.from == by && !isSettled && !isOvertaken {
			t.inquiry = i
		}
	}
}

// standingCommits are the commits of a text that count. A commit that a primary on a later timeline was queried about counts as that
// primary's if it is in its WAL. Otherwise the failover has lost it.
func (w *world) standingCommits(text string) (standing []written) {
	for _, c := range w.wrote[text] {
		t := c.transaction
		switch {
		case t != nil && t.wasErasedFrom(c.on):
		case t == nil, !t.hasMetSuccessor():
			standing = append(standing, c)
		case t.isIn(t.inquiry.of.head):
			standing = append(standing, written{on: t.inquiry.of.of, timeline: t.inquiry.of.timeline, sent: t.inquiry.sent})
		}
	}
	return standing
}

func (t *transaction) hasMetSuccessor() bool {
	return t.inquiry != nil && t.commit != nil && t.inquiry.of.timeline > t.commit.timeline
}

// wasErasedFrom reports whether the server that made the commit no longer had it when it was queried. It was rebuilt as a standby since,
// and its next promotion may have got the same timeline number.
func (t *transaction) wasErasedFrom(s *server) bool {
	return t.inquiry != nil && t.commit != nil && t.inquiry.of.of == s && !t.isIn(t.inquiry.of.head)
}

func (t *transaction) isIn(history *record) bool { return t.commit != nil && history.has(t.commit) }

// verifyCommits adds to client.verify what only the WAL shows. survivor is the primary at the end. Without world.mu held.
func (w *world) verifyCommits(survivor *server) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, sharingID := range w.byXID {
		for _, t := range sharingID {
			if t.inquiry != nil && t.text != "" {
				w.verifyCommit(t, survivor.wal.head)
			}
		}
	}
	for _, p := range slices.Concat(w.members, w.killed) {
		outcomes := p.deps.Failovers.Failovers().Outcomes
		w.commits.found += int(outcomes[commitoutcome.Committed.String()])
		w.commits.notFound += int(outcomes[commitoutcome.NotCommitted.String()])
		w.commits.unknown += int(outcomes[commitoutcome.Unknown.String()])
	}
}

func (w *world) verifyCommit(t *transaction, surviving *record) {
	hasRunAgain := false
	for _, c := range w.wrote[t.text] {
		if c.transaction == t {
			continue
		}
		hasRunAgain = true
		if t.isIn(c.transaction.commit) {
			w.problem("%s is twice in the WAL of %s", t.text, c)
		}
	}
	told := w.answers[t.text]
	if t.isIn(t.inquiry.of.head) {
		if told == done && t.hasMetSuccessor() {
			w.commits.foundOnSuccessor++
		}
		return
	}
	if t.inquiry.status == commitoutcome.StatusCommitted {
		w.commits.reusedIDs++
	}
	switch {
	case told == done && !hasRunAgain:
		w.problem("%s was acknowledged, and the answering primary %s lacks it", t.text, t.inquiry.of.of.addr)
	case told != unknown && t.isIn(surviving):
		w.trace("oracle", "%s was not found on %s, whose history was given up for one that has it", t.text, t.inquiry.of.of.addr)
		w.commits.revived++
	}
}
