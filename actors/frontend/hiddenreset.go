package frontend

import (
	"slices"

	"fencepost/internal/catalog"
	"fencepost/internal/ownsql"
	"fencepost/internal/state"
)

// A RESET inside of a function leads to the server's value, and not to that of the client's startup packet. The inspection after the
// transaction finds that, and the client's next lease restores the value. This file is for requests that would run before then.

// mayResetStartupSetting reports whether code may change a setting that the client's startup packet has.
func (s *sessionState) mayResetStartupSetting(reach catalog.Reach) bool {
	if s.startupSettings == none || s.settings == none {
		return false
	}
	isFromStartup := func(name string) bool {
		_, found := s.startupSettings.Value(name)
		return found
	}
	return reach.Does&(catalog.SetsAny|catalog.Opaque) != 0 || slices.ContainsFunc(reach.Settings, isFromStartup)
}

// awaitsHiddenReset reports whether a whole request is unanswered that may commit such a change.
func (l *lease) awaitsHiddenReset() bool {
	return l.mayHaveHiddenReset && l.commits.MayCommit() && l.owesWholeRequest()
}

// owesWholeRequest reports whether the last request that was sent is complete, and its answer will come without a further message.
func (l *lease) owesWholeRequest() bool {
	tracker := l.backend.Conversation()
	answerWillCome := tracker.OwesReady() && !tracker.HasLostTrack() && !tracker.CopyingIn()
	return answerWillCome && !tracker.NeedsSync()
}

// restoreStartupSettings is for a client that stays on its connection after such a reset.
func (f *Frontend) restoreStartupSettings() {
	b, wanted := f.lease.backend, f.session.settings
	f.lease.lacksStartupSettings = false
	f.ask(ownSQL(afterAnswer, ownsql.ReadCommitted+";"+state.Change(b.Settings(), wanted), func(f *Frontend, answers []byte) {
		if firstError(answers) == nil {
			b.NoteSettings(wanted, 0)
		}
		f.resumeUnlessFailed(answers)
	}))
}
