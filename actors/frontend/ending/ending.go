// Package ending decides whether a session may be ended now. It is one pure table, from the reason and the session's state to a verdict.
// The session gathers the state, and carries the verdict out.
package ending

import "fencepost/internal/state"

// Reason says why a session should end. Each is a bit, so that a row of the table can name several.
type Reason uint8

const (
	// Order waits only for the open transaction. Examples are a reload that removes the database, and a drain without a time limit.
	Order Reason = 1 << iota
	// Drain is a shutdown that also waits for work which outlasts a transaction.
	Drain
	// Ping is a pool's check of its connection during a linger. The pool hides that failure from its application.
	Ping
	// Pause is a PAUSE or SWITCHOVER that needs the server connection which the session keeps.
	Pause
	// ForcedPause is the same WITH FORCE.
	ForcedPause
)

// Session is the state of one session at one moment.
type Session struct {
	// IsAtBoundary is set if no transaction is open. The client may be logging in, waiting for a server connection or streaming WAL.
	IsAtBoundary bool
	// IsIdle is set if, besides, the client waits for no answer.
	IsIdle bool
	// IsNew is set if the client has only just connected, so that it may belong to no pool.
	IsNew bool
	// Listens is set if Fencepost listens to channels on the client's behalf.
	Listens bool
	// Pins is what an idle client would lose with its server connection, unless PinsAreUnchecked is set.
	Pins             state.Pins
	PinsAreUnchecked bool

	// The remaining fields matter only to a pause.

	// CanMove is set if the session can be restored on another server connection.
	CanMove bool
	// Replicates is set for a replication connection.
	Replicates bool
	// OnlyStreams is set for a stream of WAL, for which commits may be waiting.
	OnlyStreams bool
	// RunsNothing is like IsIdle, but stays set while a notification is arriving.
	RunsNothing bool
}

// Verdict is what becomes of the session now.
type Verdict uint8

const (
	// Stay leaves the session alone.
	Stay Verdict = iota
	// CheckPins has the server queried for the session's pins, on which the verdict depends.
	CheckPins
	// Move takes the server connection away, and lets the session go on.
	Move
	// Mute lets the client keep receiving, and ends its session at its next request.
	Mute
	// End ends the session.
	End
)

// A client with one of these pins is at work even between two transactions, like a migration or a loop over a cursor.
const pinsOfWork = state.Locks | state.Cursors | state.Unknown

// Decide returns the verdict of the first row that applies. If none does, the session ends.
func Decide(reason Reason, s Session) Verdict {
	rows := [...]struct {
		reasons Reason
		applies bool
		verdict Verdict
	}{
		{Order | Drain, !s.IsAtBoundary, Stay},
		{Drain, !s.IsIdle, End},
		{Drain, s.PinsAreUnchecked, CheckPins},
		{Drain, s.Pins&pinsOfWork != 0, Stay},

		{Ping, !s.IsIdle || s.IsNew || s.Listens, Stay},
		{Ping, s.PinsAreUnchecked, CheckPins},
		{Ping, s.Pins != 0, Stay},

		{Pause | ForcedPause, s.CanMove, Move},
		{Pause | ForcedPause, s.OnlyStreams, Mute},
		{Pause | ForcedPause, !s.RunsNothing, Stay},
		{Pause, s.Replicates, Mute},
		{Pause, s.PinsAreUnchecked && s.IsIdle, CheckPins},
		{Pause, !s.PinsAreUnchecked && s.Pins == state.Channels, Mute},
		{Pause, true, Stay},
	}
	for _, row := range rows {
		if row.reasons&reason != 0 && row.applies {
			return row.verdict
		}
	}
	return End
}
