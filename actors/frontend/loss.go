package frontend

import (
	"slices"

	"fencepost/actors/backend/prepared"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
	"fencepost/internal/wire"
)

// lose deals with a backend that is gone or superseded, in phase active or replaying. why is a sentence for the client.
func lose(f *Frontend, why string) {
	b := f.backend
	b.Statements.Drop() // the client's names are as before its unanswered messages
	if r := f.failover; r != nil && r.step != resent {
		r.lostAgain()
		return
	}
	// All is asked before the backend goes back: from then on it is the lane's.
	loss, request := assess(f)
	d := replay.Decide(loss)
	r := &failover{f: f, why: why, request: request, outcome: d.Outcome}
	f.failover = nil
	if d.Action == replay.End {
		discard(f, pool.Broken)
		e := r.failed(d.Reason, "").Fatal()
		if loss.Kind == replay.Idle && d.Outcome == replay.RolledBack && !loss.Forwarded {
			f.doom(e) // an error that comes unasked would be read as the answer to the next message
		} else {
			f.fail(e)
		}
		return
	}
	sent, _ := b.Journal.Request()
	rewind(f, sent)
	switch d.Action {
	case replay.Move:
		discard(f, pool.Broken)
		r.record("", "", nil)
		rest(f)
	case replay.FailStatement:
		discard(f, pool.Broken)
		f.refuse(r.failed(d.Reason, ""))
	case replay.FailBlock:
		r.block.Failed = loss.Status == wire.TxFailed
		if loss.Status == wire.TxOpen && f.route.Failover.Transactions {
			r.history = b.Journal.History(request, clientStatements{f}.Text)
		}
		discard(f, pool.Broken)
		if f.failover = r; r.history == nil {
			r.failBlock(r.failed(d.Reason, ""))
			return
		}
		r.failBlock(r.outcome.Tell(why))
	default:
		f.failover = r
		r.wait(d.Action == replay.Prove)
	}
}

// assess gathers the facts of a loss.
func assess(f *Frontend) (replay.Loss, replay.Request) {
	b := f.backend
	j, status := &b.Journal, b.Tracker.Status()
	quiet := b.Tracker.AtRest() && f.scanner.AtBoundary()
	if quiet {
		j.Begin(&f.route.Failover, status != wire.TxIdle, f.own.changes != nil)
	}
	sent, kept := j.Request()
	var request replay.Request
	switch {
	case quiet:
		request.Kind = replay.Idle
	case kept && !j.Forwarded:
		request = replay.Read(slices.Concat(sent, f.conn.Stashed()), len(sent), clientStatements{f}.Text)
	}
	return replay.Loss{
		Kind: request.Kind, Status: status, Forwarded: j.Forwarded || f.midAnswer, TooLong: !kept,
		Uncommitted: f.unanswered&mayCommit == 0 && !b.Tracker.Pinned(), // a pinned tracker cannot say what is answered
		Stateful:    f.mode == Session || f.own.Pins != 0 || j.Changed || f.own.way.busy(),
		Ending:      f.ending != nil || f.terminated || f.mode == Statement && request.Kind == replay.Opens,
		Disabled:    !f.route.Failover.Enabled, Cancelled: j.Cancelled, Again: f.failover != nil,
	}, request
}

// rewind puts unanswered bytes back in front of the client's stash, and forgets what the relay noted about them.
func rewind(f *Frontend, sent []byte) {
	f.conn.Stash(slices.Concat(sent, f.conn.Stashed()))
	f.conn.Pause()
	f.scanner.Reset()
	f.own.changes, f.stalled, f.unanswered = nil, false, 0
	if f.listening != nil {
		f.listening.said = nil
	}
}

// discard gives the backend back, with a message of its own: Cancel must not stay in the frontend's.
func discard(f *Frontend, c pool.Condition) {
	b := f.backend
	f.backend = nil
	b.Release()
	f.root.Send(f.lane, &lane.Checkin{Backend: b, Condition: c, Cancel: c == pool.Dirty})
}

// rest goes on with a client that has no backend and no transaction any more.
func rest(f *Frontend) {
	f.phase, f.failover, f.requested = idle, nil, f.now()
	f.conn.Resume()
	if f.listening != nil {
		f.listening.deliver()
	}
	if f.ending != nil {
		f.boundary()
	}
}

// failBlock begins to answer for the client's lost block; e is the first refusal.
func (r *failover) failBlock(e *pgerr.Error) {
	r.step, r.block.Lost = aborted, e
	if r.f.phase = doomed; r.f.ending != nil {
		r.f.fail(e)
		return
	}
	r.f.conn.Resume()
}

// answer takes the client's next message in phase doomed, and returns the bytes that request may go on with.
func (r *failover) answer(p []byte) []byte {
	f := r.f
	if f.conn.Queued() > 0 { // OnDrained goes on with a client that reads slowly
		f.conn.Stash(p)
		f.conn.Pause()
		return nil
	}
	if r.block.Over && p[0] != wire.MsgSync { // the batch goes on behind its ROLLBACK
		f.conn.Stash(p)
		f.conn.Pause()
		rest(f)
		return nil
	}
	if r.history != nil {
		if replay.Read(p, len(p), clientStatements{f}.Text).Kind != replay.Rollback {
			r.recall(p)
			return nil
		}
		r.history = nil
		r.record("", "", nil)
	}
	out, n, e := r.block.Answer(p, clientStatements{f})
	if e != nil || n == 0 {
		if f.conn.Stash(p); e != nil {
			f.conn.Pause()
			f.refuse(e)
		}
		return nil
	}
	f.conn.Write(out)
	if r.block.Over && p[0] != wire.MsgExecute {
		f.conn.Stash(p[n:])
		f.conn.Pause()
		rest(f)
		return nil
	}
	return p[n:]
}

// clientStatements implements replay.Statements.
type clientStatements struct{ f *Frontend }

func (s clientStatements) Text(name []byte) []byte {
	if s.f.names == nil {
		return nil
	}
	return s.f.names.Known(name)
}

func (s clientStatements) Define(name, text []byte) *pgerr.Error {
	f := s.f
	if f.names == nil {
		f.names = prepared.NewNames(&f.sessions.statements)
	}
	return f.names.Define(name, text, f.own.searchPath(f.deps.Names, f.params))
}

func (s clientStatements) Forget(name []byte) {
	if s.f.names != nil {
		s.f.names.Forget(name)
	}
}

// failed records a loss that the client is told of, and returns the error. more is a detail of the reason.
func (r *failover) failed(reason replay.Reason, more string) *pgerr.Error {
	why := r.why
	if more != "" {
		why += " It was not replayed: " + more + "."
	}
	e := r.outcome.Tell(why)
	switch {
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
	f := r.f
	row := Failover{At: f.loop.Now(), Client: f.id, User: f.user, Database: f.database, Kind: r.request.Kind.String(), Reason: string(reason), Detail: more}
	message := "failover survived"
	if e != nil {
		row.Code, message = e.Code, "failover failed"
	} else if r.outcome == replay.RolledBack {
		row.Kind = "transaction"
	}
	f.deps.Failovers.AddFailover(row)
	f.route.Spec.Shard.Stories.Loss(row.At, row.Code)
	f.deps.Log.Info().Uint64("client", f.id).Str("user", f.user).Str("database", f.database).Str("kind", row.Kind).
		Str("reason", row.Reason).Str("detail", more).Str("code", row.Code).Msg(message)
}
