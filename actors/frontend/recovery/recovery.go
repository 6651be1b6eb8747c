// Package recovery is the actor that prepares a new server connection to take the place of a lost connection.
//
// A session spawns a Recovery as its child when package replay has found that a loss may be hidden from the client. The session waits for
// another connection as usual, and sends BackendReady when it has one. The Recovery then works through its Plan and answers with Finished:
//
//	a request that runs nothing   Finished(Resend)
//	a read                        prove that it only reads -> BEGIN READ ONLY -> Finished(ReplayReadOnly)
//	a transaction of reads        prove that it only reads -> repeat each request -> compare the results -> Finished(TransactionRestored)
//	a call of built-in functions  look for other objects with the same names -> Finished(OnlyBuiltins)
//	an unanswered commit          query its status, perhaps again -> perhaps await the standbys -> Finished(CommitResolved)
//	a commit without a receipt    prove that it only reads -> Finished(CommitResolved)
//
// The session keeps the connection all the time, because only the session knows the client's names for prepared statements. So the Recovery
// asks the session for each round trip (RunInternalQuery, ReplayRequest), and owns no socket. If the Recovery fails, its supervisor stops
// it, and the session reports the loss to the client (docs/dev/decisions/0071-one-request-one-lease.md).
package recovery

import (
	"bytes"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/internal/commitoutcome"
	"fencepost/internal/replay"
	"fencepost/internal/wire"
)

// MaxAnswerBytes limits the answers to one RunInternalQuery or ReplayRequest. The answers for a replay.Proof contain parse trees.
const MaxAnswerBytes = 4 << 20

// Plan says what must happen after a lost server connection, before the client's request can be sent on a new one. At most one of ReadSQL,
// History, BuiltinNames and Commit is set. If none is set, the request can be sent as it is.
type Plan struct {
	// ReadSQL is the text of a lost statement that may be sent again if it only reads. Calls of TrustedFunctions count as reads.
	ReadSQL          []byte
	TrustedFunctions []string
	// History is a lost transaction that may be repeated if it has only read, and gives the same results again.
	History *replay.TransactionHistory
	// BuiltinNames are the names of a replay.HarmlessBuiltinsTransaction, which are checked for clashes with user-defined objects. The request
	// is not sent again.
	BuiltinNames []string
	Commit       *CommitPlan
}

// step identifies the query whose answers a Recovery is waiting for.
type step uint8

const (
	provingReadOnly step = iota + 1
	beginningReadOnly
	replayingTransaction
	checkingBuiltinNames
	queryingCommitStatus
	terminatingOrphan
	checkingCatalog
	checkingReplication
)

// Recovery is the actor that works through the Plan for one lost connection. It may run on any goroutine.
type Recovery struct {
	session *actor.PID
	plan    Plan
	log     zerolog.Logger

	readOnlyProof    *replay.Proof // nil if the plan needs none
	lease            uint64        // from the last BackendReady
	step             step
	replayedRequests int // how many requests of the History have been sent again
}

// New returns the actor that works through the plan for one lost server connection.
func New(session *actor.PID, plan Plan, log zerolog.Logger) *Recovery {
	r := &Recovery{session: session, plan: plan, log: log}
	switch {
	case plan.ReadSQL != nil:
		r.readOnlyProof = &replay.Proof{Texts: [][]byte{plan.ReadSQL}, Functions: plan.TrustedFunctions}
	case plan.History != nil:
		// The client's own BEGIN decides whether the transaction is READ ONLY, so the list of trusted functions does not apply.
		r.readOnlyProof = &replay.Proof{Texts: plan.History.SelectsToProve, Block: true}
	case plan.Commit != nil && plan.Commit.HasOnlyReads:
		r.readOnlyProof = &replay.Proof{Texts: plan.Commit.Reads}
	}
	return r
}

// Receive implements actor.Actor.
func (r *Recovery) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *BackendReady:
		ctx.Send(r.session, r.onBackendReady(m))
	case *ServerAnswered:
		ctx.Send(r.session, r.onServerAnswered(m))
	case *actor.Started, *actor.Stopping, *actor.Stopped:
	default:
		r.log.Error().Type("message_type", m).Msg("recovery: unhandled message")
	}
}

// onBackendReady returns the first message for the session.
func (r *Recovery) onBackendReady(m *BackendReady) any {
	r.lease = m.Lease
	r.replayedRequests = 0
	if r.readOnlyProof != nil {
		return r.run(provingReadOnly, r.readOnlyProof.Start())
	}
	if r.plan.BuiltinNames != nil {
		return r.run(checkingBuiltinNames, replay.NameClashQuery(r.plan.BuiltinNames))
	}
	if r.plan.Commit != nil {
		return r.queryCommitStatus()
	}
	return r.finish(Resend)
}

// onServerAnswered returns the next message for the session.
func (r *Recovery) onServerAnswered(m *ServerAnswered) any {
	isOpen := m.TxStatus == wire.TxOpen
	switch {
	case r.step == provingReadOnly:
		return r.continueProof(m)
	case r.step == replayingTransaction:
		return r.continueTransactionReplay(m)
	case r.step == checkingBuiltinNames:
		return r.onBuiltinNamesChecked(m)
	case r.step == queryingCommitStatus:
		return r.onCommitStatus(m)
	case r.step == terminatingOrphan:
		return r.onOrphanTerminated()
	case r.step == checkingCatalog:
		return r.onCatalogChecked(m)
	case r.step == checkingReplication:
		return r.onReplicationChecked(m)
	case isOpen:
		return r.finish(ReplayReadOnly)
	}
	return r.fail(replay.NoServer, "the server refused "+replay.Guard)
}

func (r *Recovery) continueProof(m *ServerAnswered) any {
	if m.TooLong {
		return r.fail(replay.NotProved, "the analysis is too long")
	}
	next, objection := r.readOnlyProof.Step(m.Answers)
	switch {
	case objection != "":
		return r.fail(replay.NotProved, objection)
	case next != nil:
		return r.run(provingReadOnly, next)
	case r.plan.History != nil:
		return r.replayNextRequest()
	case r.plan.Commit != nil:
		return r.finishWithVerdict(commitoutcome.Verdict{Result: commitoutcome.NotCommitted})
	}
	begin := r.run(beginningReadOnly, wire.AppendQuery(nil, replay.Guard))
	begin.ReadHadNoEffect = !r.readOnlyProof.Trusted // A function that is merely trusted may have had an effect after all.
	return begin
}

func (r *Recovery) onBuiltinNamesChecked(m *ServerAnswered) any {
	if objection := replay.NameClashReason(m.Answers); objection != "" {
		return r.fail(replay.NotProved, objection)
	}
	return r.finish(OnlyBuiltins)
}

func (r *Recovery) continueTransactionReplay(m *ServerAnswered) any {
	history := r.plan.History
	switch {
	case m.TxStatus != wire.TxOpen:
		return r.fail(replay.Differs, "")
	case r.replayedRequests < len(history.Requests):
		return r.replayNextRequest()
	case !bytes.Equal(m.ResultDigest, history.ResultDigest):
		return r.fail(replay.Differs, "")
	}
	return r.finish(TransactionRestored)
}

func (r *Recovery) replayNextRequest() *ReplayRequest {
	r.step = replayingTransaction
	next := r.plan.History.Requests[r.replayedRequests]
	r.replayedRequests++
	return &ReplayRequest{Lease: r.lease, Request: next}
}

func (r *Recovery) run(next step, messages []byte) *RunInternalQuery {
	r.step = next
	return &RunInternalQuery{Lease: r.lease, Messages: messages}
}

func (r *Recovery) finish(result Continuation) *Finished {
	return &Finished{Lease: r.lease, Result: result}
}

func (r *Recovery) fail(reason replay.Reason, detail string) *Finished {
	return &Finished{Lease: r.lease, Result: Failed, Reason: reason, Detail: detail}
}
