package frontend

import (
	"sync"
	"time"
	"weak"

	"fencepost/actors/backend/prepared"
	"fencepost/actors/lane"
	"fencepost/internal/catalog"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// A Parse that is too long to be read is not buffered. It goes to the server as it arrives, and package prepared keeps a copy of its
// text only within max_prepared_bytes.
//
// A named statement without room for its text is refused. The unnamed statement works without the copy, but only on the connection
// that has it. Drivers such as lib/pq end their request after the Parse and bind the statement in the next one, so such a client keeps
// its connection until that Bind, and after it for another. A client whose text is kept but very long keeps it until the first Bind,
// because to send the text again takes two more copies.

const (
	// maxUnnamedHold is how long a client keeps its connection for a Bind of the unnamed statement.
	maxUnnamedHold = 10 * time.Second
	// maxRepeatHold takes its place after the first Bind if other clients wait, because most drivers never send a second one.
	maxRepeatHold = 2 * time.Second
)

// unnamedHold is the state of that wait.
type unnamedHold struct {
	// awaitsBind is set from a long or uncopied Parse of the unnamed statement for as long as a Bind would need this connection.
	awaitsBind bool
	wasBound   bool
	// since is when the hold began. It is 0 before that.
	since moment
}

// noteBindOfUnnamed begins the wait anew, or ends it.
func (l *lease) noteBindOfUnnamed() {
	l.longUnnamed = unnamedHold{awaitsBind: l.longUnnamed.awaitsBind && l.session.names.UnnamedIsOnlyHere(), wasBound: true}
}

// awaitBindIfNotCopied follows a Parse of the unnamed statement that was read whole. There may have been no room for that text either.
func (l *lease) awaitBindIfNotCopied() {
	if l.session.names.UnnamedShouldStay() {
		l.longUnnamed = unnamedHold{awaitsBind: true}
	}
}

// beginLongParse takes the beginning of a long Parse, whose name has arrived.
func (r *relayPass) beginLongParse(m request.Message, parse request.Parse) {
	names, statements := r.session.names, r.backend.Statements()
	nameLen := len(m.Body) - len(parse.Text) // with its zero byte
	textLen := int(m.Size) - nameLen
	if m.IsUnnamedParse() {
		r.longParse = names.BeginLongUnnamed(statements, textLen, r.text.Facts)
		r.longUnnamed = unnamedHold{awaitsBind: true}
		r.beginValueSearch(m)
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
	r.out = long.Finish(r.out, r.backend.Statements(), r.knowledge().Catalog)
	if long.IsUnnamed() {
		r.commits.ParsedUnnamed(r.session.names.Facts(nil).Block)
	}
}

// onlyAwaitsRestOfLongParse reports whether the server runs nothing, and waits for the client to finish a long Parse.
func (l *lease) onlyAwaitsRestOfLongParse() bool {
	return l.longParse != nil && !l.backend.Conversation().Running()
}

// nothingRanBeforeLongParse reports whether the server waits for the rest of a long Parse, and has certainly run no statement of the
// present request. A statement that has run has an answer, which has either gone to the client or still counts as unanswered.
func (l *lease) nothingRanBeforeLongParse() bool {
	return l.onlyAwaitsRestOfLongParse() && !l.journal.AnswerHasBegun()
}

// awaitsBindOfLongUnnamed reports whether the client has an unnamed statement that it should use on this connection.
func (l *lease) awaitsBindOfLongUnnamed() bool {
	return l.longUnnamed.awaitsBind && l.session.names.UnnamedShouldStay()
}

// holdsForLongUnnamedStatement is called after a transaction. It reports whether the client keeps its connection for now, and if so has the
// session woken when the time is over.
func (l *lease) holdsForLongUnnamedStatement() bool {
	return l.longUnnamed.awaitsBind && l.continueUnnamedHold()
}

func (l *lease) continueUnnamedHold() bool {
	if !l.session.names.UnnamedShouldStay() {
		return false
	}
	hold, now := &l.longUnnamed, l.now()
	if hold.since == 0 {
		hold.since = now
	}
	held := now.Sub(hold.since)
	givesWay := hold.wasBound && held >= maxRepeatHold && lane.Wanted(l.backend)
	if givesWay || held >= maxUnnamedHold {
		return false
	}
	l.backend.WakeHolderAfter(min(maxRepeatHold, maxUnnamedHold-held))
	return true
}

// reachOfLongStatement is the reach of a statement that the present catalog has not judged. found is what an earlier one has shown.
func (l *lease) reachOfLongStatement(known knowledge, found catalog.Reach, name []byte) catalog.Reach {
	if len(name) == 0 && l.valueSearch.hasFound() && found.Does == 0 {
		found.Does = catalog.ReadsSequences
	}
	reach := known.reachOfTooLongText()
	reach.Add(found)
	if found.Sequence != 0 || found.Does&catalog.ReadsSequences != 0 {
		reach.Sequence = found.Sequence
	}
	return reach
}

// analyse runs a job, which may be nil, beside the event loop. Its goroutine ends by itself.
func (c *client) analyse(job *prepared.Job) {
	if job == nil {
		return
	}
	root, self := c.root, c.self
	go func() {
		job.Run()
		root.Send(self, &analysed{job})
	}()
}

// analysed takes the result of such a job.
func (f *Frontend) analysed(m *analysed) {
	m.job.Apply()
	if l := f.lease; l != nil && l.longParse != nil {
		l.awaitsAnswers = false
		f.stashPending = true
	}
}

// awaitsAnalysis is called before each further piece of a long Parse. It reports whether that piece is the last, and must wait until the
// text has been analysed.
func (r *relayPass) awaitsAnalysis() bool {
	r.analyse(r.longParse.Analyse(r.chunk[r.position:], r.knowledge().Catalog))
	return r.longParse.IsBeingAnalysed()
}

// borrowedMemory is what all event loops have borrowed for long texts that are analysed and then dropped.
type borrowedMemory struct {
	mutex sync.Mutex
	bytes int
	// spare is the memory that came back last, until the garbage collector takes it. Without it, a series of long texts would leave
	// several times their share as garbage.
	spare weak.Pointer[[]byte]
}

// Borrow implements prepared.Budget. The share is a sixteenth, which by default has room for the longest text that could be kept.
func (b statementBudget) Borrow(bytes int) []byte {
	borrowed := &b.deps.borrowed
	borrowed.mutex.Lock()
	defer borrowed.mutex.Unlock()
	room := int(b.deps.Settings.Load().MaxStatementBytes/16) - borrowed.bytes
	if bytes > room || !b.Fits(bytes) {
		return nil
	}
	var memory []byte
	spare := borrowed.spare.Value()
	spareHasRightSize := spare != nil && cap(*spare) >= bytes && cap(*spare) <= min(2*bytes, room)
	if spareHasRightSize {
		memory, *spare = (*spare)[:0], nil
	} else {
		memory = make([]byte, 0, bytes)
	}
	borrowed.bytes += cap(memory)
	b.Add(cap(memory))
	return memory
}

// Return implements prepared.Budget.
func (b statementBudget) Return(memory []byte) {
	borrowed := &b.deps.borrowed
	borrowed.mutex.Lock()
	defer borrowed.mutex.Unlock()
	borrowed.bytes -= cap(memory)
	borrowed.spare = weak.Make(&memory)
	b.Add(-cap(memory))
}
