package frontend

import (
	"slices"

	"fencepost/internal/catalog"
)

// A RESET inside of a function leads to the server's value, and not to that of the client's startup packet. The inspection after the
// transaction mends that. This file keeps the next request of a pipeline from running before the inspection.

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
	if !l.mayHaveHiddenReset || !l.commits.MayCommit() {
		return false
	}
	tracker := l.backend.Tracker()
	answerWillCome := tracker.OwesReady() && !tracker.Pinned() && !tracker.CopyingIn()
	return answerWillCome && !tracker.NeedsSync()
}
