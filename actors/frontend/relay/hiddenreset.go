package relay

import (
	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
)

// A RESET inside of a function leads to the server's value, and not to that of the client's startup packet. The inspection after the
// transaction finds that, and the client's next lease restores the value. This file is for requests that would run before then.

// awaitsHiddenReset reports whether a whole request is unanswered that may commit such a change.
func (l *Lease) awaitsHiddenReset() bool {
	return l.mayHaveHiddenReset && l.Commits.MayCommit() && l.OwesWholeRequest()
}

// suspectResets takes a text whose code has Reach.Resets.
func (r *Pass) suspectResets(facts sqltext.Facts) {
	r.Session.Changes.SuspectResets(r.Session.StartupSettings, r.Reach.Resets.Has)
	if facts.Is(sqltext.SetsLocally) {
		r.Session.Changes.NoteSetLocal()
	}
}

// noteAfterHiddenReset takes a later statement of the transaction, which may keep the inspection from seeing the RESET.
func (r *Pass) noteAfterHiddenReset(facts sqltext.Facts) {
	if facts.Is(sqltext.SetsLocally) || r.Reach.Does&catalog.SetsLocal != 0 {
		r.Session.Changes.NoteSetLocal()
	}
}

// OwesWholeRequest reports whether the last request that was sent is complete, and its answer will come without a further message.
func (l *Lease) OwesWholeRequest() bool {
	server := l.Server
	answerWillCome := server.OwesReady() && !server.HasLostTrack() && !server.CopyingIn()
	return answerWillCome && !server.NeedsSync()
}
