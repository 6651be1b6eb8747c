package backend

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"fencepost/actors/backend/serversession"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/wire"
)

// In a routed read, a standby serves a read in place of the primary, for a client that has not asked for a standby. The client must not
// notice. This file therefore hides the ParameterStatus messages that would reveal the standby, and intercepts the errors that the primary
// would not have given (docs/dev/decisions/0060-detours.md).

// routedRead is the state of a lease in which a standby serves a read in place of the primary.
type routedRead struct {
	isActive bool
	// client is nil once the holder has left.
	client    RoutedReadClient
	startedAt time.Time
	lastError StandbyError
	// needsNoCancel says that the read needs no further cancel. It is set when the holder falls back to the primary through
	// TryFallbackToPrimary, when passUnlessStandbyError finds a fatal error, and when cancelReadBeforeClose sends its cancels.
	needsNoCancel bool
	// abortCause and abortedAtByte are set when a Yield message aborts the read (abortroutedread.go).
	abortCause    ReasonToAbortRead
	abortedAtByte uint64 // an offset in the server's byte stream
}

// RoutedReadClient lets a backend query and notify its holder during a routed read, which a standby serves in place of the primary.
type RoutedReadClient interface {
	// CanResendRequestToPrimary reports whether the primary could still take the request over without the client noticing.
	CanResendRequestToPrimary() bool
	// RetriesStalePlan reports whether the holder sends the request again if the server finds its prepared statement out of date.
	RetriesStalePlan() bool
	// HasSetParameter reports whether the client may itself have changed a setting during this lease, for example with SET or RESET.
	HasSetParameter() bool
	// NeedsPrimaryConfirmation reports whether the answers that have just arrived must wait for the primary (holdstandbyanswer.go).
	NeedsPrimaryConfirmation() bool
	// OnAnswerHeld says that the answers are held back until the primary confirms them. The backend does not read from the server until
	// ReleaseHeldStandbyAnswer or EndLease is called.
	OnAnswerHeld()
	// TryFallbackToPrimary offers the holder a standby's error before the backend tracks it. It returns true if the holder has released the
	// backend in order to send the request to the primary.
	TryFallbackToPrimary(StandbyError) bool
	// MayAbortRead reports whether the holder can give up the connection at this moment.
	MayAbortRead() bool
	// SurvivesStandbyIdleTimeout reports whether the holder's transaction continues on the primary if the standby ends it for being idle.
	SurvivesStandbyIdleTimeout() bool
}

// StandbyError describes an error from a standby that the primary might not give. The zero value stands for any other error.
type StandbyError struct {
	// FallbackReason is why the read goes to the primary.
	FallbackReason reads.ServedByPrimaryReason
	// MayRecur says that the standby may well give the same error again for the same SQL text.
	MayRecur bool
	// Code is the SQLSTATE.
	Code string
}

// IsServerFault reports whether the error's class points at the server's state or resources, and not at the statement or its data.
func (r StandbyError) IsServerFault() bool {
	switch r.Code[:min(2, len(r.Code))] {
	case "0A", "25", "40", "53", "55", "58", "F0", "XX":
		return r.Code != pgerr.LockNotAvailable
	}
	return false
}

// BeginRoutedRead records that the standby serves a read in place of the primary, until the next BeginLease. The current lease must have
// been begun with a non-nil ClientState.
func (b *Backend) BeginRoutedRead(client RoutedReadClient) {
	b.holding.routedRead = routedRead{isActive: true, client: client, startedAt: b.loop.Now()}
	b.holding.gateRules |= confirmationRule | standbyErrorRule
}

func (b *Backend) servesRoutedRead() bool { return b.holding.routedRead.isActive }

// LastStandbyError describes the standby's last error. Its FallbackReason is set only if a recovery conflict has ended the connection, or
// if a Yield message has aborted the read. In both cases it is reads.RecoveryConflict.
func (b *Backend) LastStandbyError() StandbyError { return b.holding.routedRead.lastError }

// isStandbyOnlyFatal reports whether a FATAL error arose only because a standby serves the read in place of the primary. Such an error must
// not end the session, because the client has not asked for a standby.
func (b *Backend) isStandbyOnlyFatal(code string) bool {
	if !b.servesRoutedRead() {
		return false
	}
	if code == pgerr.IdleInTransactionTimeout {
		return b.holding.routedRead.client.SurvivesStandbyIdleTimeout()
	}
	return code == pgerr.SerializationFailure
}

// passUnlessStandbyError implements standbyErrorRule. It looks for an error after which the primary should serve the read.
func (b *Backend) passUnlessStandbyError(answers conversation.Answers) int {
	read := &b.holding.routedRead
	at := slices.IndexFunc(answers, func(a conversation.Answer) bool { return a.StartsMessage(wire.MsgErrorResponse) })
	if at < 0 && b.mayPrecedeError(answers) && read.client.CanResendRequestToPrimary() {
		return 0 // The answers stay unread, and are examined again with the server's next bytes.
	}
	if at < 0 && b.reportsOtherTimeFormats(answers) && read.client.CanResendRequestToPrimary() {
		read.needsNoCancel = read.client.TryFallbackToPrimary(StandbyError{FallbackReason: reads.DefaultsDiffer})
		return len(answers)
	}
	if at < 0 || !read.client.CanResendRequestToPrimary() {
		return len(answers)
	}
	body, fields := answers[at].Body(), answers[at].ErrorFields()
	if read.client.RetriesStalePlan() && isStalePlanError(body) {
		return len(answers)
	}
	code := string(fields.Code)
	refusal := classifyStandbyError(code, body)
	if string(fields.Severity) == pgerr.SeverityError {
		// If the holder falls back to the primary, the connection stays in the pool. Its cleanup consumes the rest of the answer.
		isAboutRead := refusal.FallbackReason != 0 && !b.PreludeMayStillFail()
		read.needsNoCancel = isAboutRead && read.client.TryFallbackToPrimary(refusal)
		return len(answers)
	}
	isConflict := refusal.FallbackReason == reads.RecoveryConflict
	if isConflict {
		read.lastError = refusal
	}
	read.needsNoCancel = true
	b.lastCode = code
	b.end(isConflict, fmt.Errorf("the server ended the connection: %s", code))
	return 0
}

// reportsOtherTimeFormats reports whether the answers show that the server has used another TimeZone, DateStyle or IntervalStyle than the
// client expects. A server applies a reloaded default when the next request arrives, and reports the new value only with the answers to
// that request.
func (b *Backend) reportsOtherTimeFormats(answers conversation.Answers) bool {
	hasAllReports := len(answers) > 0 && answers[len(answers)-1].Type == wire.MsgReadyForQuery
	if !hasAllReports || b.PreludeMayStillFail() {
		return false
	}
	reported := b.Session.ReportedParams()
	for i := range answers {
		if a := &answers[i]; a.StartsMessage(wire.MsgParameterStatus) && !a.IsUnfinished {
			reported = b.Session.PreviewParameterStatus(reported, a.Body())
		}
	}
	// Before version 14, ParameterStatus messages come among the prelude's answers, so b.Session may already have the new values.
	if reported == b.Session.ReportedParams() && !b.HasPrelude() {
		return false
	}
	names, expected := b.deps.Names, b.Session.TrackedParams()
	if b.HasPrelude() {
		expected = b.prelude.clientParams.Tracked
	}
	differs := func(name string) bool { return names.Value(reported.Tracked, name) != names.Value(expected, name) }
	return reported.Tracked != expected && (differs("TimeZone") || differs("DateStyle") || differs("IntervalStyle"))
}

// mayPrecedeError reports whether the answers contain no result yet, and the server will send more without further input. A server sends
// such answers together with an error, but the network may split them from it.
func (b *Backend) mayPrecedeError(answers conversation.Answers) bool {
	return !slices.ContainsFunc(answers, showsResultOrError) && b.conversation.OwesReadyForQuery() && !b.PreludeMayStillFail()
}

func showsResultOrError(a conversation.Answer) bool {
	switch a.Type {
	case wire.MsgParseComplete, wire.MsgBindComplete, wire.MsgCloseComplete, wire.MsgNoData, wire.MsgParameterDescription, wire.MsgRowDescription:
		return a.IsUnfinished || a.IsContinuation
	}
	return true
}

// isStalePlanError reports whether an ErrorResponse is about a prepared statement whose columns have changed. The SQLSTATE of that error
// has other uses too, so only the name of the routine that raised it identifies it.
func isStalePlanError(body []byte) bool {
	return bytes.Contains(body, []byte("\x00RRevalidateCachedQuery\x00"))
}

func classifyStandbyError(code string, body []byte) StandbyError {
	switch code {
	case pgerr.SyntaxError, pgerr.ProtocolViolated, pgerr.InvalidStatementName, pgerr.DuplicatePreparedStatement, pgerr.InFailedTransaction:
		return StandbyError{} // The client's own messages are at fault.
	case pgerr.SerializationFailure, pgerr.DeadlockDetected, pgerr.DatabaseDropped:
		return StandbyError{FallbackReason: reads.RecoveryConflict, Code: code}
	}
	return StandbyError{FallbackReason: reads.StandbyRefused, Code: code, MayRecur: !isStalePlanError(body)}
}

// revealsStandby reports whether a ParameterStatus would show the client that its server is a standby.
func (b *Backend) revealsStandby(body []byte) bool {
	if b.holding.routedRead.client == nil {
		return false
	}
	name, _, _ := wire.ParameterStatus(body)
	return string(name) == inHotStandbyParam || string(name) == serversession.ReadOnlyParam && b.hidesReadOnlyParam()
}

// hidesReadOnlyParam reports whether a change of default_transaction_read_only is hidden from the client of a routed read. The change is
// not hidden if the client may have made it itself.
func (b *Backend) hidesReadOnlyParam() bool {
	client := b.holding.routedRead.client
	return client != nil && !client.HasSetParameter()
}
