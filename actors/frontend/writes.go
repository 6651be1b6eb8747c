package frontend

import (
	"bytes"

	"fencepost/actors/backend"
	"fencepost/actors/backend/prepared"
	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// noteWrite tells the backend if the message that begins in m may write on a server that is not elected. A standby refuses a
// write, but one that was promoted does not, and its answer must then be kept from the client (backend/promotion.go).
func (ed *edit) noteWrite(m *wire.Fragment) {
	if !backend.Unelected(ed.b) {
		return
	}
	writes := &ed.b.StandbyWrites
	switch m.Type {
	case wire.MsgQuery:
		writes.Pending = writes.Pending || ed.queryMayWrite(m)
	case wire.MsgParse:
		ed.noteParsedWrite(m)
	case wire.MsgBind:
		writes.Pending = writes.Pending || ed.bindMayWrite(m.Body)
	case wire.MsgFunctionCall:
		writes.Pending = true
	}
}

func (ed *edit) queryMayWrite(m *wire.Fragment) bool {
	if ed.facts.May(sqltext.Keeps | sqltext.Hidden) { // PREPARE makes a statement that a Bind can run
		ed.b.StandbyWrites.NamedMayWrite = true
	}
	return !m.Last || ed.reachesUserFunction() || sqltext.MayWrite(m.Body, ed.facts)
}

// noteParsedWrite remembers what a later Bind needs to know.
func (ed *edit) noteParsedWrite(m *wire.Fragment) {
	writes := &ed.b.StandbyWrites
	parsed, ok := prepared.ReadParse(m.Body)
	mayWrite := !ok || !m.Last || sqltext.MayWrite(parsed.Text, ed.facts)
	if len(m.Body) > 0 && m.Body[0] == 0 {
		writes.Unnamed = backend.UnnamedReads
		if mayWrite {
			writes.Unnamed = backend.UnnamedMayWrite
		}
	} else if mayWrite {
		writes.NamedMayWrite = true
	}
}

func (ed *edit) bindMayWrite(body []byte) bool {
	writes := &ed.b.StandbyWrites
	_, afterPortal, _ := bytes.Cut(body, []byte{0})
	name, _, complete := bytes.Cut(afterPortal, []byte{0})
	switch {
	case !complete, ed.reachesUserFunction():
		return true
	case len(name) == 0 && writes.Unnamed != backend.UnnamedUnknown:
		return writes.Unnamed == backend.UnnamedMayWrite
	case ed.mode == Session: // the texts of a session's statements are not kept
		return writes.NamedMayWrite
	case ed.own.names == nil:
		return true
	}
	text := ed.own.names.AppendText(ed.sessions.boundText[:0], name)
	if cap(text) <= maxPlain {
		ed.sessions.boundText = text
	}
	return len(text) == 0 || sqltext.MayWrite(text, ed.own.names.Facts(name))
}

// reachesUserFunction reports whether the catalog knows of a function that the statement calls without naming it, as through a view.
// A catalog that says so of every statement tells nothing about this one, and would make a write of each read.
func (ed *edit) reachesUserFunction() bool {
	if ed.reach.Does&catalog.Replaceable == 0 {
		return false
	}
	return ed.knowledge(ed.b).Everywhere().Does&catalog.Replaceable == 0
}
