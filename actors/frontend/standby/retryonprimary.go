package standby

import (
	"hash/crc32"
	"slices"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/client"
	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/request"
)

// A standby can fail a read that the primary would answer, for example because the standby lacks a library. So the primary runs a failed
// read again. If the primary succeeds, reads of the same shape stay on the primary for a while.

// clientCausedError reports whether an error with this SQLSTATE comes from a cancel, or from a time limit that the client may have set
// itself.
func (s *RoutedRead) clientCausedError(code string) bool {
	hasLocalSettings := s.IsTransaction && s.transaction.sent.hasSettings
	mayHaveSetAny := s.HasSentSet || hasLocalSettings
	hasSet := func(name string) bool {
		value, found := s.Session.Settings.Value(name)
		return found && value != "0" || mayHaveSetAny
	}
	switch code {
	case pgerr.QueryCanceled:
		return s.Journal.Cancelled() || hasSet("statement_timeout")
	case pgerr.LockNotAvailable:
		return hasSet("lock_timeout")
	case pgerr.IdleInTransactionTimeout:
		return hasSet("idle_in_transaction_session_timeout")
	}
	return false
}

// textOfSingleRead returns the SQL text of the lease's read, or nil if the lease serves a transaction. The result is valid until the event
// loop reads its next request.
func (s *RoutedRead) textOfSingleRead() []byte {
	sent, _ := s.Journal.CurrentRequest()
	r := s.AnalyseRequest(slices.Concat(sent, s.Conn.Stashed())) // Its Bind may not have been sent yet.
	if s.IsTransaction || len(r.Statements) == 0 {
		return nil
	}
	return s.Reader.StatementText(&r.Statements[0])
}

// rememberLateFailure is called for a late failure: a standby's error that reaches the client, without a retry on the primary. If the
// standby may be to blame, and the read is outside a transaction, this event loop's next read with the same SQL text goes to the primary.
func (s *RoutedRead) rememberLateFailure() {
	if refusal := s.Backend.LastStandbyError(); refusal.MayRecur && refusal.IsServerFault() && !s.IsTransaction {
		client.PutBounded(&s.cache.lateFailureChecksums, crc32.ChecksumIEEE(s.textOfSingleRead()), true)
	}
}

// isRetryOfLateFailure reports whether r repeats a read for which a client got a standby's error, and must therefore go to the primary. It
// removes the record that rememberLateFailure has made of that read's SQL text.
func (pl *Router) isRetryOfLateFailure(r *request.Request) bool {
	failedLate := pl.Cache.lateFailureChecksums
	if len(failedLate) == 0 || len(r.Statements) != 1 || lagsWithoutPrimary(pl.Client) {
		return false
	}
	text := pl.Reader.StatementText(&r.Statements[0])
	key := crc32.ChecksumIEEE(text)
	if !failedLate[key] {
		return false
	}
	delete(failedLate, key)
	pl.Plan.SQLFailedOnStandby = slices.Clone(text)
	pl.Stats.Reads.CountOnPrimary(reads.FromCatalogReason(catalog.RefusedByStandby))
	return true
}

// shouldRetryOnPrimary reports whether the primary should run a read that has failed on the standby. If so, and the error may recur, it
// saves the read's SQL text in RoutePlan.SQLFailedOnStandby.
func (s *RoutedRead) shouldRetryOnPrimary(refusal backend.StandbyError) bool {
	// The standby has reported other parameter values. That shows a reload of its configuration only if the client cannot have set them.
	if refusal.FallbackReason == reads.DefaultsDiffer {
		return !s.mayHaveSetParameter() && !lagsWithoutPrimary(s.Client)
	}
	wouldWaitInVain := lagsWithoutPrimary(s.Client) && !refusal.IsServerFault() // The primary would most likely return the same error.
	if s.clientCausedError(refusal.Code) || wouldWaitInVain {
		return false
	}
	if refusal.MayRecur {
		s.plan.SQLFailedOnStandby = slices.Clone(s.textOfSingleRead())
	}
	return true
}

// RememberStandbyOnlyFailure is called when a read has failed on a standby and then succeeded on the primary. For a while, it keeps similar
// reads on the primary: those whose SQL has the same names in the same order. The read's SQL is in RoutePlan.SQLFailedOnStandby.
func (pl *Router) RememberStandbyOnlyFailure() {
	chooser := &pl.Cache.classifier
	chooser.ExpireRefusals(pl.Loop.Now())
	chooser.RecordStandbyRefusal(pl.Route.CatalogWatch.LatestCatalog(), pl.Plan.SQLFailedOnStandby)
}
