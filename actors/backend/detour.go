package backend

import (
	"bytes"
	"fmt"

	"fencepost/actors/backend/prepared"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/wire"
)

// Detour is the state of a holding in which a standby stands in for the primary (Backend.Diverted). The holder sets it, but for the refusal.
type Detour struct {
	// Wary: while nothing of the present answer has left, the primary can still take over. A refusal then ends the connection before a byte of
	// its chunk is noted, so that the holder's accounts are those of a request without an answer.
	Wary bool
	// Refusal is why it has ended so. Repeats: the standby would answer the same text with its last error again.
	Refusal reads.Reason
	Repeats bool

	Block    bool // it is for a READ ONLY block, and not for one statement
	Sent     bool // the first request was
	Answered bool // a byte of its answer has left
	Ran      bool // the block has had more than its BEGIN
	Over     bool // a statement was bound that ends the block
	Dangling bool // … and is yet to be executed
	Sets     bool // the client has sent a SET
	Changes  bool // … or anything that may change a setting for the session

	Params Params // the client's, before its first request
}

// Awaits reports whether the holder of a diverted backend must send nothing now. It sends one request at a time, and none behind the end of
// its transaction: that one has not passed the barrier, and may write.
func Awaits(b *Backend) bool {
	t := &b.Tracker
	return b.Detour.Sent && t.Idle() || t.Open(wire.MsgSync) || t.Open(wire.MsgQuery) || t.Open(wire.MsgFunctionCall)
}

// turnsBack ends the connection if the answer that p goes on with has a refusal, and reports whether it has.
func turnsBack(b *Backend, p []byte) bool {
	if _, kept := b.Journal.Request(); b.phase != held || b.Journal.Forwarded || !kept || !b.scanner.AtBoundary() {
		return false
	}
	for m := range wire.Messages(p) {
		if m.Type != wire.MsgErrorResponse {
			continue
		}
		f, _ := wire.ErrorFields(m.Body)
		if b.Reuse.How == prepared.Reused && bytes.Contains(m.Body, replanned) { // the holder tries again, with a Parse
			return false
		}
		d := &b.Detour
		if d.Refusal, d.Repeats = refusal(string(f.Code), m.Body); d.Refusal == 0 && string(f.Severity) == pgerr.SeverityFatal {
			b.lastCode = string(f.Code)
			b.end(false, fmt.Errorf("the server ended the connection: %s", f.Code))
			return true
		}
		if d.Refusal != 0 {
			b.end(true, fmt.Errorf("the standby has not served a read: %s", f.Code))
		}
		return d.Refusal != 0
	}
	return false
}

// replanned is the source of 0A000 for a prepared statement whose columns have changed.
var replanned = []byte("\x00RRevalidateCachedQuery\x00")

// refusal says what an error of a standby means where the primary may have none.
func refusal(code string, body []byte) (why reads.Reason, repeats bool) {
	switch code {
	case pgerr.ReadOnlyTransaction, pgerr.ObjectNotInPrerequisite, pgerr.FeatureUnsupported:
		return reads.Refused, !bytes.Contains(body, replanned)
	case pgerr.InternalError:
		return reads.Refused, false
	case pgerr.SerializationFailure, pgerr.DeadlockDetected, pgerr.DatabaseDropped:
		return reads.Conflict, false
	}
	return 0, false
}

// conceals reports whether a report would show a client that its server is a standby.
func conceals(b *Backend, body []byte) bool {
	name, _, _ := wire.ParameterStatus(body)
	return string(name) == hotStandby || string(name) == reportNames[ReadOnly] && !b.Detour.Sets
}
