package frontend

import (
	"fencepost/internal/catalog"
	"fencepost/internal/wire"
)

// unansweredAccess says whether the requests that the server has not answered can write. It reads their texts from the journal, so it is
// meant for the rare moment before a cancel. The session must have a backend.
func (f *Frontend) unansweredAccess() catalog.Access {
	b := f.backend
	sent, kept := b.Journal.Request()
	// Inside a transaction, a request can execute a portal whose text is no longer known.
	if !kept || len(sent) == 0 || b.Tracker.Status() != wire.TxIdle {
		return catalog.MayWrite
	}
	watch := f.route.watch(b)
	current := watch.Known(f.timeOf(f.requested)) != nil
	redefinesNames := hasParse(sent)

	access := catalog.OnlyReads
	judge := func(s statement) bool {
		text := s.text
		if text == nil && !redefinesNames {
			text = f.own.names.Known(s.name)
		}
		if len(text) == 0 {
			return false
		}
		access = min(access, watch.Last().Access(text, current))
		return true
	}
	for len(sent) > 0 {
		size := f.own.statementsIn(sent, nil, judge)
		if size == 0 {
			return catalog.MayWrite
		}
		sent = sent[size:]
	}
	return access
}

// hasParse reports whether the messages in p include a Parse. If so, a statement's name may have meant another text when it was bound.
func hasParse(p []byte) bool {
	for m := range wire.Messages(p) {
		if m.Type == wire.MsgParse {
			return true
		}
	}
	return false
}
