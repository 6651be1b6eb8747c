package relay

import (
	"slices"

	"fencepost/actors/backend"
	"fencepost/internal/catalog"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// resetWarning tells a client that code may have reset a setting of its startup packet to the server's default. It is no error, because
// the reset may never run, and most code does not use the value afterwards.
type resetWarning struct {
	NoFeature
	lease *Lease
	// due are the settings that the next answer warns of.
	due []string
}

// warnOfResets is called for a statement whose code resets settings. DDL is spared, because it reaches code that it only names.
func (r *Pass) warnOfResets() {
	if r.Reach.Does&(catalog.Defines|catalog.AltersTable) != 0 {
		return
	}
	for _, name := range r.Reach.Resets.Lost(r.Session.StartupSettings) {
		if r.Session.WarnedResets[name] {
			continue
		}
		if w := r.joinResetWarning(); !slices.Contains(w.due, name) {
			w.due = append(w.due, name)
		}
	}
}

func (l *Lease) joinResetWarning() *resetWarning {
	for _, feature := range l.Features {
		if w, found := feature.(*resetWarning); found {
			return w
		}
	}
	w := &resetWarning{lease: l}
	l.Join(w)
	return w
}

// Answered implements Feature. A warning counts only from here on, because an unanswered request may move to another lease.
func (w *resetWarning) Answered(answers conversation.Answers, _ backend.Seen) conversation.Answers {
	boundary := slices.IndexFunc(answers, func(a conversation.Answer) bool { return !a.Continues })
	if boundary < 0 || len(w.due) == 0 {
		return answers
	}
	session := w.lease.Session
	if session.WarnedResets == nil {
		session.WarnedResets = map[string]bool{}
	}
	var warnings conversation.Answers
	for _, name := range w.due {
		session.WarnedResets[name] = true
		warnings = append(warnings, conversation.Whole(wire.AppendWarning(nil, pgerr.ResetInFunction(name))))
	}
	w.due = nil
	return slices.Concat(answers[:boundary], warnings, answers[boundary:])
}
