package replay

import (
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// Loss is what is known of a client at the moment when it loses its server connection.
type Loss struct {
	Kind        RequestKind // of the unanswered request; KindUnknown if Forwarded or TooLong
	Status      byte        // of the last ReadyForQuery
	Uncommitted bool        // the relay saw that nothing unanswered can commit the open block
	Forwarded   bool        // the client has a part of the answer
	TooLong     bool        // the request was not kept
	Stateful    bool        // the session may have had state on that connection alone
	Ending      bool        // the session was to end anyway
	Disabled    bool        // failover_enabled is off
	Cancelled   bool
	Again       bool // the request was a replay already
	// ReliesOnBegin is that of the RequestSummary.
	ReliesOnBegin bool
	// HasTimeout says that statement_timeout may have failed the BEGIN of ReliesOnBegin, whose answer is lost.
	HasTimeout bool
	// Unsent: no byte of the request has left for the server.
	Unsent bool
	// NothingRan says that the server has got no whole message of the request that can run code.
	NothingRan bool
	// TimedOutInPool says that the server had given up the idle connection before the client's first request arrived.
	TimedOutInPool bool
	// CrashedServer says that the request's server process has died, and has taken all other sessions with it.
	CrashedServer bool
}

// Action is what the frontend does about a loss; see the package's diagram.
type Action uint8

// The actions.
const (
	End Action = iota
	FailBlock
	FailStatement
	Prove
	Resend
	Move
)

// Outcome is the most that can be said about the client's work.
type Outcome uint8

// The outcomes.
const (
	Unknown    Outcome = iota // it may have been committed
	RolledBack                // its block was not committed
	NoEffect                  // it was not sent, or changes nothing
	NoWork                    // the client was between transactions
)

// Tell is the error for the client. why says how the server was lost.
func (o Outcome) Tell(why string) *pgerr.Error {
	switch o {
	case RolledBack:
		return pgerr.LostTransaction(why)
	case NoEffect:
		return pgerr.LostWithoutEffect(why)
	case NoWork:
		return pgerr.LostSession(why)
	}
	return pgerr.LostUnanswered(why)
}

// Reason says why a loss was not hidden, in the log, the console and the metrics.
type Reason string

// The reasons.
const (
	Disabled      Reason = "disabled"
	Ending        Reason = "session_ending"
	SessionState  Reason = "session_state"
	PartialAnswer Reason = "partial_answer"
	TooLong       Reason = "too_long"
	InTransaction Reason = "in_transaction"
	Unreadable    Reason = "unclassified"
	MayWrite      Reason = "write"
	Cancelled     Reason = "cancelled"
	LostAgain     Reason = "lost_again"
	CrashedServer Reason = "crashed_server"
	NotProved     Reason = "not_proved"
	NoServer      Reason = "no_server"
	Differs       Reason = "results_differ"
	NotCommitted  Reason = "not_committed"
)

// Decision is the answer to a Loss. For a replay Outcome is what the client hears if that fails, and Reason is empty.
type Decision struct {
	Action  Action
	Outcome Outcome
	Reason  Reason
}

// Decide has the same result for every way in which a server can end, apart from TimedOutInPool and CrashedServer.
func Decide(l Loss) Decision {
	if beginMayHaveFailed := l.Cancelled || l.HasTimeout && !l.Unsent; l.ReliesOnBegin && beginMayHaveFailed {
		l.Kind = KindUnknown
	}
	o := l.outcome()
	switch {
	case o == NoWork && !l.Stateful && !l.Forwarded && !l.Ending:
		return Decision{Move, o, ""}
	case l.TimedOutInPool && o == NoEffect && l.canBeResent(): // The session has no state on that connection yet.
		return Decision{Resend, o, ""}
	case l.Disabled:
		return Decision{End, o, Disabled}
	case l.Ending:
		return Decision{End, o, Ending}
	case l.Forwarded:
		return Decision{End, o, PartialAnswer}
	case l.Stateful:
		return Decision{End, o, SessionState}
	case l.TooLong:
		return Decision{End, o, TooLong}
	case o == RolledBack && l.CrashedServer:
		return Decision{FailBlock, o, CrashedServer}
	case o == RolledBack:
		return Decision{FailBlock, o, InTransaction}
	case l.Kind == KindUnknown: // the client may believe that a block is open: no status byte is safe
		return Decision{End, o, Unreadable}
	case l.Kind == KindWrite || l.Status != wire.TxIdle:
		return Decision{FailStatement, o, MayWrite}
	case l.Cancelled:
		return Decision{FailStatement, o, Cancelled}
	case l.CrashedServer:
		return Decision{FailStatement, o, CrashedServer}
	case l.Again:
		return Decision{FailStatement, o, LostAgain}
	case l.Kind == KindSelect:
		return Decision{Prove, o, ""}
	}
	return Decision{Resend, o, ""}
}

// canBeResent reports whether the whole request is kept, and its client still waits for the whole answer.
func (l Loss) canBeResent() bool {
	isAwaited := !l.Cancelled && !l.Ending
	return isAwaited && !l.TooLong && !l.Forwarded
}

func (l Loss) outcome() Outcome {
	inBlock := l.Status != wire.TxIdle
	commits := l.Kind == KindUnknown && !l.Uncommitted || l.Kind == KindCommit && l.Status == wire.TxOpen
	hasNotRun := l.Unsent || l.NothingRan
	switch {
	case l.TimedOutInPool && l.Kind != KindNoRequest:
		return NoEffect
	case inBlock && (!commits || hasNotRun), l.Kind == KindBeginAndMore:
		return RolledBack
	case l.Kind == KindNoRequest:
		return NoWork
	case hasNotRun:
		return NoEffect
	case inBlock, l.Kind == KindWrite, l.Kind == KindUnknown, l.Kind == KindSelect: // also on a standby: it may be promoted before it runs the request
		return Unknown
	}
	return NoEffect
}
