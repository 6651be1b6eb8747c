package recovery

import (
	"fencepost/internal/outcome"
	"fencepost/internal/replay"
)

// Every message has the number of the session's lease that it is about. A session that loses the replacement too gets another lease,
// and drops the messages about the last one.

// Messages from the session to its Recovery.
type (
	// Connected says that the session has a connection with the client's settings. The Recovery begins its plan, or begins it anew.
	Connected struct{ Lease uint64 }
	// Answered brings the server's answers to the last Run or Repeat. The receiver owns the slices.
	Answered struct {
		Answers []byte
		// TooLong says that the answers have exceeded MaxAnswers and are not there.
		TooLong bool
		// Status is the transaction status after them.
		Status byte
		// Digest sums up all results of the open transaction (replay.Journal.Digest).
		Digest []byte
	}
)

// Messages from a Recovery to its session.
type (
	// Run asks the session to send messages of Fencepost's own. It is answered by Answered, unless the session gives up.
	Run struct {
		Lease    uint64
		Messages []byte
		// ReadHadNoEffect says that the lost read is by now proved to have changed nothing. The client may be told so if it fails after all.
		ReadHadNoEffect bool
		// Obstacle says why the outcome of a commit is not known yet, in case the session gives up.
		Obstacle string
	}
	// Repeat asks the session to relay one of the client's earlier requests again, without passing its answer on. It is answered
	// like Run. The first Repeat also means that all statements of the transaction are proved to only read.
	Repeat struct {
		Lease   uint64
		Request []byte
	}
	// Finished is the result, and the last message. The session then stops the Recovery.
	Finished struct {
		Lease  uint64
		Result Result
		// Reason and Detail say why the Result is Failed.
		Reason replay.Reason
		Detail string
		// Verdict is for the Result Resolved.
		Verdict outcome.Verdict
		// Primary is the server on whose findings the Verdict rests, or the zero value if it needed none.
		Primary outcome.Server
	}
)

// Result says how the session goes on.
type Result uint8

// The results.
const (
	// Failed: the client must be told of the loss.
	Failed Result = iota
	// Resend: the lost request is sent again as it is.
	Resend
	// OnlyBuiltins: the Names can only mean built-in objects, so the client may be told that its request has had no effect.
	OnlyBuiltins
	// RunGuarded: the lost read is sent again, inside the READ ONLY transaction that is now open. The session rolls that back afterwards.
	RunGuarded
	// Continue: the client's transaction is open again, and its next request is sent.
	Continue
	// Resolved: the Verdict is final. It may be that the outcome is unknown.
	Resolved
)
