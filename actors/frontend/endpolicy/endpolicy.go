// Package endpolicy decides whether a session may be ended now. It is one pure table, from the reason and the session's state to a verdict.
// The session gathers the state, and carries the verdict out.
package endpolicy

import "fencepost/internal/state"

// Reason says why a session should end. Each is a bit, so that one rule in Decide can name several.
type Reason uint8

const (
	// AfterTransaction is any reason that waits only for the open transaction. Examples are a reload that removes the database, and a drain
	// without a time limit.
	AfterTransaction Reason = 1 << iota
	// Drain is a shutdown that also waits for work which outlasts a transaction, such as an advisory lock.
	Drain
	// LingerPing is a ping from an application's pool during a linger. The pool hides a failed ping from its application.
	LingerPing
	// Pause is a PAUSE or SWITCHOVER that needs the server connection which the session keeps.
	Pause
	// ForcedPause is a Pause that was ordered WITH FORCE.
	ForcedPause
)

// SessionState is the state of one session at one moment.
type SessionState struct {
	// IsBetweenTransactions is set if no transaction is open. The client may be logging in, waiting for a server connection or streaming WAL.
	IsBetweenTransactions bool
	// IsIdle is set if no transaction is open and the client waits for no answer.
	IsIdle bool
	// JustConnected is set if the client has only just connected, so that it may not belong to an application's pool.
	JustConnected bool
	// Listens is set if Fencepost listens to channels on the client's behalf.
	Listens bool
	// Pins is the state that an idle client would lose with its server connection. It is not valid if PinsAreUnchecked is set.
	Pins             state.Pins
	PinsAreUnchecked bool

	// The remaining fields matter only to a pause.

	// CanChangeBackend is set if the session can be restored on another server connection.
	CanChangeBackend bool
	// IsReplication is set for a replication connection.
	IsReplication bool
	// OnlyStreamsWAL is set for a stream of WAL, for which commits may be waiting.
	OnlyStreamsWAL bool
	// RunsNothing is like IsIdle, but stays set while a notification is arriving.
	RunsNothing bool
}

// Verdict says what to do with the session now.
type Verdict uint8

const (
	// KeepSession leaves the session alone.
	KeepSession Verdict = iota
	// CheckPins means that the verdict depends on the session's pins, so the server must be queried for them first.
	CheckPins
	// ReleaseBackend takes the server connection away, and lets the session go on.
	ReleaseBackend
	// ReceiveOnly lets the client keep receiving, and ends its session at its next request.
	ReceiveOnly
	// EndSession ends the session.
	EndSession
)

// pinsThatDelayDrain are the pins of a client that is busy even between two transactions, such as a migration or a loop over a cursor.
const pinsThatDelayDrain = state.PinAdvisoryLocks | state.PinHeldCursors | state.PinInspectionFailed

// Decide says what to do now with a session that should end for the given reason. The first of its rules that applies gives the verdict. If
// none does, the session ends.
func Decide(reason Reason, s SessionState) Verdict {
	rows := [...]struct {
		reasons Reason
		applies bool
		verdict Verdict
	}{
		{AfterTransaction | Drain, !s.IsBetweenTransactions, KeepSession},
		{Drain, !s.IsIdle, EndSession},
		{Drain, s.PinsAreUnchecked, CheckPins},
		{Drain, s.Pins&pinsThatDelayDrain != 0, KeepSession},

		{LingerPing, !s.IsIdle || s.JustConnected || s.Listens, KeepSession},
		{LingerPing, s.PinsAreUnchecked, CheckPins},
		{LingerPing, s.Pins != 0, KeepSession},

		{Pause | ForcedPause, s.CanChangeBackend, ReleaseBackend},
		{Pause | ForcedPause, s.OnlyStreamsWAL, ReceiveOnly},
		{Pause | ForcedPause, !s.RunsNothing, KeepSession},
		{Pause, s.IsReplication, ReceiveOnly},
		{Pause, s.PinsAreUnchecked && s.IsIdle, CheckPins},
		{Pause, !s.PinsAreUnchecked && s.Pins == state.PinListen, ReceiveOnly},
		{Pause, true, KeepSession},
	}
	for _, row := range rows {
		if row.reasons&reason != 0 && row.applies {
			return row.verdict
		}
	}
	return EndSession
}
