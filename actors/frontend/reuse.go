package frontend

import (
	"bytes"
	"slices"

	"fencepost/actors/backend"
	"fencepost/actors/backend/prepared"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// With prepare_unnamed, a request that is one unnamed SELECT outside a transaction runs as a named statement. If the connection has
// parsed the same text a moment ago, the client's Parse is left out, which saves the server that work.
//
// Should the server then refuse the Bind, nothing has run and nothing is lost. The client hears nothing of the error, and its request is
// sent again with a Parse (docs/dev/decisions/0067-unnamed-statements-are-reused.md).

var parseComplete = []byte{wire.MsgParseComplete, 0, 0, 0, 4}

// parseReuse is what has become of the Parse in the present request, until the server's first answers have shown whether that will do.
type parseReuse struct {
	how prepared.Reuse
	// held are answers that do not show it yet, such as notices.
	held []byte
}

func (p *parseReuse) isUndecided() bool { return p.how != prepared.AsItIs }

// RetriesWithParse implements backend.Client.
func (l *lease) RetriesWithParse() bool { return l.reuse.how == prepared.Reused }

// reuseParse is given the Parse of a harmless unnamed statement, at the beginning of the chunk. It reports whether it has noted that
// Parse, and has put the statement's new name into the Bind that follows.
func (r *relayPass) reuseParse(m request.Message, parse request.Parse) bool {
	bindMessage, _ := request.First(r.chunk[m.Len():])
	if !bindMessage.BindsUnnamed() || !isWholeAndShort(bindMessage) {
		return false
	}
	if _, isAll := request.ExecutesPortalOnce(r.chunk[m.Len()+bindMessage.Len():]); !isAll || !r.mayReuse() {
		return false
	}
	statements := r.backend.Statements()
	statements.SetContext(&r.stats.Statements, r.backend.Reading())
	occasion := r.reuseOccasion()
	out, name, how := r.session.names.ReuseUnnamed(r.sessions.scratch[:0], statements, parse.Text, r.text.Facts, &occasion)
	if how == prepared.AsItIs {
		return false
	}
	bind, _ := bindMessage.Bind()
	var replaced int
	r.out, replaced = bind.AppendRenamed(out, bindMessage, name)
	r.leaveOut(m.Len() + replaced)
	r.reuse = parseReuse{how: how}
	r.awaitsAnswers = how == prepared.Reused // a later request must not overtake the second attempt
	return true
}

// mayReuse reports whether a second attempt of the request would be possible and invisible.
func (r *relayPass) mayReuse() bool {
	isSingleRead := r.text.Facts.Kind == sqltext.Select && !r.inTransaction()
	hasNoState := r.session.pins == 0 && r.session.changes == nil
	fitsJournal := len(r.chunk) <= r.route.Failover.MaxBytes
	if !isSingleRead || !hasNoState || !fitsJournal {
		return false
	}
	// During DDL the Bind may wait for a migration's lock, and would then run with the old types of its parameters.
	return r.route.Catalog.Defining.Load() == 0
}

// reuseOccasion returns all that must be the same for an earlier Parse to stand for this one.
func (r *relayPass) reuseOccasion() prepared.Occasion {
	watch := r.route.Catalog
	path, _ := r.session.pathAndRole(r.deps.Names)
	return prepared.Occasion{
		Now:              r.loop.Now(),
		DDLs:             watch.Outdatings() + watch.Dropped.Load(),
		Settings:         r.session.settings,
		SearchPath:       path,
		Limit:            r.sessions.statementLimit(),
		NeedsCustomPlans: r.knowledge().NeedsCustomPlans(),
	}
}

// answerToReusedParse takes the first answers to such a request. It returns what the client gets for all of them so far, or nil if
// they are held or dealt with.
func (f *Frontend) answerToReusedParse(answers conversation.Answers, seen *backend.Seen) conversation.Answers {
	l := f.lease
	switch {
	case len(answers) == 0:
		return nil
	case l.reuse.how == prepared.Parsing:
		l.reuse = parseReuse{}
		if answers[0].Type == wire.MsgNoticeResponse { // later clients would miss this notice
			prepared.Unreliable(l.backend.Statements())
		}
		return answers
	case l.reuse.held == nil && answers[0].Type == wire.MsgBindComplete:
		return l.acceptReuse(answers)
	}
	l.reuse.held = answers.AppendTo(l.reuse.held)
	held := l.reuse.held
	isBound, e := outcomeOfBind(held)
	switch {
	case isBound:
		return l.acceptReuse(conversation.Split(nil, held))
	case e != nil && endsWait(e):
		l.reuse = parseReuse{}
		f.session.dropUnnamed() // the client's Parse would have waited, and failed in the same way
		return conversation.Split(nil, held)
	case e == nil || seen.Ready == 0:
		return nil
	}
	prepared.Unreliable(l.backend.Statements())
	l.reuse = parseReuse{}
	if l.journal.Cancelled() {
		f.session.dropUnnamed()
		cancelled := append(wire.AppendError(nil, pgerr.Canceled()), asynchronousMessages(held)...)
		return conversation.Split(nil, wire.AppendReadyForQuery(cancelled, wire.TxIdle))
	}
	f.conn.Write(asynchronousMessages(held))
	l.noteSessionAnswers(seen)
	f.resendWithParse()
	return nil
}

// acceptReuse returns the answers to a Bind that has succeeded, after the answer to the Parse that was left out.
func (l *lease) acceptReuse(answers conversation.Answers) conversation.Answers {
	l.reuse = parseReuse{}
	all := append(l.sessions.answers[:0], conversation.Whole(parseComplete))
	return append(all, answers...)
}

// resendWithParse sends the request again as if for the first time. It keeps the time of the first attempt.
func (f *Frontend) resendWithParse() {
	l := f.lease
	sent, _ := l.journal.Request()
	requested, began := f.requested, f.txBegan
	l.awaitsAnswers = false
	l.rolledBack = false
	l.standby.progress = nothingSent
	if unsent := f.relay(bytes.Clone(sent)); len(unsent) > 0 {
		f.conn.Stash(slices.Concat(unsent, f.conn.Stashed()))
	}
	f.requested = requested
	f.txBegan = began
}

// outcomeOfBind finds the answer to a Bind, which notices may precede. It returns neither result if that has not arrived.
func outcomeOfBind(answers []byte) (isBound bool, e *pgerr.Error) {
	for m := range wire.Messages(answers) {
		switch m.Type {
		case wire.MsgErrorResponse:
			return false, wire.ParseError(m.Body)
		case wire.MsgBindComplete:
			return true, nil
		}
	}
	return false, nil
}

// endsWait reports whether an error ends a wait or the session. It says nothing against the statement, and another attempt would only
// wait again.
func endsWait(e *pgerr.Error) bool {
	return e.Severity != pgerr.SeverityError || e.Code == pgerr.QueryCanceled || e.Code == pgerr.LockNotAvailable
}
