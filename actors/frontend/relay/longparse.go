package relay

import (
	"time"

	"fencepost/actors/backend/prepared"
	"fencepost/actors/lane"
	"fencepost/actors/strategy"
	"fencepost/internal/catalog"
	"fencepost/internal/guard"
	"fencepost/internal/mono"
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
	since mono.Time
}

// noteBindOfUnnamed begins the wait anew, or ends it.
func (l *Lease) noteBindOfUnnamed() {
	l.longUnnamed = unnamedHold{awaitsBind: l.longUnnamed.awaitsBind && l.Session.Names.UnnamedIsOnlyHere(), wasBound: true}
}

// awaitBindIfNotCopied follows a Parse of the unnamed statement that was read whole. There may have been no room for that text either.
func (l *Lease) awaitBindIfNotCopied() {
	if l.Session.Names.UnnamedShouldStay() {
		l.longUnnamed = unnamedHold{awaitsBind: true}
	}
}

// beginLongParse takes the beginning of a long Parse, whose name has arrived.
func (r *Pass) beginLongParse(m request.Message, parse request.Parse) {
	names, statements := r.Session.Names, r.Backend.Statements()
	nameLen := len(m.Body) - len(parse.Text) // with its zero byte
	textLen := int(m.Size) - nameLen
	if m.IsUnnamedParse() {
		r.longParse = names.BeginLongUnnamed(statements, textLen, r.Text.Facts)
		r.longUnnamed = unnamedHold{awaitsBind: true}
		r.beginValueSearch(m)
	} else {
		r.BeginEdit()
		r.Out, r.longParse = names.BeginLongNamed(r.Out, statements, parse.Name, textLen, r.parseEnvironment(), r.StatementLimit())
		r.LeaveOut(wire.HeaderSize + nameLen)
	}
	r.longParse.Add(parse.Text)
}

// continueLongParse takes a piece of that Parse. The position is at the piece's end.
func (r *Pass) continueLongParse(piece *wire.Fragment) {
	long := r.longParse
	if !piece.First { // beginLongParse has taken the text in the first
		long.Add(piece.Body)
	}
	if long.IsRefused() {
		r.editedUpTo = r.Position
	}
	if !piece.Last {
		return
	}
	r.longParse = nil
	r.BeginEdit()
	r.Out = long.Finish(r.Out, r.Backend.Statements(), r.Knowledge().Catalog)
	if long.IsUnnamed() {
		r.Commits.ParsedUnnamed(r.Session.Names.Facts(nil).Block)
	}
}

// OnlyAwaitsRestOfLongParse reports whether the server runs nothing, and waits for the client to finish a long Parse.
func (l *Lease) OnlyAwaitsRestOfLongParse() bool {
	return l.longParse != nil && !l.Server.Running()
}

// NothingRanBeforeLongParse reports whether the server waits for the rest of a long Parse, and has certainly run no statement of the
// present request. A statement that has run has an answer, which has either gone to the client or still counts as unanswered.
func (l *Lease) NothingRanBeforeLongParse() bool {
	return l.OnlyAwaitsRestOfLongParse() && !l.Journal.AnswerHasBegun()
}

// AwaitsBindOfLongUnnamed reports whether the client has an unnamed statement that it should use on this connection.
func (l *Lease) AwaitsBindOfLongUnnamed() bool {
	return l.longUnnamed.awaitsBind && l.Session.Names.UnnamedShouldStay()
}

// HoldsForLongUnnamedStatement is called after a transaction. It reports whether the client keeps its connection for now, and if so has the
// session woken when the time is over.
func (l *Lease) HoldsForLongUnnamedStatement() bool {
	return l.longUnnamed.awaitsBind && l.continueUnnamedHold()
}

func (l *Lease) continueUnnamedHold() bool {
	if !l.Session.Names.UnnamedShouldStay() {
		return false
	}
	hold, now := &l.longUnnamed, l.Now()
	if hold.since == 0 {
		hold.since = now
	}
	held := now.Sub(hold.since)
	givesWay := hold.wasBound && held >= maxRepeatHold && lane.Wanted(l.Backend)
	if givesWay || held >= maxUnnamedHold {
		return false
	}
	l.Backend.WakeHolderAfter(min(maxRepeatHold, maxUnnamedHold-held))
	return true
}

// reachOfLongStatement is the reach of a statement that the present catalog has not judged. found is what an earlier one has shown.
func (l *Lease) reachOfLongStatement(known Knowledge, found catalog.Reach, name []byte) catalog.Reach {
	if len(name) == 0 && l.valueSearch.hasFound() && found.Does == 0 {
		found.Does = catalog.ReadsSequences
	}
	reach := known.reachOfTooLongText()
	reach.Add(found)
	if found.Does&catalog.AltersTable != 0 { // The earlier catalog may lack an event trigger.
		reach.Does |= catalog.Defines
	}
	if found.Sequence != 0 || found.Does&catalog.ReadsSequences != 0 {
		reach.Sequence = found.Sequence
	}
	return reach
}

// Analysed tells a session that the analysis of a long text has run. It comes from the goroutine that analyse has started.
type Analysed struct{ Job *prepared.Job }

// analyse runs a job, which may be nil, beside the event loop. Its goroutine ends by itself.
func (l *Lease) analyse(job *prepared.Job) {
	if job == nil {
		return
	}
	root, self := l.Root, l.Self
	guard.Go(strategy.OwnerAt(root, self), func() {
		job.Run()
		root.Send(self, &Analysed{job})
	})
}

// NoteAnalysed lets a long Parse go on that may have waited for such a job.
func (l *Lease) NoteAnalysed() {
	if l.longParse != nil {
		l.AwaitsAnswers = false
	}
}

// MayPutOffQueries reports whether the client has an unnamed statement that it has not bound yet, and that Fencepost's own queries
// would replace. Changes of the session must be inspected all the same.
func (l *Lease) MayPutOffQueries() bool {
	return l.longUnnamed.awaitsBind && !l.longUnnamed.wasBound && l.Session.Changes == nil
}

// awaitsAnalysis is called before each further piece of a long Parse. It reports whether that piece is the last, and must wait until the
// text has been analysed.
func (r *Pass) awaitsAnalysis() bool {
	r.analyse(r.longParse.Analyse(r.Chunk[r.Position:], r.Knowledge().Catalog))
	return r.longParse.IsBeingAnalysed()
}
