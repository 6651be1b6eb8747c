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

// A standby can fail a read that the primary would answer, for example because it lacks a library. So the primary runs a failed read
// again. If it succeeds, reads of that shape stay on the primary for a while.

// HasAskedFor reports whether an error comes from a cancel, or from a time limit that the client has set itself.
func (s *Read) HasAskedFor(code string) bool {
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

// textOfSingleRead returns nil for a transaction. The result is valid until the loop's next request is read.
func (s *Read) textOfSingleRead() []byte {
	sent, _ := s.Journal.Request()
	r := s.ReadRequest(slices.Concat(sent, s.Conn.Stashed())) // Its Bind may not have been sent yet.
	if s.IsTransaction || len(r.Statements) == 0 {
		return nil
	}
	return s.Reader.StatementText(&r.Statements[0])
}

// noteLateRefusal is for an error that reaches the client. If the standby may be to blame, the primary gets the next read with this text.
func (s *Read) noteLateRefusal() {
	if refusal := s.Backend.Refusal(); refusal.Repeats && refusal.BlamesServer() && !s.IsTransaction {
		client.Remember(&s.recent.failedLate, crc32.ChecksumIEEE(s.textOfSingleRead()), true)
	}
}

// retriesOnPrimary reports whether the checkout is for such a next read.
func (pl *Planner) retriesOnPrimary(r *request.Request) bool {
	failedLate := pl.Recent.failedLate
	if len(failedLate) == 0 || len(r.Statements) != 1 || lagsWithoutPrimary(pl.Client) {
		return false
	}
	text := pl.Reader.StatementText(&r.Statements[0])
	key := crc32.ChecksumIEEE(text)
	if !failedLate[key] {
		return false
	}
	delete(failedLate, key)
	pl.Plan.RefusedText = slices.Clone(text)
	pl.Stats.Reads.Stays(reads.ByText(catalog.Refused))
	return true
}

// LeavesErrorToPrimary reports whether the primary should run a read that the standby has failed. If so, it notes the text.
func (s *Read) LeavesErrorToPrimary(refusal backend.Refusal) bool {
	if refusal.Reason == reads.Defaults { // The report of a parameter shows a reload only if the client cannot have caused it.
		return !s.mayHaveSetParameter() && !lagsWithoutPrimary(s.Client)
	}
	wouldWaitInVain := lagsWithoutPrimary(s.Client) && !refusal.BlamesServer() // It would most likely get the same error.
	if s.HasAskedFor(refusal.Code) || wouldWaitInVain {
		return false
	}
	if refusal.Repeats {
		s.plan.RefusedText = slices.Clone(s.textOfSingleRead())
	}
	return true
}

// RememberRefusal is called when the primary has answered, without an error, a read that a standby had failed.
func (pl *Planner) RememberRefusal() {
	chooser := &pl.Recent.chooser
	chooser.Advance(pl.Loop.Now())
	chooser.Refuse(pl.Route.Catalog.Last(), pl.Plan.RefusedText)
}
