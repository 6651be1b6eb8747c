package frontend

import (
	"fencepost/actors/backend/prepared"
	"fencepost/actors/frontend/phase"
	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// relay forwards the client's bytes to its server connection, and notes each message on the way. It returns the bytes that must wait,
// for the caller to stash.
func (f *Frontend) relay(p []byte) (unsent []byte) {
	l := f.lease
	tracker := l.backend.Conversation()
	if tracker.AtRest() && f.scanner.AtBoundary() {
		if l.standby.isActive && !f.admitToStandby(p) {
			return p
		}
		if l.standby.precedesRead && l.standby.progress != nothingSent { // the client has kept its connection after all
			l.standby.precedesRead = false
		}
		// A new request begins. The journal keeps a copy, so that it can be repeated if the connection is lost.
		l.journal.Begin(&f.route.Failover, l.inTransaction(), f.session.changes != nil)
		l.countRequest()
	}
	if l.takesReceipts() && f.scanner.AtBoundary() {
		f.followRequest()
	}
	if !tracker.Running() && f.loss == nil { // a replay keeps the time of the first attempt
		f.requested = f.now()
		l.timeout.flushSent = false
		if tracker.Idle() {
			f.txBegan = f.requested
		}
	}
	if !l.inTransaction() { // outside a transaction block, every request ends in a commit
		l.commits.AssumeCommit()
	}

	pass := relayPass{lease: l, scanner: &f.scanner, listening: f.listening, chunk: p, textPosition: -1}
	pass.isCounted = f.phase == phase.Active    // otherwise it repeats requests whose answers the client already has
	if c := f.checkout; c != nil && c.hasText { // the first message was read already, to choose a server
		c.hasText = false
		pass.text = c.text
		pass.textPosition = 0
	}
	e := pass.run()
	pass.send()

	switch {
	case e != nil:
		f.fail(e)
		return nil
	case pass.replacement != nil:
		return f.relay(pass.replacement)
	case pass.saidTerminate:
		f.terminate()
		return nil
	case tracker.Outstanding() == 0 && f.phase == phase.Active: // a late CopyData may have been all that kept the lease
		f.proceed()
	}
	return p[pass.position:]
}

// relayPass is one pass over a chunk of the client's bytes, which may begin and end anywhere in a message.
//
// Most chunks go to the server as they are, without a copy. If a message must be changed or something must be put in front of it, the
// pass builds what the server gets in out: see beginEdit.
type relayPass struct {
	*lease
	scanner   *wire.Scanner
	listening *listening // may be nil
	isCounted bool       // the messages count for SHOW QUERIES

	chunk []byte
	// position is where the message, or the piece of one, begins that is being dealt with. All before it will be sent.
	position int
	// out takes the place of chunk[:editedUpTo].
	out        []byte
	editedUpTo int

	// text is that of the last Query or Parse, which began at textPosition. It says nothing about a message of another type.
	// reach is what the next statement to run can do through the database's code. query.go and statements.go set it.
	text         request.Text
	textPosition int
	reach        catalog.Reach
	// isTracked is set if the present message, or what replaces it, has been noted in the backend's tracker already.
	isTracked bool

	// The pass stops at the present message if that must wait, if it is Terminate, or if replacement takes the place of it and of
	// all that follows it. A replacement comes from reset.go, which turns a RESET into a SET of the client's startup value,
	// or from readsoption.go.
	waits         bool
	saidTerminate bool
	replacement   []byte
}

// run goes through the chunk until it ends or the pass stops. An error ends the session.
func (r *relayPass) run() *pgerr.Error {
	if r.scanner.AtBoundary() && r.listening == nil {
		r.takeOrdinaryMessages() // the quick path, for messages that need no edit and leave nothing in the session
	}
	var fragment wire.Fragment
	for r.position < len(r.chunk) {
		if r.scanner.AtBoundary() {
			if e := r.beginMessage(); e != nil || r.hasStopped() {
				return e
			}
		} else if r.longParse != nil && r.awaitsAnalysis() {
			r.waitForAnswers() // Frontend.analysed ends that too
			return nil
		} else if r.valueSearch != nil {
			if e := r.continueValueSearch(); e != nil {
				return e
			}
		}
		n, err := r.scanner.Scan(r.chunk[r.position:], &fragment)
		if err != nil {
			return pgerr.As(err)
		}
		r.position += n
		if r.longParse != nil {
			r.continueLongParse(&fragment)
		}
		if !fragment.First && r.isInLongQuery {
			r.session.changes.AddToLongQuery(fragment.Body)
			r.isInLongQuery = !fragment.Last
		}
		if r.isCounted {
			r.countFragment(&fragment, r.position-n)
		}
		if fragment.Type == wire.MsgBind && fragment.Last {
			r.takeMessagesAfterBind()
		}
	}
	return nil
}

func (r *relayPass) hasStopped() bool { return r.waits || r.saidTerminate || r.replacement != nil }

// beginMessage checks, edits and notes the message at the present position.
func (r *relayPass) beginMessage() *pgerr.Error {
	m, hasHeader := request.First(r.chunk[r.position:])
	if !hasHeader { // it may turn out to be something that no server must get
		r.waits = true
		return nil
	}
	if m.HasText() {
		r.readText(m)
	}
	if e := r.route.forbids(m, r.text.Facts); e != nil {
		return e
	}
	if e := checkHeader(m, r.chunk[r.position:]); e != nil {
		return e
	}
	if r.takesReceipts() {
		r.waitForReceipts(m)
		if r.waits {
			return nil
		}
	}
	r.isTracked = false
	if e := r.editMessage(m); e != nil || r.hasStopped() {
		return e
	}
	if m.Type == wire.MsgTerminate { // that is the client's goodbye to Fencepost, not to the server
		r.saidTerminate = true
		return nil
	}
	return r.noteMessage(m)
}

// readText reads the Query or Parse at the present position, unless that has been done.
func (r *relayPass) readText(m request.Message) {
	if r.textPosition != r.position {
		r.text = r.sessions.reader.ReadText(m)
		r.textPosition = r.position
	}
}

// editMessage applies the rules that may change a message, refuse it or make it wait.
func (r *relayPass) editMessage(m request.Message) *pgerr.Error {
	if r.standby.isActive || r.standby.precedesRead {
		if isDealtWith, e := r.guardStandby(m); isDealtWith {
			return e
		}
	}
	awaitsLastRequest := r.awaitsHiddenReset() || r.listening.servesOneRequest() && r.owesWholeRequest()
	if awaitsLastRequest && (m.Type == wire.MsgQuery || m.NamesStatement()) {
		r.waitForAnswers()
		return nil
	}
	if r.text.Facts.Is(sqltext.NamesReads) && m.HasText() {
		r.replaceReadsOption(m)
		if r.hasStopped() {
			return nil
		}
	}
	if r.mayConcernReset(m) { // RESET must return to the client's startup values, not to those of the server connection
		r.redirectReset(m)
		if r.hasStopped() {
			return nil
		}
	}
	switch {
	case r.mode == Session: // nothing is edited; in the other modes the two edit functions announce these changes
		if m.HasText() {
			r.announceLoginChanges(r.text.Facts)
			r.session.builtinStatements.Note(m, r.text.Facts)
		}
	case m.Type == wire.MsgQuery:
		return r.editQuery(m)
	case m.NamesStatement():
		return r.editStatementMessage(m)
	}
	return nil
}

// noteMessage notes a message that goes to the server.
func (r *relayPass) noteMessage(m request.Message) *pgerr.Error {
	tracker := r.backend.Conversation()
	if r.listening != nil {
		r.listening.noteUnlisten(m, r.text.Facts, r.lease)
	}
	if r.backend.Unelected() {
		r.noteWrite(m)
	}
	switch m.Type {
	case wire.MsgQuery:
		if r.mode != Session && !r.isTracked && !tracker.Skipping() {
			r.noteQuery(m)
		}
	case wire.MsgFunctionCall:
		if e := r.noteFunctionCall(m); e != nil {
			return e
		}
	case wire.MsgParse:
		r.stats.Parses++
	case wire.MsgBind:
		r.stats.Binds++
	}
	if r.takesReceipts() {
		r.followMessage(m)
	}
	if r.longParse == nil { // a long Parse is noted at its end, when its text is known
		r.commits.Sent(m, r.text.Facts.Block)
	}
	if r.isTracked {
		return nil
	}
	if isAllowedNow := tracker.Sent(m.Type); !isAllowedNow {
		return unexpected(m.Type)
	}
	return nil
}

// beginEdit copies the chunk up to the present position to out. What is appended to out next goes in front of the present message.
func (r *relayPass) beginEdit() {
	if r.out == nil {
		r.out = r.sessions.scratch[:0]
	}
	r.out = append(r.out, r.chunk[r.editedUpTo:r.position]...)
	r.editedUpTo = r.position
}

// leaveOut keeps the first n bytes of the present message from the server. beginEdit must have been called.
func (r *relayPass) leaveOut(n int) { r.editedUpTo = r.position + n }

// waitForAnswers stops the pass until the server has answered more.
func (r *relayPass) waitForAnswers() {
	r.waits = true
	r.awaitsAnswers = true
}

// flushAndWait is waitForAnswers for answers that the server would keep back until the next Sync or Flush.
func (r *relayPass) flushAndWait() {
	r.waitForAnswers()
	if r.backend.Conversation().NeedsSync() {
		r.beginEdit()
		r.out = prepared.AppendFlush(r.out)
	}
}

// send writes what the pass has dealt with to the server.
func (r *relayPass) send() {
	passed := r.chunk[:r.position]
	r.journal.Sent(passed)
	if len(passed) > 0 {
		r.standby.noteSent(len(passed))
	}
	out := passed
	if r.editedUpTo > 0 || len(r.out) > 0 {
		r.out = append(r.out, passed[min(r.editedUpTo, len(passed)):]...)
		out = r.out
	}
	if len(out) > 0 {
		r.stats.Received += uint64(len(out)) // as in PgBouncer's SHOW STATS, this counts traffic from clients to servers
		r.backend.Write(out)
	}
	r.sessions.keepScratch(r.out)
}
