package standby

import (
	"fencepost/actors/backend"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
)

// This file decides whether the primary can take a read over from a standby that has begun to serve it.

// CanFallBackNow reports whether the primary can take over now without the client noticing. s may be nil.
func (s *RoutedRead) CanFallBackNow() bool {
	if s == nil {
		return false
	}
	status := s.owner.Status()
	return status.Phase == phase.Active && s.canFallBack(status)
}

// canFallBack is CanFallBackNow for a session that is known to be relaying the client's requests.
func (s *RoutedRead) canFallBack(status SessionStatus) bool {
	isOver := s.ClientHasHadAnswer && !s.InTransaction()
	if status.ClientHasTerminated || isOver || !s.IsMovableToPrimary || s.Backend.Farewell() {
		return false
	}
	return s.isBetweenRequests(status) || s.CanResendRequestToPrimary()
}

func (s *RoutedRead) isBetweenRequests(status SessionStatus) bool {
	return s.Server.IsBetweenRequests() && !status.RequestIsMidMessage
}

// CanResendRequestToPrimary reports whether the current request could still be sent to the primary instead. The read must be movable, a copy of the
// request must be kept, and its answer must not have begun.
func (s *RoutedRead) CanResendRequestToPrimary() bool {
	_, kept := s.Journal.CurrentRequest()
	return s.IsMovableToPrimary && kept && !s.Journal.AnswerHasBegun()
}

// FallBackToPrimary gives the standby's connection back, and has the primary serve the client.
func (s *RoutedRead) FallBackToPrimary(why reads.ServedByPrimaryReason, condition pool.Condition) {
	if isCountedAsWhole := s.ClientHasHadAnswer && !s.checksEachRequest(); !isCountedAsWhole {
		s.Stats.Reads.CountOnPrimary(why)
	}
	s.owner.MoveToPrimary(condition)
}

// EndedByRecoveryConflict reports whether the read has lost its connection because it blocked the standby's replay of WAL. Either Fencepost
// or the standby may have closed the connection. s may be nil.
func (s *RoutedRead) EndedByRecoveryConflict() bool {
	return s != nil && (s.Backend.ReadAbortCause() != 0 || s.Backend.LastCode() == pgerr.SerializationFailure)
}

// HandleRecoveryConflict handles a connection that was lost to a recovery conflict. If the primary cannot take over unnoticed, the client
// gets SQLSTATE 40001 and keeps its session. Keeping the session is always possible between two messages, because a read has committed
// nothing, and the settings of its transaction end with a rollback.
//
// It reports false if the general rules for a lost connection apply. canRepeatTransaction reports whether those rules may spare the client
// the error.
func (s *RoutedRead) HandleRecoveryConflict(canRepeatTransaction func() bool) (isHandled bool) {
	b, status := s.Backend, s.owner.Status()
	canBeTold := !status.ClientHasTerminated && !status.AnswerIsMidMessage && !b.Farewell()
	switch {
	case status.Phase != phase.Active || !canBeTold:
		return false
	case s.canFallBack(status):
		// A read that has waited for a standby-only lock would wait for the same lock again.
		s.checkout.OrStandby = s.ReadMode == reads.ModeLagging && b.ReadAbortCause() != backend.WaitsForStandbyOnlyLock
		s.FallBackToPrimary(reads.RecoveryConflict, pool.Broken)
	case canRepeatTransaction():
		return false
	default:
		e := pgerr.ConflictWithRecovery()
		e.Origin = b.ErrorOrigin(b.LastCode())
		s.owner.FailRead(e)
	}
	return true
}
