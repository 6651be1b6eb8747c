package standby

import (
	"fencepost/actors/backend"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
)

// This file has methods of backend.RoutedReadClient, which the backend calls while a standby serves a read in place of the primary. The
// others are in confirmvisibility.go and primaryfallback.go.

// HasSetParameter reports whether the client may itself have changed a setting during this lease, for example with SET or RESET. It
// implements backend.RoutedReadClient.
func (s *RoutedRead) HasSetParameter() bool { return s.HasSentSet }

// RetriesStalePlan reports whether the session sends the request again if the server finds its prepared statement out of date. It
// implements backend.RoutedReadClient.
func (s *RoutedRead) RetriesStalePlan() bool { return s.owner.Status().RetriesWithParse }

// TryFallbackToPrimary is offered a standby's error. It returns true if it has released the standby's connection in order to send the
// request to the primary. It implements backend.RoutedReadClient.
func (s *RoutedRead) TryFallbackToPrimary(refusal backend.StandbyError) bool {
	if !s.CanFallBackNow() || !s.shouldRetryOnPrimary(refusal) {
		return false
	}
	s.checkout.OrStandby = s.ReadMode == reads.ModeLagging && refusal.FallbackReason == reads.RecoveryConflict
	condition := s.UninspectedCheckinCondition()
	// The standby has reloaded its configuration, and each RESET ALL on this connection would bring the differing default back.
	if refusal.FallbackReason == reads.DefaultsDiffer {
		condition = pool.Broken
	}
	owner := s.owner // Another lease may reuse the memory of s once this lease has ended.
	s.FallBackToPrimary(refusal.FallbackReason, condition)
	owner.EndTurn()
	return true
}

// SurvivesStandbyIdleTimeout reports whether the client's transaction continues on the primary if the standby ends it for being idle. It
// implements backend.RoutedReadClient.
func (s *RoutedRead) SurvivesStandbyIdleTimeout() bool {
	return s.CanFallBackNow() && !s.clientCausedError(pgerr.IdleInTransactionTimeout)
}

// MayAbortRead reports whether the session can give up its connection to the standby at this moment. It cannot during the short internal
// queries that find out the session's state after a transaction, or that state would be unknown. It implements backend.RoutedReadClient.
func (s *RoutedRead) MayAbortRead() bool {
	status := s.owner.Status()
	return status.Phase == phase.Active || status.InternalQueryPurpose == relay.BeforeRequest || status.InternalQueryPurpose == relay.AfterAnswerStateless
}
