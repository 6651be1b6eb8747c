package relay

import (
	"slices"

	"fencepost/actors/backend"
	"fencepost/internal/catalog"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// resetWarning is a Feature that warns a client that a function may have reset one of its startup settings to the server's default. This is
// not an error, because the RESET may never run, and most code does not use the value afterwards.
type resetWarning struct {
	BaseFeature
	lease *Lease
	// pendingSettings are the settings that the next answer warns of.
	pendingSettings []string
}

// warnOfResets queues a warning for each startup setting that the present statement's code may reset, unless the client has had that
// warning. DDL gets no warning, because its side effects include code that it only names and does not run.
func (r *ChunkForwarder) warnOfResets() {
	if r.SideEffects.Flags&(catalog.RunsDDL|catalog.AltersTable) != 0 {
		return
	}
	for _, name := range r.SideEffects.ResetSettings.LostStartupSettings(r.Session.StartupSettings) {
		if r.Session.WarnedResets[name] {
			continue
		}
		if w := r.ensureResetWarningFeature(); !slices.Contains(w.pendingSettings, name) {
			w.pendingSettings = append(w.pendingSettings, name)
		}
	}
}

func (l *Lease) ensureResetWarningFeature() *resetWarning {
	for _, feature := range l.Features {
		if w, found := feature.(*resetWarning); found {
			return w
		}
	}
	w := &resetWarning{lease: l}
	l.AddFeature(w)
	return w
}

// FilterAnswers implements Feature. It inserts the pending warnings into the answers. A warning counts as given only from then on, because
// an unanswered request may move to another lease.
func (w *resetWarning) FilterAnswers(answers conversation.Answers, _ backend.AnswerSummary) conversation.Answers {
	boundary := slices.IndexFunc(answers, func(a conversation.Answer) bool { return !a.IsContinuation })
	if boundary < 0 || len(w.pendingSettings) == 0 {
		return answers
	}
	session := w.lease.Session
	if session.WarnedResets == nil {
		session.WarnedResets = map[string]bool{}
	}
	var warnings conversation.Answers
	for _, name := range w.pendingSettings {
		session.WarnedResets[name] = true
		warnings = append(warnings, conversation.NewAnswer(wire.AppendWarning(nil, pgerr.ResetInFunction(name))))
	}
	w.pendingSettings = nil
	return slices.Concat(answers[:boundary], warnings, answers[boundary:])
}
