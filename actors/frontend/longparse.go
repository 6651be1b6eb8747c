package frontend

import (
	"time"

	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// A Parse that is too long to be read is not buffered. It goes to the server as it arrives, and package prepared keeps a copy of its
// text only within max_prepared_bytes.
//
// A named statement without room for its text is refused. The unnamed statement works without the copy, but only on the connection
// that has it. Drivers such as lib/pq end their request after the Parse and bind the statement in the next one, so such a client keeps
// its connection until that Bind.

// maxUnnamedHold is how long a client keeps its connection for the Bind of an unnamed statement whose text is not kept.
const maxUnnamedHold = 10 * time.Second

// unnamedHold is the state of that wait.
type unnamedHold struct {
	// awaitsBind is set from a long Parse of the unnamed statement until the next Bind of the unnamed statement.
	awaitsBind bool
	// until is when the hold ends. It is 0 before the hold has begun.
	until moment
}

// beginLongParse takes the beginning of a long Parse, whose name has arrived.
func (r *relayPass) beginLongParse(m request.Message, parse request.Parse) {
	names, statements := r.session.names, r.backend.Statements()
	nameLen := len(m.Body) - len(parse.Text) // with its zero byte
	textLen := int(m.Size) - nameLen
	if m.IsUnnamedParse() {
		r.longParse = names.BeginLongUnnamed(statements, textLen, r.text.Facts)
		r.longUnnamed = unnamedHold{awaitsBind: true}
	} else {
		r.beginEdit()
		r.out, r.longParse = names.BeginLongNamed(r.out, statements, parse.Name, textLen, r.parseEnvironment(), r.sessions.statementLimit())
		r.leaveOut(wire.HeaderSize + nameLen)
	}
	r.longParse.Add(parse.Text)
}

// continueLongParse takes a piece of that Parse. The position is at the piece's end.
func (r *relayPass) continueLongParse(piece *wire.Fragment) {
	long := r.longParse
	if !piece.First { // beginLongParse has taken the text in the first
		long.Add(piece.Body)
	}
	if long.IsRefused() {
		r.editedUpTo = r.position
	}
	if !piece.Last {
		return
	}
	r.longParse = nil
	r.beginEdit()
	r.out = long.Finish(r.out, r.backend.Statements())
	if long.IsUnnamed() {
		r.commits.ParsedUnnamed(r.session.names.Facts(nil).Block)
	}
}

// onlyAwaitsRestOfLongParse reports whether the server runs nothing, and waits for the client to finish a long Parse.
func (l *lease) onlyAwaitsRestOfLongParse() bool {
	return l.longParse != nil && !l.backend.Tracker().Running()
}

// nothingRanBeforeLongParse reports whether the server waits for the rest of a long Parse, and has certainly run no statement of the
// present request. A statement that has run has an answer. That has gone to the client, unless the backend keeps it back after a cancel
// for query_timeout, as it does with the answer to a COMMIT.
func (l *lease) nothingRanBeforeLongParse() bool {
	mayHaveAnswered := l.journal.AnswerHasBegun() || l.backend.MayKeepAnswersBack()
	return l.onlyAwaitsRestOfLongParse() && !mayHaveAnswered
}

// awaitsBindOfLongUnnamed reports whether the client has an unnamed statement that it has not used yet, and could use nowhere else.
func (l *lease) awaitsBindOfLongUnnamed() bool {
	return l.longUnnamed.awaitsBind && l.session.names.UnnamedIsOnlyHere()
}

// holdsForLongUnnamedStatement is called after a transaction. It reports whether the client keeps its connection for now, and if so has the
// session woken when the time is over.
func (l *lease) holdsForLongUnnamedStatement() bool {
	return l.longUnnamed.awaitsBind && l.continueUnnamedHold()
}

func (l *lease) continueUnnamedHold() bool {
	if !l.session.names.UnnamedIsOnlyHere() {
		return false
	}
	hold, now := &l.longUnnamed, l.now()
	if hold.until == 0 {
		hold.until = now + moment(maxUnnamedHold)
	}
	if now >= hold.until {
		return false
	}
	l.backend.WakeHolderAfter(hold.until.Sub(now))
	return true
}
