package standby

import (
	"time"

	"fencepost/actors/barrier"
	"fencepost/actors/barrier/catchup"
	"fencepost/actors/barrier/commitvisibility"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
)

// Under synchronous replication a standby shows a commit before the primary does. So the backend holds a standby's answer to a fresh
// read, and this file has the barrier confirm that the primary shows the same commits
// (docs/dev/decisions/0073-answers-wait-for-the-primary.md).

const (
	// confirmRoundTimeout is the length of one round at the barrier, for a held answer whose request the primary cannot take over. After
	// each round the session asks again, so that the barrier soon forgets a client that has left.
	confirmRoundTimeout = time.Second
	// maxUnansweredRounds is the number of consecutive rounds after which a held answer fails, if the servers do not answer the barrier.
	maxUnansweredRounds = 10
)

// visibilityConfirmation is a lease's state for confirming that the primary shows the commits in a standby's answer. It is zero unless the
// standby serves fresh reads.
type visibilityConfirmation struct {
	// spec and epoch are the route and the view's epoch under which the read was proved fresh.
	spec  *barrier.RouteWaitAndLoginConfig
	epoch uint64
	// isNeeded is set once replication was seen to be synchronous. It stays set until a later request passes the barrier, because the next
	// primary's setting says nothing about the commits that the read has seen.
	isNeeded         bool
	unansweredRounds uint8
	// pending is the request to the barrier for the answer that is held. It is nil if no answer is held.
	pending *barrier.ConfirmStandbyAnswer
}

// expectConfirmations prepares the confirmation of a fresh read's answers. It is called when the read has been admitted to the lease's
// standby, with the EligibleStandbys that admitted it.
func (s *RoutedRead) expectConfirmations(eligible *catchup.EligibleStandbys) {
	spec := s.plan.Spec
	if !eligible.AllowsLag {
		s.confirmation = visibilityConfirmation{spec: spec, epoch: eligible.Epoch, isNeeded: spec.Shard.MayHideCommits()}
	}
}

// hasRepeatableReadSnapshot reports whether the standby runs a REPEATABLE READ transaction whose snapshot is taken.
func (s *RoutedRead) hasRepeatableReadSnapshot() bool {
	return s.IsTransaction && s.transaction.sent.isRepeatableRead() && s.Backend.HasTakenSnapshot(s.mayHaveSentShow)
}

// NeedsPrimaryConfirmation reports whether the standby's answers must be held back until the primary is known to show the same commits.
// Under synchronous replication a standby can show a commit first. It implements backend.RoutedReadClient.
func (s *RoutedRead) NeedsPrimaryConfirmation() bool {
	c := &s.confirmation
	if c.spec == nil {
		return false
	}
	status := s.owner.Status()
	if status.Phase != phase.Active {
		return false
	}
	c.isNeeded = c.isNeeded || c.spec.Shard.MayHideCommits()
	return c.isNeeded && !s.isBetweenRequests(status)
}

// OnAnswerHeld is called when the backend holds the standby's answer back. It asks the barrier to confirm that the primary shows the same
// commits. It implements backend.RoutedReadClient.
func (s *RoutedRead) OnAnswerHeld() {
	b, c := s.Backend, &s.confirmation
	c.unansweredRounds = 0
	c.pending = &barrier.ConfirmStandbyAnswer{
		HeldAnswer: commitvisibility.HeldAnswer{Host: b.Host(), ServerStartedAt: b.Login().Proof.Started, Epoch: c.epoch},
		From:       s.Self,
		Spec:       c.spec,
	}
	s.requestConfirmation()
}

// requestConfirmation asks the barrier to confirm that the primary shows the commits in the standby's held answer, and sets how long the
// barrier may wait.
func (s *RoutedRead) requestConfirmation() {
	m, status := s.confirmation.pending, s.owner.Status()
	primaryCouldRunIt := s.canFallBack(status)
	m.WaitsThroughFailures = !primaryCouldRunIt
	m.MaxWait = confirmRoundTimeout
	if primaryCouldRunIt && !s.Journal.Cancelled() {
		// A slow read may wait as long as it has taken, because running it again would cost that much.
		took := s.Now().Sub(status.OldestRequestAt)
		m.MaxWait = max(m.Spec.MaxWait, min(took, confirmRoundTimeout))
	}
	s.Root.Send(s.Deps.Barrier, m)
}

// HoldsAnswer reports whether the standby's answer is held back until the barrier confirms that the primary shows the same commits. s may
// be nil.
func (s *RoutedRead) HoldsAnswer() bool { return s != nil && s.confirmation.pending != nil }

// OnVisibilityVerdict handles the barrier's reply on whether the primary shows the commits in the standby's held answer. It ignores a reply
// about an answer that is no longer held. s may be nil.
func (s *RoutedRead) OnVisibilityVerdict(m *barrier.ConfirmResult) {
	switch {
	case s == nil || s.confirmation.pending != m.Request:
	case m.FailureReason == 0:
		s.releaseHeldAnswer()
	case s.Journal.Cancelled(): // the cancel has reached the standby too late
		s.CancelHeldAnswer()
	case s.canFallBack(s.owner.Status()):
		s.FallBackToPrimary(m.FailureReason, s.abandonHeldAnswer())
	case s.mayYetBeConfirmed(m.FailureReason):
		s.requestConfirmation()
	default:
		s.failHeldAnswer(pgerr.StandbyReadUnconfirmed())
	}
}

func (s *RoutedRead) releaseHeldAnswer() {
	s.confirmation.pending = nil
	s.Backend.ReleaseHeldStandbyAnswer()
	if s.hasRepeatableReadSnapshot() { // Later statements see the same commits, and must not wait for newer ones.
		s.confirmation = visibilityConfirmation{}
	}
}

// mayYetBeConfirmed is called when the barrier has failed to confirm that the primary shows the commits in the held answer. It counts the
// attempt, and reports whether asking again is worthwhile.
func (s *RoutedRead) mayYetBeConfirmed(why reads.ServedByPrimaryReason) bool {
	c := &s.confirmation
	c.unansweredRounds++
	if why == reads.CommitHiddenOnPrimary {
		c.unansweredRounds = 0
	}
	return why != reads.NoPrimary && why != reads.StandbyConnectionLost && c.unansweredRounds < maxUnansweredRounds
}

// CancelHeldAnswer fails the request whose answer is held, as a cancel would. The standby cannot cancel the request, because it may have
// finished running it.
func (s *RoutedRead) CancelHeldAnswer() {
	s.Journal.NoteCancel()
	if s.canFallBack(s.owner.Status()) {
		s.FallBackToPrimary(reads.CommitHiddenOnPrimary, s.abandonHeldAnswer())
		return
	}
	s.failHeldAnswer(pgerr.Canceled())
}

// abandonHeldAnswer gives up the held answer, and returns the condition in which the connection goes back to the pool. The connection's
// cleanup drops the answer, and cancels the statement if the answer is long.
func (s *RoutedRead) abandonHeldAnswer() pool.Condition {
	s.owner.CancelAtCheckin()
	if s.owner.Status().RequestIsMidMessage {
		return pool.Broken
	}
	return s.UninspectedCheckinCondition()
}

// failHeldAnswer fails the client's request with e. The session continues, unless the client has sent Terminate or has received only part
// of a message.
func (s *RoutedRead) failHeldAnswer(e *pgerr.Error) {
	owner := s.owner
	if status := owner.Status(); status.ClientHasTerminated || status.AnswerIsMidMessage {
		owner.ReleaseBackend(s.abandonHeldAnswer())
		owner.EndSession(e)
		return
	}
	owner.FailRead(e)
}
