package backend

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/wire"
)

// A standby may stand in for the primary, and serve a read of a client that has not asked for a standby. That client must not notice.
// So this file hides the reports that would tell it, and catches the errors that the primary would not have given
// (docs/dev/decisions/0060-detours.md).

// standIn is the state of such a holding.
type standIn struct {
	isActive bool
	// client is nil once the holder has left.
	client  StandbyClient
	since   time.Time
	refusal Refusal
	// isStopped says that the read needs no further cancel, because it has failed or cancelForGood was called.
	isStopped bool
	// These are set from a Yield on (yield.go).
	yielded   YieldCause
	yieldedAt uint64 // a position in the server's bytes
}

// StandbyClient answers the backend's questions about a read for which a standby stands in.
type StandbyClient interface {
	// MayMoveToPrimary reports whether the primary could still take the request over without the client noticing.
	MayMoveToPrimary() bool
	// RetriesWithParse reports whether the holder sends the request again if the server finds its prepared statement out of date.
	RetriesWithParse() bool
	// HasSetParameter reports whether the client has sent a SET or RESET during this lease.
	HasSetParameter() bool
	// ConfirmsAnswers reports whether the answers that have just arrived must wait for the primary (heldanswer.go).
	ConfirmsAnswers() bool
	// AnswerHeld says that they do. The server is not read any more until PassAnswer or Release is called.
	AnswerHeld()
	// TakeRefusal offers an error of which nothing is noted yet. It reports true if the holder has released the backend, in order to
	// send its request to the primary.
	TakeRefusal(Refusal) bool
	// MayYield reports whether the holder can do without the connection at this moment.
	MayYield() bool
	// OutlivesIdleLimit reports whether the holder's transaction goes on on the primary if the standby ends it for being idle.
	OutlivesIdleLimit() bool
}

// Refusal describes an error of a standby where the primary may have none. The zero value stands for any other error.
type Refusal struct {
	// Reason is why the read goes to the primary.
	Reason reads.Reason
	// Repeats says that the standby may well answer the same text with the same error again.
	Repeats bool
	// Code is the SQLSTATE.
	Code string
}

// BlamesServer reports whether the error's class points at the server's state or resources, and not at the statement or its data.
func (r Refusal) BlamesServer() bool {
	switch r.Code[:min(2, len(r.Code))] {
	case "0A", "25", "40", "53", "55", "58", "F0", "XX":
		return r.Code != pgerr.LockNotAvailable
	}
	return false
}

// StandIn notes that the server stands in for the primary until the next Serve, which must have been given a Client.
func (b *Backend) StandIn(client StandbyClient) {
	b.holding.standIn = standIn{isActive: true, client: client, since: b.loop.Now()}
	b.holding.rules |= confirmationRule | refusalRule
}

func (b *Backend) standsIn() bool { return b.holding.standIn.isActive }

// Refusal describes the standby's last error. Its Reason is set only if the connection was closed for that error.
func (b *Backend) Refusal() Refusal { return b.holding.standIn.refusal }

// isStandbysOwn reports whether a FATAL error must not end the session of a client that has not asked for a standby.
func (b *Backend) isStandbysOwn(code string) bool {
	if !b.standsIn() {
		return false
	}
	if code == pgerr.IdleInTransactionTimeout {
		return b.holding.standIn.client.OutlivesIdleLimit()
	}
	return code == pgerr.SerializationFailure
}

// passUnlessRefused is the refusalRule. It looks for an error after which the primary should serve the read.
func (b *Backend) passUnlessRefused(answers conversation.Answers) int {
	standIn := &b.holding.standIn
	at := slices.IndexFunc(answers, func(a conversation.Answer) bool { return a.Is(wire.MsgErrorResponse) })
	if at < 0 && b.mayPrecedeError(answers) && standIn.client.MayMoveToPrimary() {
		return 0 // They come again with the server's next bytes.
	}
	if at < 0 && b.reportsOtherFormats(answers) && standIn.client.MayMoveToPrimary() {
		standIn.isStopped = standIn.client.TakeRefusal(Refusal{Reason: reads.Defaults})
		return len(answers)
	}
	if at < 0 || !standIn.client.MayMoveToPrimary() {
		return len(answers)
	}
	body, fields := answers[at].Body(), answers[at].ErrorFields()
	if standIn.client.RetriesWithParse() && isOutdatedPlan(body) {
		return len(answers)
	}
	code := string(fields.Code)
	refusal := refusalOf(code, body)
	if string(fields.Severity) == pgerr.SeverityError {
		// If the holder leaves, the connection stays in the pool. Its cleaning takes the rest of the answer.
		isAboutRead := refusal.Reason != 0 && !b.InPrelude()
		standIn.isStopped = isAboutRead && standIn.client.TakeRefusal(refusal)
		return len(answers)
	}
	isConflict := refusal.Reason == reads.Conflict
	if isConflict {
		standIn.refusal = refusal
	}
	standIn.isStopped = true
	b.lastCode = code
	b.end(isConflict, fmt.Errorf("the server ended the connection: %s", code))
	return 0
}

// reportsOtherFormats reports whether the answers show that the server has used other formats for times than the client has. A server
// applies a reloaded default when the next request arrives, and reports it only with the answers to that request.
func (b *Backend) reportsOtherFormats(answers conversation.Answers) bool {
	hasAllReports := len(answers) > 0 && answers[len(answers)-1].Type == wire.MsgReadyForQuery
	if !hasAllReports || b.InPrelude() {
		return false
	}
	reported := b.told
	for i := range answers {
		if a := &answers[i]; a.Is(wire.MsgParameterStatus) && !a.IsUnfinished {
			reported = b.reported.after(b.deps.Names, reported, a.Body())
		}
	}
	if reported == b.told && !b.HasPrelude() { // Before version 14, the reports come among the answers to the prelude.
		return false
	}
	names, expected := b.deps.Names, b.told.Params
	if b.HasPrelude() {
		expected = b.prelude.clientKnows.Params
	}
	differs := func(name string) bool { return names.Value(reported.Params, name) != names.Value(expected, name) }
	return reported.Params != expected && (differs("TimeZone") || differs("DateStyle") || differs("IntervalStyle"))
}

// mayPrecedeError reports whether the answers show no result yet, and more will follow by itself. A server sends such answers together
// with an error, but the network may part them.
func (b *Backend) mayPrecedeError(answers conversation.Answers) bool {
	return !slices.ContainsFunc(answers, showsOutcome) && b.conversation.OwesReady() && !b.InPrelude()
}

func showsOutcome(a conversation.Answer) bool {
	switch a.Type {
	case wire.MsgParseComplete, wire.MsgBindComplete, wire.MsgCloseComplete, wire.MsgNoData, wire.MsgParameterDescription, wire.MsgRowDescription:
		return a.IsUnfinished || a.Continues
	}
	return true
}

// isOutdatedPlan reports whether an ErrorResponse is about a prepared statement whose columns have changed. Its SQLSTATE has other
// uses too, so only the name of the routine that has raised it tells.
func isOutdatedPlan(body []byte) bool {
	return bytes.Contains(body, []byte("\x00RRevalidateCachedQuery\x00"))
}

func refusalOf(code string, body []byte) Refusal {
	switch code {
	case pgerr.SyntaxError, pgerr.ProtocolViolated, pgerr.InvalidStatementName, pgerr.DuplicatePreparedStatement, pgerr.InFailedTransaction:
		return Refusal{} // The client's own messages are at fault.
	case pgerr.SerializationFailure, pgerr.DeadlockDetected, pgerr.DatabaseDropped:
		return Refusal{Reason: reads.Conflict, Code: code}
	}
	return Refusal{Reason: reads.Refused, Code: code, Repeats: !isOutdatedPlan(body)}
}

// revealsStandby reports whether a ParameterStatus would show the client that its server is a standby.
func (b *Backend) revealsStandby(body []byte) bool {
	if b.holding.standIn.client == nil {
		return false
	}
	name, _, _ := wire.ParameterStatus(body)
	return string(name) == hotStandby || string(name) == reportNames[ReadOnly] && b.hidesReadOnly()
}

// hidesReadOnly reports whether a change of default_transaction_read_only is kept from the client. One that the client may have made
// itself is not.
func (b *Backend) hidesReadOnly() bool {
	client := b.holding.standIn.client
	return client != nil && !client.HasSetParameter()
}
