package frontend

import (
	"bytes"
	"time"

	"fencepost/actors/backend"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
	"fencepost/internal/wire"
)

// failover is a session's way from the loss of a backend back to ordinary work. Package replay has the diagram.
type failover struct {
	*client
	step     failoverStep
	why      string
	request  replay.Request // the one that was unanswered
	outcome  replay.Outcome // what the client hears if the replay fails now
	recorded bool
	conflict bool // a standby has ended the connection for its recovery

	proof    *replay.Proof   // nil if none is needed
	history  *replay.History // of a block that may be repeated
	begin    []byte          // takes the place of the history's requests, for a block that leaves its standby
	repeated int             // how many of its requests were sent again
	block    replay.Block    // in step aborted

	// knownReports are the values that the client has heard of the parameters that do not follow it to another connection.
	knownReports backend.Params
	// parametersInDoubt is set if a parameter has changed in the lost transaction, until the proof shows that none of its statements
	// can have done that. Before then nobody knows which value the session has after a rollback, so it cannot go on.
	parametersInDoubt bool

	read    []byte       // the request, from step guarded on
	unsent  []byte       // the part of a replayed request that waits for a statement's description
	scanner wire.Scanner // of the answer, in step guarded
}

type failoverStep uint8

// The steps, with the frontend's phases.
const (
	queued    failoverStep = iota // Waiting, Asking
	resent                        // Active, until the first byte of the answer
	proving                       // Asking
	guarding                      // Asking: BEGIN READ ONLY is under way
	guarded                       // Active
	closing                       // Asking
	repeating                     // Asking
	aborted                       // Doomed, Skipping
)

// move is what a failover wants done next.
type move struct {
	do       deed
	messages []byte
	reason   replay.Reason
	more     string // a detail of the reason
}

type deed uint8

const (
	nothingToDo deed = iota
	askServer        // the messages, or what is unsent
	runGuarded       // the read
	sendRequest      // that the client waits for, behind its repeated block
	carryOn          // the client has its answer
	tryAnother       // nothing of the client's has run on the replacement that is lost
	letGo            // of the replacement that is lost when the client has its answer
	endSession
	giveUp
)

// maxTrees bounds the answers to one step of a proof.
const maxTrees = 4 << 20

// in reports whether there is a failover, and at this step.
func (r *failover) in(step failoverStep) bool { return r != nil && r.step == step }

// pending reports whether the client's request lies in its stash and waits for the replay.
func (r *failover) pending() bool {
	return r.in(queued) || r.in(proving) || r.in(guarding) || r.in(repeating)
}

// queue returns the deadline of the checkout for a request that has waited before. limit sees to query_timeout.
func (r *failover) queue(prove bool, waited time.Duration) time.Time {
	if prove {
		r.proof = &replay.Proof{Texts: [][]byte{r.request.Text}, Functions: r.route.Failover.Functions}
	}
	left := r.route.Failover.MaxReconnect
	if limit := r.route.Spec.WaitLimit; limit > 0 {
		left = min(left, max(limit-waited, 0))
	}
	return r.loop.Now().Add(left)
}

// recall is queue for a block that is repeated. The client's own BEGIN decides whether the block is READ ONLY, so no function is
// trusted for being on a list.
func (r *failover) recall() time.Time {
	r.step, r.proof = queued, &replay.Proof{Texts: r.history.Reads, Block: true}
	return r.queue(false, 0)
}

// start has the replacement, with the client's settings.
func (r *failover) start(b *backend.Backend) move {
	if r.begin != nil {
		return r.ask(repeating, r.begin)
	}
	if r.proof == nil {
		r.step = resent
		return move{}
	}
	b.Journal.Guarded = true
	return r.ask(proving, r.proof.Start())
}

func (r *failover) ask(step failoverStep, messages []byte) move {
	r.step = step
	return move{do: askServer, messages: messages}
}

// answered goes on behind a request of our own.
func (r *failover) answered(b *backend.Backend, answers []byte) move {
	switch status := b.Tracker.Status(); {
	case r.step == proving:
		return r.prove(b, answers)
	case r.begin != nil && status == wire.TxOpen:
		return move{do: sendRequest}
	case r.begin != nil:
		return move{do: giveUp, reason: replay.NoServer, more: "the primary refused its BEGIN"}
	case r.step == repeating:
		return r.repeat(b)
	case r.step == guarding && status == wire.TxOpen:
		return move{do: runGuarded}
	case r.step == guarding:
		return move{do: giveUp, reason: replay.NoServer, more: "the server refused " + replay.Guard}
	case status != wire.TxIdle: // a late cancel has hit our ROLLBACK
		return move{do: letGo}
	}
	b.Journal.Guarded = false
	return move{do: carryOn}
}

func (r *failover) prove(b *backend.Backend, answers []byte) move {
	if bytes.Equal(answers, tooLong) {
		return move{do: giveUp, reason: replay.NotProved, more: "the analysis is too long"}
	}
	switch next, against := r.proof.Step(answers); {
	case against != "":
		return move{do: giveUp, reason: replay.NotProved, more: against}
	case next != nil:
		return r.ask(proving, next)
	case r.history != nil:
		b.Journal.Guarded = false
		r.parametersInDoubt = false
		return r.repeat(b)
	}
	if !r.proof.Trusted {
		r.outcome = replay.NoEffect
	}
	return r.ask(guarding, wire.AppendQuery(nil, replay.Guard))
}

// take takes the read out of the client's stash, and returns the rest.
func (r *failover) take(stash []byte) []byte {
	r.read = bytes.Clone(stash[:r.request.Len])
	r.step, r.unsent = guarded, r.read
	return stash[r.request.Len:]
}

// close ends our block around a read that is answered.
func (r *failover) close() move { return r.ask(closing, wire.AppendQuery(nil, "ROLLBACK")) }

// repeat has the next answered request of a block sent, and behind the last one the request that the client waits for.
func (r *failover) repeat(b *backend.Backend) move {
	r.step = repeating
	switch h := r.history; {
	case r.repeated > 0 && b.Tracker.Status() != wire.TxOpen, r.repeated == len(h.Requests) && !bytes.Equal(b.Journal.Digest(), h.Digest):
		return move{do: giveUp, reason: replay.Differs}
	case r.repeated < len(h.Requests):
		r.unsent = h.Requests[r.repeated]
		r.repeated++
		return move{do: askServer}
	}
	b.Journal.DropHistory() // at most once
	r.record("", "", nil)
	return move{do: sendRequest}
}

// pass returns what the client gets for a part of the answer to its replayed request.
func (r *failover) pass(p []byte) (out []byte) {
	if r.step == resent {
		if len(p) > 0 {
			r.record("", "", nil)
		}
		return p
	}
	for len(p) > 0 {
		m, n, err := r.scanner.Next(p)
		if err != nil {
			break // the backend has read it before and would have failed
		}
		piece := p[:n]
		if m.Type == wire.MsgErrorResponse && m.First && m.Last {
			if e, _ := wire.ErrorFields(m.Body); string(e.Code) == pgerr.ReadOnlyTransaction {
				r.outcome = replay.Unknown // the first run had no guard
				piece = wire.AppendError(nil, r.failed(replay.MayWrite, "it tried to write"))
			}
		}
		if out, p = append(out, piece...), p[n:]; m.Type == wire.MsgReadyForQuery && m.Last {
			out[len(out)-1] = wire.TxIdle
			r.record("", "", nil)
		}
	}
	return out
}

// lostAgain deals with the loss of the replacement, which has answered something of our request or not.
func (r *failover) lostAgain(b *backend.Backend, answered bool, deadline time.Time) move {
	// The proof waits for the read's locks, so whoever ends it means the read. A connection that was dead before has answered nothing.
	terminated := b.LastCode() == pgerr.AdminShutdown && r.step == proving && answered
	switch {
	case (r.step == proving || r.step == guarding) && !terminated && r.loop.Now().Before(deadline):
		r.step = queued
		return move{do: tryAnother}
	case r.step == closing:
		return move{do: letGo}
	case r.step == guarded && b.Journal.Forwarded:
		return move{do: endSession, reason: replay.PartialAnswer}
	}
	return move{do: giveUp, reason: replay.LostAgain}
}

// refusedReplay ends a replay that got no backend. e itself would say that nothing was sent.
func refusedReplay(e *pgerr.Error) move {
	if e.Code == pgerr.QueryCanceled {
		return move{do: giveUp, reason: replay.Cancelled}
	}
	return move{do: giveUp, reason: replay.NoServer, more: e.Message}
}

// ended returns the last error of a session that ends with e, which may be nil, in the middle of a failover.
func (r *failover) ended(e *pgerr.Error) *pgerr.Error {
	if told := r.failed(replay.Ending, ""); e != nil && r.outcome == replay.Unknown {
		return told.Fatal()
	}
	return e
}

// failed records a loss that the client is told of, and returns the error. more is a detail of the reason.
func (r *failover) failed(reason replay.Reason, more string) *pgerr.Error {
	why := r.why
	if more != "" {
		why += " It was not replayed: " + more + "."
	}
	e := r.outcome.Tell(why)
	switch {
	case r.conflict:
		e = pgerr.ConflictWithRecovery()
	case reason == replay.Differs:
		e = pgerr.ReplayDiffers(why)
	case reason == replay.Cancelled && r.outcome == replay.NoEffect: // else 57014 would deny a write that may have happened
		e = pgerr.Canceled()
	}
	r.record(reason, more, e)
	return e
}

// record makes one log line, one count and one row of SHOW FAILOVERS for a loss. e is nil if the client noticed nothing.
func (r *failover) record(reason replay.Reason, more string, e *pgerr.Error) {
	if r.recorded {
		return
	}
	r.recorded = true
	row := Failover{At: r.loop.Now(), Client: r.id, User: r.user, Database: r.database, Kind: r.request.Kind.String(), Reason: string(reason), Detail: more}
	message := "failover survived"
	if e != nil {
		row.Code, message = e.Code, "failover failed"
	} else if r.outcome == replay.RolledBack {
		row.Kind = "transaction"
	}
	r.deps.Failovers.AddFailover(row)
	r.route.Spec.Shard.Stories.Loss(row.At, row.Code)
	r.about(r.deps.Log.Info()).Str("kind", row.Kind).
		Str("reason", row.Reason).Str("detail", more).Str("code", row.Code).Msg(message)
}
