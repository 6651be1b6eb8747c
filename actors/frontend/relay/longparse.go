package relay

import (
	"time"

	"fencepost/actors/backend/prepared"
	"fencepost/actors/lane"
	"fencepost/internal/catalog"
	"fencepost/internal/guard"
	"fencepost/internal/monotime"
	"fencepost/internal/request"
	"fencepost/internal/supervision"
	"fencepost/internal/wire"
)

// A long Parse is a Parse that is too long to be analysed at once. It is not buffered, but goes to the server as it arrives. Package
// prepared keeps a copy of its text only within max_prepared_bytes.
//
// A named statement whose text does not fit is refused. The unnamed statement works without the copy, but only on the connection where it
// was parsed. Drivers such as lib/pq end their request after the Parse, and bind the statement in the next request. Such a client therefore
// keeps its connection until that Bind, and afterwards in case another Bind follows. If the text is kept but very long, the client keeps
// its connection until the first Bind, because sending the text again would take two more copies.

const (
	// maxFirstBindWait is how long a client keeps its connection for a Bind of the unnamed statement.
	maxFirstBindWait = 10 * time.Second
	// maxNextBindWait replaces maxFirstBindWait after the first Bind if other clients are waiting, because most drivers never send a second
	// Bind.
	maxNextBindWait = 2 * time.Second
)

// unnamedBindWait tracks a client that keeps its connection until it binds an unnamed statement that cannot easily move to another
// connection.
type unnamedBindWait struct {
	// awaitsBind is set by a Parse of the unnamed statement whose text is long or not kept. It stays set for as long as a Bind would need
	// this connection.
	awaitsBind bool
	wasBound   bool
	// since is when the client began to keep the connection for the Bind, or 0 if it has not begun.
	since monotime.Time
}

// noteBindOfUnnamed records a Bind of the unnamed statement. It restarts the wait for another Bind if the statement exists only on this
// connection, and otherwise ends the wait.
func (l *Lease) noteBindOfUnnamed() {
	l.bindWait = unnamedBindWait{awaitsBind: l.bindWait.awaitsBind && l.Session.PreparedNames.UnnamedExistsOnlyOnBackend(), wasBound: true}
}

// awaitBindIfNotCopied is called after a Parse of the unnamed statement that was short enough to be analysed at once. Even then,
// max_prepared_bytes may have left no room for a copy of the SQL text. In that case the function makes the client keep its connection for
// the Bind.
func (l *Lease) awaitBindIfNotCopied() {
	if l.Session.PreparedNames.UnnamedNeedsSameBackend() {
		l.bindWait = unnamedBindWait{awaitsBind: true}
	}
}

// beginLongParse handles the first fragment of a long Parse, which is a Parse that is forwarded as it arrives because it is too long to be
// analysed at once. The statement's name must have arrived.
func (r *ChunkForwarder) beginLongParse(m request.Message, parse request.Parse) {
	names, statements := r.Session.PreparedNames, r.Backend.Statements()
	nameLen := len(m.Body) - len(parse.Text) // with its zero byte
	textLen := int(m.BodySize) - nameLen
	if m.IsUnnamedParse() {
		r.longParse = names.BeginLongUnnamed(statements, textLen, r.LastSQL.Facts)
		r.bindWait = unnamedBindWait{awaitsBind: true}
	} else {
		r.BeginEdit()
		r.EditedOutput, r.longParse = names.BeginLongNamed(r.EditedOutput, statements, parse.Name, textLen, r.parseEnvironment(), r.MaxPreparedStatements())
		r.OmitBytes(wire.HeaderSize + nameLen)
	}
	r.longParse.AddChunk(parse.Text)
}

// continueLongParse handles a fragment of the long Parse that is being forwarded. ChunkOffset must be at the end of the fragment.
func (r *ChunkForwarder) continueLongParse(piece *wire.Fragment) {
	long := r.longParse
	if !piece.First { // beginLongParse has added the text of the first fragment.
		long.AddChunk(piece.Body)
	}
	if long.IsRefused() {
		r.editedUpTo = r.ChunkOffset
	}
	if !piece.Last {
		return
	}
	r.longParse = nil
	r.BeginEdit()
	r.EditedOutput = long.Finish(r.EditedOutput, r.Backend.Statements(), r.CurrentCatalog().Catalog)
	if long.IsUnnamed() {
		r.CommitTracker.NoteUnnamedParse(r.Session.PreparedNames.Facts(nil).TxnEffect)
	}
}

// OnlyAwaitsRestOfLongParse reports whether the server runs nothing, and waits for the client to finish a long Parse.
func (l *Lease) OnlyAwaitsRestOfLongParse() bool {
	return l.longParse != nil && !l.Server.IsRunningStatement()
}

// NothingRanBeforeLongParse reports whether the server waits for the rest of a long Parse, and has certainly run no statement of the
// present request. Any statement that had run would have an answer, which would either have gone to the client or still be pending.
func (l *Lease) NothingRanBeforeLongParse() bool {
	return l.OnlyAwaitsRestOfLongParse() && !l.Journal.AnswerHasBegun()
}

// AwaitsBindOfLongUnnamed reports whether the client should bind its unnamed statement on the connection where it was parsed. That is so if
// the SQL text is very long, or if Fencepost has kept no copy of it.
func (l *Lease) AwaitsBindOfLongUnnamed() bool {
	return l.bindWait.awaitsBind && l.Session.PreparedNames.UnnamedNeedsSameBackend()
}

// KeepBackendForUnnamedBind is called after a transaction. It reports whether the client keeps its connection for a Bind of its unnamed
// statement. If so, it sets a timer that wakes the session when the wait may be over.
func (l *Lease) KeepBackendForUnnamedBind() bool {
	return l.bindWait.awaitsBind && l.continueUnnamedBindWait()
}

func (l *Lease) continueUnnamedBindWait() bool {
	if !l.Session.PreparedNames.UnnamedNeedsSameBackend() {
		return false
	}
	hold, now := &l.bindWait, l.Now()
	if hold.since == 0 {
		hold.since = now
	}
	held := now.Sub(hold.since)
	givesWay := hold.wasBound && held >= maxNextBindWait && lane.Wanted(l.Backend)
	if givesWay || held >= maxFirstBindWait {
		return false
	}
	l.Backend.WakeHolderAfter(min(maxNextBindWait, maxFirstBindWait-held))
	return true
}

// sideEffectsOfLongStatement returns the side effects to assume for a long statement that has not been analysed with the present catalog.
// They include the side effects that an earlier catalog has shown, which the caller passes as the parameter found.
func sideEffectsOfLongStatement(known CatalogSnapshot, found catalog.SideEffects) catalog.SideEffects {
	effects := known.sideEffectsOfUnreadText()
	effects.Merge(found)
	if found.Flags&catalog.AltersTable != 0 { // The earlier catalog may lack an event trigger.
		effects.Flags |= catalog.RunsDDL
	}
	if found.SequenceKey != 0 || found.Flags&catalog.ReadsCurrval != 0 {
		effects.SequenceKey = found.SequenceKey
	}
	return effects
}

// LongTextAnalysed tells a session that the analysis of a long text is finished. The goroutine of analyseInBackground sends it.
type LongTextAnalysed struct{ Job *prepared.AnalysisJob }

// analyseInBackground runs a job on a goroutine, which sends LongTextAnalysed and ends. job may be nil.
func (l *Lease) analyseInBackground(job *prepared.AnalysisJob) {
	if job == nil {
		return
	}
	root, self := l.Root, l.Self
	guard.Go(supervision.PanicForwarderTo(root, self), func() {
		job.Run()
		root.Send(self, &LongTextAnalysed{job})
	})
}

// ResumeAfterAnalysis is called when LongTextAnalysed arrives. If a long Parse is being forwarded, it ends the wait of that message's last
// fragment for the analysis of the SQL text.
func (l *Lease) ResumeAfterAnalysis() {
	if l.longParse != nil {
		l.NextMessageAwaitsAnswers = false
	}
}

// MayDeferQueriesUntilBind reports whether Fencepost's own queries may be put off, so that they do not replace the client's unnamed
// statement. It is true while the connection is kept for the first Bind of that statement, unless the session has changes that must be
// inspected.
func (l *Lease) MayDeferQueriesUntilBind() bool {
	return l.bindWait.awaitsBind && !l.bindWait.wasBound && l.Session.UninspectedChanges == nil
}

// awaitsAnalysis is called before each further fragment of a long Parse. It reports whether the fragment is the last, and must wait until
// the text has been analysed. It starts that analysis when the text is complete.
func (r *ChunkForwarder) awaitsAnalysis() bool {
	r.analyseInBackground(r.longParse.AnalysisJobIfComplete(r.Chunk[r.ChunkOffset:], r.CurrentCatalog().Catalog))
	return r.longParse.IsBeingAnalysed()
}
