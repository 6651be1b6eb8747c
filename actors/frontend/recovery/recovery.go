// Package recovery is the actor that makes a new server connection fit to take the place of a lost one.
//
// A session spawns a Recovery as its child when package replay has found that a loss may be hidden from the client. The session waits for
// another connection as usual, and says when it has one. The Recovery then works through its Plan and answers with Finished:
//
//	a request that runs nothing   Connected -> Finished(Resend)
//	a read                        Connected -> prove -> BEGIN READ ONLY -> Finished(RunGuarded)
//	a transaction of reads        Connected -> prove -> repeat each request -> compare the results -> Finished(Continue)
//	a call of built-in functions  Connected -> look for objects with the same names -> Finished(OnlyBuiltins)
//	an unanswered commit          Connected -> inquire, perhaps again -> perhaps await the standbys -> Finished(Resolved)
//
// The connection stays the session's all the time, because only the session knows the client's names for prepared statements. So the
// Recovery asks the session for each round trip (Run, Repeat). It owns no socket. If it fails, its supervisor stops it, and the session
// tells the client of the loss (docs/dev/decisions/0071-one-request-one-lease.md).
package recovery

import (
	"bytes"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/internal/outcome"
	"fencepost/internal/replay"
	"fencepost/internal/wire"
)

// MaxAnswers bounds the answers to one Run or Repeat. Those of a proof contain parse trees.
const MaxAnswers = 4 << 20

// Plan says what must happen before the client's request can be sent. At most one of Read, History, Names and Commit is set. With
// none, the request can be sent as it is.
type Plan struct {
	// Read is the text of a lost statement that may be sent again if it only reads. TrustedFunctions count as reading.
	Read             []byte
	TrustedFunctions []string
	// History is a lost transaction that may be repeated if it has only read, and gives the same results again.
	History *replay.History
	// Names are those of replay.Builtins, for a request that is not sent again.
	Names  []string
	Commit *Commit
}

// step is what a Recovery waits for the answers to.
type step uint8

const (
	proving step = iota + 1
	guarding
	repeating
	checkingNames
	inquiring
	endingOrphan
	checkingCatalog
	confirming
)

// Recovery is the actor. It may live on any goroutine.
type Recovery struct {
	session *actor.PID
	plan    Plan
	log     zerolog.Logger

	proof    *replay.Proof // nil if the plan needs none
	lease    uint64        // of the last Connected
	step     step
	repeated int // how many requests of the History have been sent again
}

// New returns the actor for one loss.
func New(session *actor.PID, plan Plan, log zerolog.Logger) *Recovery {
	r := &Recovery{session: session, plan: plan, log: log}
	switch {
	case plan.Read != nil:
		r.proof = &replay.Proof{Texts: [][]byte{plan.Read}, Functions: plan.TrustedFunctions}
	case plan.History != nil:
		// The client's own BEGIN decides whether the transaction is READ ONLY, so no function is trusted for being on a list.
		r.proof = &replay.Proof{Texts: plan.History.Reads, Block: true}
	case plan.Commit != nil && plan.Commit.HasOnlyReads:
		r.proof = &replay.Proof{Texts: plan.Commit.Reads}
	}
	return r
}

// Receive implements actor.Actor.
func (r *Recovery) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *Connected:
		ctx.Send(r.session, r.connected(m))
	case *Answered:
		ctx.Send(r.session, r.answered(m))
	case *actor.Started, *actor.Stopping, *actor.Stopped:
	default:
		r.log.Error().Type("message_type", m).Msg("recovery: unhandled message")
	}
}

// connected returns the first message for the session.
func (r *Recovery) connected(m *Connected) any {
	r.lease = m.Lease
	r.repeated = 0
	if r.proof != nil {
		return r.run(proving, r.proof.Start())
	}
	if r.plan.Names != nil {
		return r.run(checkingNames, replay.NamesQuery(r.plan.Names))
	}
	if r.plan.Commit != nil {
		return r.inquire()
	}
	return r.finish(Resend)
}

// answered returns the next message for the session.
func (r *Recovery) answered(m *Answered) any {
	isOpen := m.Status == wire.TxOpen
	switch {
	case r.step == proving:
		return r.continueProof(m)
	case r.step == repeating:
		return r.continueRepetition(m)
	case r.step == checkingNames:
		return r.namesChecked(m)
	case r.step == inquiring:
		return r.continueInquiry(m)
	case r.step == endingOrphan:
		return r.orphanEnded()
	case r.step == checkingCatalog:
		return r.catalogChecked(m)
	case r.step == confirming:
		return r.endConfirmation(m)
	case isOpen:
		return r.finish(RunGuarded)
	}
	return r.fail(replay.NoServer, "the server refused "+replay.Guard)
}

func (r *Recovery) continueProof(m *Answered) any {
	if m.TooLong {
		return r.fail(replay.NotProved, "the analysis is too long")
	}
	next, objection := r.proof.Step(m.Answers)
	switch {
	case objection != "":
		return r.fail(replay.NotProved, objection)
	case next != nil:
		return r.run(proving, next)
	case r.plan.History != nil:
		return r.repeatNext()
	case r.plan.Commit != nil:
		return r.resolve(outcome.Verdict{Result: outcome.NotCommitted})
	}
	guard := r.run(guarding, wire.AppendQuery(nil, replay.Guard))
	guard.ReadHadNoEffect = !r.proof.Trusted // a function that is merely trusted may have had an effect after all
	return guard
}

func (r *Recovery) namesChecked(m *Answered) any {
	if objection := replay.ObjectionToNames(m.Answers); objection != "" {
		return r.fail(replay.NotProved, objection)
	}
	return r.finish(OnlyBuiltins)
}

func (r *Recovery) continueRepetition(m *Answered) any {
	history := r.plan.History
	switch {
	case m.Status != wire.TxOpen:
		return r.fail(replay.Differs, "")
	case r.repeated < len(history.Requests):
		return r.repeatNext()
	case !bytes.Equal(m.Digest, history.Digest):
		return r.fail(replay.Differs, "")
	}
	return r.finish(Continue)
}

func (r *Recovery) repeatNext() *Repeat {
	r.step = repeating
	next := r.plan.History.Requests[r.repeated]
	r.repeated++
	return &Repeat{Lease: r.lease, Request: next}
}

func (r *Recovery) run(next step, messages []byte) *Run {
	r.step = next
	return &Run{Lease: r.lease, Messages: messages}
}

func (r *Recovery) finish(result Result) *Finished { return &Finished{Lease: r.lease, Result: result} }

func (r *Recovery) fail(reason replay.Reason, detail string) *Finished {
	return &Finished{Lease: r.lease, Result: Failed, Reason: reason, Detail: detail}
}
