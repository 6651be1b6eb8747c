package standby

import (
	"time"

	"fencepost/actors/barrier"
	"fencepost/actors/barrier/catchup"
	"fencepost/actors/barrier/visible"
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

// expectConfirmations is called when a clearance has admitted a read to the lease's standby.
func (s *Read) expectConfirmations(clearance *catchup.Clearance) {
	spec := s.plan.Spec
	if !clearance.Unproved {
		s.confirmation = confirmation{spec: spec, epoch: clearance.Epoch, isNeeded: spec.Shard.MayHideCommits()}
	}
}

// hasItsOnlySnapshot reports whether the standby runs a REPEATABLE READ transaction whose snapshot is taken.
func (s *Read) hasItsOnlySnapshot() bool {
	return s.IsTransaction && s.transaction.sent.hasOneSnapshot() && s.Backend.HasTakenSnapshot(s.mayHaveSentShow)
}

// NeedsConfirmation reports whether the answers that have just arrived must be held.
func (s *Read) NeedsConfirmation() bool {
	c := &s.confirmation
	if c.spec == nil {
		return false
	}
	c.isNeeded = c.isNeeded || c.spec.Shard.MayHideCommits()
	return c.isNeeded
}

// BeginHold is called when the backend holds an answer.
func (s *Read) BeginHold() {
	b, c := s.Backend, &s.confirmation
	c.silentRounds = 0
	c.pending = &barrier.Confirm{
		Waiter: visible.Waiter{Host: b.Host(), Started: b.Login().Proof.Started, Epoch: c.epoch},
		From:   s.Self,
		Spec:   c.spec,
	}
}

// RequestConfirmation sends the held answer's message to the barrier. canBeReplaced says that the primary could run the request instead,
// and took is how long that has run so far.
func (s *Read) RequestConfirmation(canBeReplaced bool, took time.Duration) {
	m := s.confirmation.pending
	m.IsPatient = !canBeReplaced
	m.Wait = confirmRound
	if canBeReplaced && !s.Journal.Cancelled() {
		// A slow read may wait as long as it has taken, because running it again would cost that much.
		m.Wait = max(m.Spec.Wait, min(took, confirmRound))
	}
	s.Root.Send(s.Deps.Barrier, m)
}

// HeldFor returns the message that is at the barrier for a held answer, or nil. s may be nil.
func (s *Read) HeldFor() *barrier.Confirm {
	if s == nil {
		return nil
	}
	return s.confirmation.pending
}

// PassAnswer ends the hold, because the barrier has confirmed the answer.
func (s *Read) PassAnswer() {
	s.confirmation.pending = nil
	s.Backend.PassAnswer()
	if s.hasItsOnlySnapshot() { // Later statements see the same commits, and must not wait for newer ones.
		s.confirmation = confirmation{}
	}
}

// MayYetBeConfirmed notes that the barrier has not confirmed the answer, and reports whether another round is worth while.
func (s *Read) MayYetBeConfirmed(why reads.Reason) bool {
	c := &s.confirmation
	c.silentRounds++
	if why == reads.Hidden {
		c.silentRounds = 0
	}
	return why != reads.NoPrimary && why != reads.Lost && c.silentRounds < maxSilentRounds
}
