package backend

import (
	"bytes"
	"fmt"

	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/wire"
)

// A standby may stand in for the primary, and serve a read of a client that has not asked for a standby. That client must not notice.
// So this file hides the reports that would tell it, and catches the errors that the primary would not have given
// (docs/decisions/0060-detours.md).

// standIn is the state of such a holding.
type standIn struct {
	isActive bool
	refusal  Refusal
}

// Refusal describes an error of a standby where the primary may have none. The zero value stands for any other error.
type Refusal struct {
	// Reason is why the read goes to the primary.
	Reason reads.Reason
	// Repeats says that the standby would answer the same text with the same error again.
	Repeats bool
}

// StandIn notes that the server stands in for the primary until the next Serve. The holder must have given Serve a Lease.
func (b *Backend) StandIn() { b.holding.standIn.isActive = true }

func (b *Backend) standsIn() bool { return b.holding.standIn.isActive }

// Refusal describes the standby's last error. Its Reason is set only if the connection was closed for that error.
func (b *Backend) Refusal() Refusal { return b.holding.standIn.refusal }

// endIfRefused closes the connection if p has an error after which the primary should serve the read, and reports whether it has.
// No byte of p is noted then, so the holder sees a request without an answer, and can send it elsewhere.
func (b *Backend) endIfRefused(p []byte) bool {
	lease := b.holding.lease
	if lease == nil || !lease.MayMoveToPrimary() || !b.scanner.AtBoundary() {
		return false
	}
	for m := range wire.Messages(p) {
		if m.Type != wire.MsgErrorResponse {
			continue
		}
		if lease.RetriesWithParse() && isOutdatedPlan(m.Body) {
			return false
		}
		fields, _ := wire.ErrorFields(m.Body)
		code := string(fields.Code)
		refusal := refusalOf(code, m.Body)
		b.holding.standIn.refusal = refusal
		switch {
		case refusal.Reason != 0:
			b.end(true, fmt.Errorf("the standby has not served a read: %s", code))
		case string(fields.Severity) == pgerr.SeverityFatal:
			b.lastCode = code
			b.end(false, fmt.Errorf("the server ended the connection: %s", code))
		default:
			return false // the primary would give the same error
		}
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
	case pgerr.ReadOnlyTransaction, pgerr.ObjectNotInPrerequisite, pgerr.FeatureUnsupported:
		return Refusal{Reason: reads.Refused, Repeats: !isOutdatedPlan(body)}
	case pgerr.InternalError:
		return Refusal{Reason: reads.Refused}
	case pgerr.SerializationFailure, pgerr.DeadlockDetected, pgerr.DatabaseDropped:
		return Refusal{Reason: reads.Conflict}
	}
	return Refusal{}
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
