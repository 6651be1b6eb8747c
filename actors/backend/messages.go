package backend

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/backend/cancellease"
	"fencepost/actors/backend/cleanup"
	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
)

// Messages to a backend, all from its lane.
type (
	// Clean makes a backend fit for its next holder (package cleanup). It is answered by Cleaned, or by Lost if that fails.
	Clean cleanup.Options
	// Hurry stops waiting for the last holder's request. The backend cancels it, or closes the connection if a cancel is unsafe. There
	// is no reply.
	Hurry struct{}
	// Yield ends the read for which a standby stands in, if that is still the one that Began then. Lost answers if it does. The lane
	// repeats it while its cause lasts.
	Yield struct {
		Began time.Time
		Cause ReasonToAbortRead
	}
	// Close ends the backend. Answered by Lost{Expected: true}.
	Close struct {
		Why     string
		Goodbye bool // with a Terminate: no client's message was cut on it
		Silent  bool // its server, a standby, says nothing any more: a holder is told so
	}
	// Fence asks the server, on this connection and while it is idle, for its identity and whether it can take writes now
	// (role.IdentityQuery). Answered once by Fenced with the same ID, unless the connection is lost before (Lost).
	Fence struct {
		ID uint64
		// Brief: role.AuroraRecheckQuery is asked first. If its answer agrees with the proof, that stays as it is, with its times.
		Brief bool
		// Check: the server gets Query instead, such as server_check_query. Its rows are dropped, and the proof stays.
		Check bool
		Query string
	}
	// Cancel sends a CancelRequest for what the backend is running, if Holder still holds it, under a lease (package
	// lease) that keeps the backend from the next holder. Done is called on the backend's loop once, when the server has
	// closed the cancel connection or the attempt has ended otherwise.
	Cancel struct {
		Holder Holder
		Done   func()
		Failed func() // is called before Done if the server may not have got the cancel; may be nil
	}
	// Interrupt is a Cancel of Fencepost's own, for query_timeout. It is answered by one Interrupted to ReplyTo, unless the connection
	// is lost before.
	Interrupt struct {
		Holder  Holder
		ReplyTo *actor.PID
		Lease   uint64 // comes back in the answer
		// MayCommit says that the unanswered requests may commit, and Access whether they can write. No cancel is sent if it could
		// end a wait for a synchronous standby. If one is sent, a success that follows is kept from the holder (AnswerSummary.CommitWithheld).
		MayCommit bool
		Access    catalog.WriteVerdict
	}
)

// Interrupted is the one message from a backend to its holder. It says that nothing more will be sent for an Interrupt.
type Interrupted struct {
	Lease uint64
	// Spared says that no cancel was sent because the request may be committing.
	Spared bool
}

// Messages from a backend to its lane.
type (
	// Opened says that the backend is logged in and at rest.
	Opened struct{ Backend *Backend }
	// DialFailed says that it could not be opened. Rejected: the server answered, with Err; else it could not be reached.
	DialFailed struct {
		Backend  *Backend
		Err      *pgerr.Error
		Cause    error // what Err was made of
		Rejected bool
		Aborted  bool // Close came before the login was over
	}
	// Moved takes the place of Opened for the backend of a Parcel.
	Moved struct{ Backend *Backend }
	// Cleaned answers Clean.
	Cleaned struct{ Backend *Backend }
	// LeftPool says that a cleaning waits for a request that must not be cancelled. The backend will never be fit for another client, so
	// the pool may replace it. Lost follows when the request has ended.
	LeftPool struct{ Backend *Backend }
	// Fenced answers Fence. With Err nil Backend.Proof is what the server said, whatever that is.
	Fenced struct {
		Backend         *Backend
		ID              uint64
		Asked, Answered time.Time
		HasRows         bool
		Err             error
	}
	// Hinted says that the server said something on this connection that puts its role in question: a write refused as
	// read-only (25006), the notice of its shutdown (57P01, 57P02). Sent only when Target.Doubt returned true just before.
	Hinted struct {
		Backend *Backend
		Code    string
		At      time.Time
	}
	// Promoted says that the server, which was in recovery, has shown on this connection that it is no longer: by in_hot_standby = off,
	// or by carrying out a write.
	Promoted struct {
		Backend *Backend
		At      time.Time
	}
	// CancelEnded says how a cancel ended, and how long its lease was held.
	CancelEnded struct {
		Outcome cancellease.Outcome
		Took    time.Duration
	}
	// Lost says that the connection is gone. It is the last message of a backend that was opened. Expected: we closed
	// it, also because it did not come to rest; else, Doubts says whether Target.Lost has raised doubt first. Code is
	// the SQLSTATE of the last words of the server about itself, "" if there were none.
	Lost struct {
		Backend  *Backend
		Expected bool
		Doubts   bool
		Code     string
		Err      error
	}
)
