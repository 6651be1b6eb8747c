package frontend

import (
	"time"

	"fencepost/actors/barrier"
	"fencepost/actors/barrier/catchup"
	"fencepost/actors/barrier/visible"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
)

// Under synchronous replication a standby shows a commit before the primary does. So the backend holds a standby's answer to a fresh
// read, and this file has the barrier confirm that the primary shows the same commits
// (docs/dev/decisions/0073-answers-wait-for-the-primary.md).

const (
	// confirmRound is how long the barrier keeps an answer that the primary cannot take over. The session then sends it there again, so
	// that the barrier soon forgets a client that has left.
	confirmRound = time.Second
	// maxSilentRounds is after how many rounds in a row such a read fails if the servers do not answer the barrier.
	maxSilentRounds = 10
)

// confirmation is a lease's state for that. It is zero unless a standby serves fresh reads.
type confirmation struct {
	// spec and epoch are those under which the read was proved fresh.
	spec  *barrier.Spec
	epoch uint64
	// isNeeded is set once replication was seen to be synchronous. It stays set, because the next primary's setting says nothing about
	// the commits that the read has seen.
	isNeeded     bool
	silentRounds uint8
	// pending is at the barrier while an answer is held.
	pending *barrier.Confirm
}

// expectConfirmations is called when a pass has admitted a read to the lease's standby.
func (l *lease) expectConfirmations(pass *catchup.Pass, spec *barrier.Spec) {
	if !pass.Unproved {
		l.standby.confirmation = confirmation{spec: spec, epoch: pass.Epoch, isNeeded: spec.Shard.MayHideCommits()}
	}
}

// ConfirmsAnswers implements backend.StandbyClient.
func (f *Frontend) ConfirmsAnswers() bool {
	c := &f.lease.standby.confirmation
	if c.spec == nil || f.phase != phase.Active {
		return false
	}
	c.isNeeded = c.isNeeded || c.spec.Shard.MayHideCommits()
	return c.isNeeded && !f.isBetweenRequests()
}

// AnswerHeld implements backend.StandbyClient.
func (f *Frontend) AnswerHeld() {
	b := f.lease.backend
	c := &f.lease.standby.confirmation
	c.silentRounds = 0
	c.pending = &barrier.Confirm{
		Waiter: visible.Waiter{Host: b.Host(), Started: b.Login().Proof.Started, Epoch: c.epoch},
		From:   f.self,
		Spec:   c.spec,
	}
	f.requestConfirmation()
}

func (f *Frontend) requestConfirmation() {
	m := f.lease.standby.confirmation.pending
	m.IsPatient = !f.canReplaceHeldAnswer()
	m.Wait = confirmRound
	if !m.IsPatient && !f.lease.journal.Cancelled() {
		// A slow read may wait as long as it has taken, because running it again would cost that much.
		m.Wait = max(m.Spec.Wait, min(f.now().Sub(f.requested), confirmRound))
	}
	f.root.Send(f.deps.Barrier, m)
}

func (f *Frontend) holdsAnswer() bool {
	return f.lease != nil && f.lease.standby.confirmation.pending != nil
}

func (f *Frontend) canReplaceHeldAnswer() bool { return !f.terminated && f.canFallBack() }

// confirmed takes the barrier's verdict on a held answer.
func (f *Frontend) confirmed(m *barrier.Confirmed) {
	l := f.lease
	if l == nil || l.standby.confirmation.pending != m.Of {
		return
	}
	c := &l.standby.confirmation
	c.silentRounds++
	if m.Why == reads.Hidden {
		c.silentRounds = 0
	}
	switch {
	case m.Why == 0:
		c.pending = nil
		l.backend.PassAnswer()
		if l.hasItsOnlySnapshot() { // Later statements see the same commits, and must not wait for newer ones.
			*c = confirmation{}
		}
	case l.journal.Cancelled(): // the cancel has reached the standby too late
		f.cancelHeldAnswer()
	case f.canReplaceHeldAnswer():
		f.fallBack(m.Why, f.abandonHeldAnswer())
	case m.Why == reads.NoPrimary, m.Why == reads.Lost, c.silentRounds >= maxSilentRounds:
		f.failHeldAnswer(pgerr.ReadNotConfirmed())
	default:
		f.requestConfirmation()
	}
}

// hasItsOnlySnapshot reports whether the standby runs a REPEATABLE READ transaction whose snapshot is taken.
func (l *lease) hasItsOnlySnapshot() bool {
	s := &l.standby
	return s.isTransaction && s.transaction.sent.hasOneSnapshot() && l.backend.HasTakenSnapshot(s.mayHaveSentShow)
}

// cancelHeldAnswer fails the request as a cancel would. The standby cannot do that, because it may have finished.
func (f *Frontend) cancelHeldAnswer() {
	f.lease.journal.NoteCancel()
	if f.canReplaceHeldAnswer() {
		f.fallBack(reads.Hidden, f.abandonHeldAnswer())
		return
	}
	f.failHeldAnswer(pgerr.Canceled())
}

// abandonHeldAnswer returns the condition in which the connection goes back. Its cleaning drops the answer, and cancels a long one.
func (f *Frontend) abandonHeldAnswer() pool.Condition {
	f.checkin.Cancel = true
	if !f.scanner.AtBoundary() {
		return pool.Broken
	}
	return f.lease.conditionWithoutInspection()
}

// failHeldAnswer fails the client's request with e. The session goes on, unless the client has sent Terminate or has half a message.
func (f *Frontend) failHeldAnswer(e *pgerr.Error) {
	if f.terminated || f.midAnswer {
		f.giveBack(f.abandonHeldAnswer())
		f.fail(e)
		return
	}
	f.failStandbyRead(e)
}
