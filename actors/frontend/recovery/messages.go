package recovery

import (
	"fencepost/internal/commitoutcome"
	"fencepost/internal/replay"
)

// A message's Lease is the number of the session's lease that the message is about. If a session loses the replacement connection too, it
// gets another lease, and drops the messages about the previous lease.

// Messages from the session to its Recovery.
type (
	// BackendReady says that the session has a connection with the client's settings. The Recovery begins its plan, or begins it anew.
	BackendReady struct{ Lease uint64 }
	// ServerAnswered brings the server's answers to the last RunInternalQuery or ReplayRequest. The receiver owns the slices.
	ServerAnswered struct {
		Answers []byte
		// TooLong is true if the answers have exceeded MaxAnswerBytes, and were dropped.
		TooLong bool
		// TxStatus is the transaction status after the answers.
		TxStatus byte
		// ResultDigest is a digest of all results of the open transaction (replay.Journal.ResultDigest).
		ResultDigest []byte
	}
)

// Messages from a Recovery to its session.
type (
	// RunInternalQuery asks the session to run an internal query. The session answers with ServerAnswered, unless it gives up.
	RunInternalQuery struct {
		Lease    uint64
		Messages []byte
		// ReadHadNoEffect is true once the lost read is proved to have changed nothing. If the replay fails after all, the client's error
		// may say so.
		ReadHadNoEffect bool
		// WhyUnresolved says why the outcome of a commit is not known yet, in case the session gives up.
		WhyUnresolved string
	}
	// ReplayRequest asks the session to relay one of the client's earlier requests again, without passing the answer on to the client. The
	// session answers with ServerAnswered, unless it gives up. The first ReplayRequest also means that all statements of the transaction
	// are proved to be read-only.
	ReplayRequest struct {
		Lease   uint64
		Request []byte
	}
	// Finished is the result, and the last message. The session then stops the Recovery.
	Finished struct {
		Lease  uint64
		Result Continuation
		// Reason and Detail say why the Result is Failed.
		Reason replay.Reason
		Detail string
		// Verdict is valid if Result is CommitResolved.
		Verdict commitoutcome.Verdict
		// Primary is the server whose answer to the status query has decided the Verdict. It is the zero value if the Verdict came from
		// another step, which is the read-only proof or the wait for standbys.
		Primary commitoutcome.PrimaryRun
	}
)

// Command is a message from a Recovery to its session: a RunInternalQuery, a ReplayRequest or a Finished.
type Command interface{ LeaseNumber() uint64 }

// LeaseNumber implements Command.
func (m *RunInternalQuery) LeaseNumber() uint64 { return m.Lease }

// LeaseNumber implements Command.
func (m *ReplayRequest) LeaseNumber() uint64 { return m.Lease }

// LeaseNumber implements Command.
func (m *Finished) LeaseNumber() uint64 { return m.Lease }

// Continuation says how the session goes on after the recovery from a lost server connection.
type Continuation uint8

// The results.
const (
	// Failed: the client must get an error for the lost connection.
	Failed Continuation = iota
	// Resend: the lost request is sent again as it is.
	Resend
	// OnlyBuiltins: the Plan's BuiltinNames can only mean built-in objects, so the client's error may say that its request has had no
	// effect.
	OnlyBuiltins
	// ReplayReadOnly: the lost read is sent again, inside the READ ONLY transaction that is now open. The session rolls that transaction
	// back afterwards.
	ReplayReadOnly
	// TransactionRestored: the client's transaction is open again, and its next request is sent.
	TransactionRestored
	// CommitResolved: the Verdict is final. It may be that the outcome is unknown.
	CommitResolved
)
