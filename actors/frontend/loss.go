package frontend

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/replay"
	"fencepost/internal/wire"
)

// ServerLost implements backend.Holder.
func (f *Frontend) ServerLost(e *pgerr.Error) {
	switch b := f.backend; {
	case f.terminated && b.Tracker.Pinned():
		f.giveBack(pool.Broken)
		f.vanish(nil)
	case b.Journal.Garbled && (f.phase == phase.Active && !b.Farewell() || f.asked.on(replaying)):
		f.giveBack(pool.Broken)
		f.fail(e)
	case b.Silent:
		f.cut("The standby does not answer: " + e.Detail + ".")
	case backend.PromotedInVain(b):
		f.cut("Its server, " + b.Host() + ", was promoted and is not the elected primary.")
	case b.LastCode() != "":
		f.cut("The server ended the connection with SQLSTATE " + b.LastCode() + ".")
	default:
		f.cut("The server connection ended.")
	}
	f.endTurn()
}

// superseded ends the lease of a server that is not the primary any more: nothing that it does from now on may reach the
// client, and nothing of the client's may reach it. What the client is told is no more certain than what is known.
func (f *Frontend) superseded(m *lane.Superseded) {
	switch {
	case f.backend == nil || f.backend != m.Backend: // it was given back before it was told
	case m.Obsolete:
		f.drain(pgerr.DatabaseChanged(), false)
	case m.Closing:
		f.drain(pgerr.ServerClosing(m.Why), false)
	case m.Promoted:
		f.drain(pgerr.StandbyPromoted(m.Why), false)
	case m.AtBoundary:
		f.drain(pgerr.Superseded(m.Why), false)
	default:
		f.cut("Its server is no longer the primary: " + m.Why + ".")
	}
}

// cut ends the holding of a backend that is lost or superseded. why is a sentence for the client.
func (f *Frontend) cut(why string) {
	switch b := f.backend; {
	case f.asked.on(before):
		f.waitAgain()
	case f.asked.on(aside), f.asked.on(behind) && b.Diverted && !b.Detour.Block: // a read has left nothing that its client relies on
		f.giveBack(pool.Broken)
		f.own.changes = nil
		f.rest()
	case f.phase == phase.Active && !f.terminated && retractable(b, &f.scanner):
		f.fallBack(cmp.Or(b.Detour.Refusal, reads.Lost), pool.Broken)
	case f.asked.on(handover):
		f.giveBack(pool.Broken)
		f.fail(pgerr.NotificationsMissed(errors.New(why)))
	case f.asked.on(behind):
		r := failover{client: &f.client, why: why, request: replay.Request{Kind: replay.Idle}, outcome: replay.NoWork}
		if b.Tracker.Status() != wire.TxIdle {
			r.outcome = replay.RolledBack
		}
		f.giveBack(pool.Broken)
		f.fail(r.failed(replay.SessionState, ""))
	case f.phase == phase.Active && b.Farewell(): // the client has a FATAL error about its own session
		f.giveBack(pool.Broken)
		f.close(nil, "server ended the connection: "+b.LastCode(), false)
	case backend.Unbegun(b) && b.LastCode() != "":
		b.Statements.Drop()
		f.skipped(pool.Broken)
	case f.failover != nil && !f.failover.in(resent):
		b.Statements.Drop()
		f.replay(f.failover.lostAgain(b, f.asked != nil && len(f.asked.answers) > 0, f.checkout.Deadline))
	default:
		b.Statements.Drop() // the client's names are as before its unanswered messages
		f.lose(why)
	}
}

// waitAgain goes back to waiting, at the turn that the checkout had: of the client's nothing was sent.
func (f *Frontend) waitAgain() {
	b := f.backend
	f.backend = nil
	f.sessions.usage.end(&f.client, b)
	b.Release()
	f.enter(phase.Waiting)
	f.root.Send(f.lane, &lane.Spoiled{Backend: b, Checkout: &f.checkout.Checkout})
}

// lose carries out what package replay decides for a client at work.
func (f *Frontend) lose(why string) {
	b := f.backend
	loss, request := f.assess() // before the backend goes back: from then on it is the lane's
	if loss.Unsent {
		f.unanswered = 0
	}
	d := replay.Decide(loss)
	var history *replay.History
	if d.Action == replay.FailBlock {
		history = f.repeatableHistory(loss, request)
	}
	if b.Journal.Reported && history == nil {
		// No proof will show that the new value came from a reload, so it counts as state of the lost session.
		loss.Stateful = true
		d = replay.Decide(loss)
	}
	r := &failover{client: &f.client, why: why, request: request, outcome: d.Outcome, conflict: b.Diverted && b.LastCode() == pgerr.SerializationFailure}
	if f.failover = nil; d.Action != replay.End {
		sent, _ := b.Journal.Request()
		f.rewind(sent)
	}
	switch d.Action {
	case replay.End:
		f.giveBack(pool.Broken)
		e := r.failed(d.Reason, "").Fatal()
		if loss.Kind != replay.Idle || d.Outcome != replay.RolledBack || loss.Forwarded || f.ending != nil {
			f.fail(e)
			return
		}
		f.enter(phase.Doomed) // an error that comes unasked would be read as the answer to the next message
		f.ending = e
	case replay.Move:
		f.giveBack(pool.Broken)
		r.record("", "", nil)
		f.rest()
	case replay.FailStatement:
		f.giveBack(pool.Broken)
		f.refuse(r.failed(d.Reason, ""))
	case replay.FailBlock:
		r.block.Failed = loss.Status == wire.TxFailed
		r.history = history
		r.parametersInDoubt = b.Journal.Reported
		r.knownReports = b.Reports
		if b.Preceded() > 0 { // the reports of a request with a prelude are held back until its end
			r.knownReports = f.own.Reports
		}
		f.giveBack(pool.Broken)
		if f.failover = r; r.history == nil {
			f.failBlock(r.failed(d.Reason, ""))
		} else {
			f.failBlock(r.outcome.Tell(why))
		}
	default:
		var waited time.Duration
		if !f.own.session {
			waited = f.timeOf(f.txBegan).Sub(f.checkout.Enqueued)
		}
		f.failover, f.checkout.Enqueued, f.checkout.Deadline = r, f.loop.Now(), r.queue(d.Action == replay.Prove, waited)
		f.waitAgain()
	}
}

// repeatableHistory returns what must be repeated of the lost transaction, or nil if the transaction cannot be repeated.
func (f *Frontend) repeatableHistory(loss replay.Loss, request replay.Request) *replay.History {
	b := f.backend
	switch {
	case backend.Unbegun(b): // sent by itself, the BEGIN might have met the loss, and been sent again
		return b.Journal.Beginning(request)
	case loss.Status == wire.TxOpen && f.route.Failover.Transactions:
		return b.Journal.History(request, clientStatements{&f.client, &f.own}.Text)
	}
	return nil
}

// assess gathers the facts of a loss.
func (f *Frontend) assess() (replay.Loss, replay.Request) {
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
		request = replay.Read(slices.Concat(sent, f.conn.Stashed()), len(sent), clientStatements{&f.client, &f.own}.Text)
	}
	return replay.Loss{
		Kind: request.Kind, Status: status, Forwarded: j.Forwarded || f.midAnswer, TooLong: !kept,
		Uncommitted: f.unanswered&mayCommit == 0 && !b.Tracker.Pinned(), // a pinned tracker cannot say what is answered
		Stateful:    f.mode == Session || f.own.Pins != 0 || j.Changed || f.own.way.busy(),
		Ending:      f.ending != nil || f.terminated || f.mode == Statement && request.Kind == replay.Opens,
		Disabled:    !f.route.Failover.Enabled, Cancelled: j.Cancelled, Again: f.failover != nil,
		Unsent: b.Withheld && f.failover == nil,
	}, request
}

// rewind puts unanswered bytes back in front of the client's stash, and forgets what the relay noted about them.
func (f *Frontend) rewind(sent []byte) {
	f.conn.Stash(slices.Concat(sent, f.conn.Stashed()))
	f.scanner.Reset()
	f.own.changes, f.stalled, f.unanswered = nil, false, 0
	if f.listening != nil {
		f.listening.said = nil
	}
}

// replay carries out the next move of a failover.
func (f *Frontend) replay(m move) {
	r := f.failover
	switch m.do {
	case askServer:
		f.ask(&question{errand: replaying, messages: m.messages, limit: maxTrees, then: func(f *Frontend, answers []byte) {
			if r.in(repeating) && r.begin == nil {
				f.reportParameters(answers)
			}
			f.replay(r.answered(f.backend, answers))
		}})
		f.feed()
	case runGuarded: // alone: whatever the client has sent behind it stays out of our block
		f.conn.Stash(r.take(f.conn.Stashed()))
		f.enter(phase.Active)
		f.feed()
	case sendRequest:
		f.failover, f.unanswered = nil, 0
		f.activate()
	case carryOn:
		f.failover = nil
		f.resume()
	case tryAnother:
		f.waitAgain()
	case letGo:
		f.giveBack(pool.Broken)
		f.own.changes = nil
		f.rest()
	case endSession:
		f.giveBack(pool.Broken)
		f.fail(r.failed(m.reason, ""))
	case giveUp:
		f.abandon(m)
	}
}

// reportParameters keeps the client informed of its parameters while its transaction is repeated. answers are those to one repeated
// request, which the client does not get.
func (f *Frontend) reportParameters(answers []byte) {
	r, b := f.failover, f.backend
	var reports []byte
	for m := range wire.Messages(answers) {
		if m.Type == wire.MsgParameterStatus {
			reports = append(reports, m.Whole...)
		}
	}
	// A server reports only its own changes, and not where it differs from the lost one. A value that is sent twice does no harm.
	known := backend.Told{Params: f.own.Params, Reports: r.knownReports}
	reports = append(reports, f.deps.Names.Tell(known, b.Told)...)
	if len(reports) > 0 {
		f.conn.Write(reports)
	}
	f.own.Params = b.Params
	r.knownReports = b.Reports
}

// feed relays as much of a replayed request as the server can take.
func (f *Frontend) feed() {
	if r := f.failover; len(r.unsent) > 0 && !(f.stalled && f.own.holdsBack(f.backend)) {
		f.stalled = false
		r.unsent = f.relay(r.unsent)
	}
}

// abandon ends a replay, and tells the client.
func (f *Frontend) abandon(m move) {
	r := f.failover
	switch b := f.backend; {
	case b == nil:
	case m.reason == replay.LostAgain || r.step == repeating:
		b.Statements.Drop() // late answers must not change the client's names
		f.giveBack(pool.Broken)
		f.rewind(r.read)
	default:
		f.checkin.Cancel = true
		f.giveBack(pool.Dirty)
	}
	if r.step == repeating {
		clientStatements{&f.client, &f.own}.Forget(nil) // it may be one from the middle of the block
	}
	if r.parametersInDoubt {
		f.fail(r.failed(replay.SessionState, m.more).Fatal())
		return
	}
	if e := r.failed(m.reason, m.more); r.history != nil {
		r.history = nil
		f.failBlock(e)
	} else {
		f.failover = nil
		f.refuse(e)
	}
}

// failBlock begins to answer for the client's lost block; e is the first refusal.
func (f *Frontend) failBlock(e *pgerr.Error) {
	f.failover.step, f.failover.block.Lost = aborted, e
	if f.enter(phase.Doomed); f.ending != nil {
		f.fail(e)
	}
}

// inLostBlock takes the next message of a client whose block is lost. It returns the bytes to go on with, and has stashed any others.
func (f *Frontend) inLostBlock(p []byte) []byte {
	r, statements := f.failover, clientStatements{&f.client, &f.own}
	if r.block.Over && p[0] != wire.MsgSync { // the batch goes on behind its ROLLBACK
		f.rest()
		return p
	}
	if r.history != nil {
		if replay.Read(p, len(p), statements.Text).Kind != replay.Rollback {
			f.checkOut(r.recall())
			return p
		}
		if r.parametersInDoubt {
			f.fail(r.failed(replay.SessionState, "").Fatal())
			return nil
		}
		r.history = nil
		r.record("", "", nil)
	}
	out, n, e := r.block.Answer(p, statements)
	if e != nil || n == 0 {
		if f.conn.Stash(p); e != nil {
			f.refuse(e)
		}
		return nil
	}
	if f.conn.Write(out); r.block.Over && p[0] != wire.MsgExecute {
		f.rest()
	}
	return p[n:]
}
