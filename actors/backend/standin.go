package backend

import (
	"bytes"
	"fmt"
	"time"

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
	since    time.Time
	refusal  Refusal
	// isStopped says that the read needs no further cancel, because it has failed or cancelForGood was called.
	isStopped bool
	// These are set from a Yield on (yield.go).
	yielded         YieldCause
	bytesSinceYield int
}

// StandbyHolder is a Holder that calls StandIn.
type StandbyHolder interface {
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

// StandIn notes that the server stands in for the primary until the next Serve. The holder must be a StandbyHolder, and have given Serve a Lease.
func (b *Backend) StandIn() { b.holding.standIn = standIn{isActive: true, since: b.loop.Now()} }

func (b *Backend) standsIn() bool { return b.holding.standIn.isActive }

// Refusal describes the standby's last error. Its Reason is set only if the connection was closed for that error.
func (b *Backend) Refusal() Refusal { return b.holding.standIn.refusal }

// isStandbysOwn reports whether a FATAL error must not end the session of a client that has not asked for a standby.
func (b *Backend) isStandbysOwn(code string) bool {
	if !b.standsIn() {
		return false
	}
	if code == pgerr.IdleInTransactionTimeout {
		return b.holding.holder.(StandbyHolder).OutlivesIdleLimit()
	}
	return code == pgerr.SerializationFailure
}

// interceptStandby looks in p for an error after which the primary should serve the read. No byte of p is noted before that, so the holder
// sees a request without an answer, and can send it elsewhere. It reports whether p is dealt with.
func (b *Backend) interceptStandby(p []byte) bool {
	lease := b.holding.lease
	if lease == nil || !lease.MayMoveToPrimary() || !b.scanner.AtBoundary() {
		return false
	}
	owedForPrelude := b.prelude.answersOwed
	for m := range wire.Messages(p) {
		if m.Type == wire.MsgCommandComplete || m.Type == wire.MsgCloseComplete {
			owedForPrelude--
		}
		if m.Type != wire.MsgErrorResponse {
			continue
		}
		if lease.RetriesWithParse() && isOutdatedPlan(m.Body) {
			return false
		}
		fields, _ := wire.ErrorFields(m.Body)
		code := string(fields.Code)
		refusal := refusalOf(code, m.Body)
		standIn := &b.holding.standIn
		if string(fields.Severity) == pgerr.SeverityError {
			// The connection stays in the pool. Its cleaning takes the rest of the answer.
			isAboutRead := refusal.Reason != 0 && owedForPrelude <= 0
			standIn.isStopped = isAboutRead && b.holding.holder.(StandbyHolder).TakeRefusal(refusal)
			return false
		}
		isConflict := refusal.Reason == reads.Conflict
		if isConflict {
			standIn.refusal = refusal
		}
		standIn.isStopped = true
		b.lastCode = code
		b.end(isConflict, fmt.Errorf("the server ended the connection: %s", code))
		return true
	}
	return false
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
	name, _, _ := wire.ParameterStatus(body)
	return string(name) == hotStandby || string(name) == reportNames[ReadOnly] && b.hidesReadOnly()
}

// hidesReadOnly reports whether a change of default_transaction_read_only is kept from the client. One that the client may have made
// itself is not.
func (b *Backend) hidesReadOnly() bool {
	return b.standsIn() && !b.holding.lease.HasSetParameter()
}
