package frontend

import (
	"bytes"
	"time"

	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
	"fencepost/internal/wire"
)

// failover is a session's way from the loss of a backend back to ordinary work. Package replay has the diagram.
type failover struct {
	f        *Frontend
	step     failoverStep
	why      string
	request  replay.Request // the one that was unanswered
	outcome  replay.Outcome // what the client hears if the replay fails now
	recorded bool

	proof    *replay.Proof   // nil if none is needed
	history  *replay.History // of a block that may be repeated
	repeated int             // how many of its requests were sent again
	block    replay.Block    // in step aborted

	answers []byte       // to requests of our own
	read    []byte       // the request, in step guarded
	unsent  []byte       // the part of a replayed request that waits for a statement's description
	scanner wire.Scanner // of the answer, in step guarded
}

type failoverStep uint8

// The steps, with the frontend's phases.
const (
	queued    failoverStep = iota // waiting, applyingParams
	resent                        // active, until the first byte of the answer
	proving                       // replaying
	guarding                      // replaying: BEGIN READ ONLY is under way
	guarded                       // active
	closing                       // replaying
	repeating                     // replaying
	aborted                       // doomed, skipping
)

// maxTrees bounds the answers to one step of a proof.
const maxTrees = 4 << 20

// in reports whether there is a failover, and at this step.
func (r *failover) in(step failoverStep) bool { return r != nil && r.step == step }

// pending reports whether the client's request lies in its stash and waits for the replay.
func (r *failover) pending() bool {
	return r.in(queued) || r.in(proving) || r.in(guarding) || r.in(repeating)
}

// deadline is that of the checkout for a request that has waited before. limit sees to query_timeout.
func (r *failover) deadline(waited time.Duration) time.Time {
	left := r.f.route.Failover.MaxReconnect
	if limit := r.f.route.Spec.WaitLimit; limit > 0 {
		left = min(left, max(limit-waited, 0))
	}
	return r.f.loop.Now().Add(left)
}

// wait asks for a replacement, at the turn of the checkout that got the lost backend.
func (r *failover) wait(prove bool) {
	f := r.f
	if prove {
		r.proof = &replay.Proof{Texts: [][]byte{r.request.Text}, Functions: f.route.Failover.Functions}
	}
	var waited time.Duration
	if !f.own.session {
		waited = f.timeOf(f.txBegan).Sub(f.checkout.Enqueued)
	}
	f.checkout.Enqueued, f.checkout.Deadline, f.cancelled = f.loop.Now(), r.deadline(waited), false
	f.waitAgain()
}

// recall asks for a backend on which to repeat a block, whose client goes on with p. The client's own BEGIN decides whether the block
// is READ ONLY, so no function is trusted for being on a list.
func (r *failover) recall(p []byte) {
	r.step, r.proof = queued, &replay.Proof{Texts: r.history.Reads, Block: true}
	r.f.conn.Stash(p)
	r.f.conn.Pause()
	r.f.checkOut(r.deadline(0))
}

// start has the replacement, with the client's settings. It reports false if the request may simply be sent.
func (r *failover) start() bool {
	if r.proof == nil {
		r.step = resent
		return false
	}
	r.f.backend.Journal.Guarded = true
	r.ask(proving, r.proof.Start())
	return true
}

// ask sends messages of our own.
func (r *failover) ask(step failoverStep, messages []byte) {
	f := r.f
	f.phase, r.step, r.answers = replaying, step, nil
	for p := messages; len(p) > 0; p = p[wire.HeaderSize+messageSize(p):] {
		f.backend.Tracker.Sent(p[0])
	}
	if f.names != nil {
		f.names.Granted() // they replace the unnamed statement
	}
	f.backend.Write(messages)
}

// heard takes what the server sends in phase replaying. The client gets none of it.
func (r *failover) heard(p []byte) {
	b := r.f.backend
	if r.step == repeating {
		b.Journal.Answered(p)
		r.feed()
	} else if r.answers = append(r.answers, p...); len(r.answers) > maxTrees && r.step == proving {
		r.abandon(replay.NotProved, "the analysis is too long")
	}
	if r.f.phase != replaying || !b.Tracker.AtRest() || !b.AtBoundary() {
		return
	}
	switch r.step {
	case proving:
		r.prove()
	case guarding:
		r.run()
	case repeating:
		r.repeat()
	case closing:
		r.closed()
	}
}

func (r *failover) prove() {
	switch next, against := r.proof.Step(r.answers); {
	case against != "":
		r.abandon(replay.NotProved, against)
	case next != nil:
		r.ask(proving, next)
	case r.history != nil:
		r.step, r.f.backend.Journal.Guarded = repeating, false
		r.repeat()
	default:
		if !r.proof.Trusted {
			r.outcome = replay.NoEffect
		}
		r.ask(guarding, wire.AppendQuery(nil, replay.Guard))
	}
}

// run sends the read alone: whatever the client has sent behind it stays out of our block.
func (r *failover) run() {
	f := r.f
	if f.backend.Tracker.Status() != wire.TxOpen {
		r.abandon(replay.NoServer, "the server refused "+replay.Guard)
		return
	}
	stash := f.conn.Stashed()
	r.unsent = bytes.Clone(stash[:r.request.Len])
	r.read = r.unsent
	f.conn.Stash(stash[r.request.Len:])
	f.phase, r.step = active, guarded
	r.feed()
}

// feed relays as much of a replayed request as the server can take.
func (r *failover) feed() {
	f := r.f
	if len(r.unsent) > 0 && (!f.stalled || clearUp(f.backend, f.names)) {
		f.stalled = false
		r.unsent = f.relay(r.unsent)
	}
}

// pass returns what the client gets for a part of the answer to its replayed request.
func (r *failover) pass(p []byte) (out []byte) {
	if r.step == resent {
		if len(p) > 0 {
			r.record("", "", nil)
			r.f.failover = nil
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

// closed goes on behind the ROLLBACK of our block.
func (r *failover) closed() {
	f := r.f
	if f.backend.Tracker.Status() != wire.TxIdle { // a late cancel has hit it
		r.lostAgain()
		return
	}
	f.backend.Journal.Guarded, f.failover, f.phase = false, nil, active
	if f.done(); f.phase != ended {
		f.conn.Resume()
	}
}

// repeat sends the next answered request of a block, and behind the last one the request that the client waits for.
func (r *failover) repeat() {
	f, h := r.f, r.history
	switch j := &f.backend.Journal; {
	case r.repeated > 0 && f.backend.Tracker.Status() != wire.TxOpen, r.repeated == len(h.Requests) && !bytes.Equal(j.Digest(), h.Digest):
		r.abandon(replay.Differs, "")
	case r.repeated < len(h.Requests):
		r.unsent = h.Requests[r.repeated]
		r.repeated++
		r.feed()
	default:
		j.DropHistory() // at most once
		r.record("", "", nil)
		f.failover, f.unanswered = nil, 0
		f.activate()
	}
}

// lostAgain deals with the loss of the replacement.
func (r *failover) lostAgain() {
	f := r.f
	// The proof waits for the read's locks, so whoever ends it means the read. A connection that was dead before has answered nothing.
	terminated := f.backend.LastCode() == pgerr.AdminShutdown && r.step == proving && len(r.answers) > 0
	if (r.step == proving || r.step == guarding) && !terminated && f.loop.Now().Before(f.checkout.Deadline) {
		r.step, f.cancelled = queued, false // nothing of the client's has run there
		f.waitAgain()
		return
	}
	forwarded := f.backend.Journal.Forwarded
	discard(f, pool.Broken)
	switch {
	case r.step == closing: // the client has its answer
		f.own.changes = nil
		rest(f)
	case r.step == guarded && forwarded:
		f.fail(r.failed(replay.PartialAnswer, ""))
	default:
		rewind(f, r.read)
		r.abandon(replay.LostAgain, "")
	}
}

// abandon ends a replay whose request is in the stash, and tells the client.
func (r *failover) abandon(reason replay.Reason, more string) {
	f := r.f
	if b := f.backend; b != nil && r.step == repeating {
		b.Statements.Drop() // late answers must not change the client's names
		discard(f, pool.Broken)
	} else if b != nil {
		discard(f, pool.Dirty)
	}
	if r.step == repeating {
		rewind(f, nil)
		clientStatements{f}.Forget(nil) // it may be one from the middle of the block
	}
	if e := r.failed(reason, more); r.history != nil {
		r.history = nil
		r.failBlock(e)
	} else {
		f.failover = nil
		f.refuse(e)
	}
}

// refused ends a replay that got no backend. e itself would say that nothing was sent.
func (r *failover) refused(e *pgerr.Error) {
	if e.Code == pgerr.QueryCanceled {
		r.abandon(replay.Cancelled, "")
	} else {
		r.abandon(replay.NoServer, e.Message)
	}
}

// ended returns the last error of a session that ends with e, which may be nil, in the middle of a failover.
func (r *failover) ended(e *pgerr.Error) *pgerr.Error {
	if told := r.failed(replay.Ending, ""); e != nil && r.outcome == replay.Unknown {
		return told.Fatal()
	}
	return e
}
