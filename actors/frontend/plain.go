package frontend

import (
	"fencepost/actors/backend/prepared"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// plain is the short way of relay for the two usual requests to a server at rest: a harmless Query, and plain DML as the unnamed
// statement. It notes the messages at the front of p that no rule would change, and returns the others
// (docs/decisions/0029-cost-of-a-client.md).
func (ed *edit) plain(p []byte) (rest []byte) {
	t := &ed.b.Tracker
	if !t.AtRest() || ed.own.way != nil || ed.route.MaxPacket > 0 {
		return p
	}
	typ, body, rest := wholeMessage(p)
	if typ != wire.MsgQuery && typ != wire.MsgParse {
		return p
	}
	if !ed.read {
		ed.facts = textFacts(p)
	}
	switch {
	case ed.facts.Is(sqltext.SetsTarget | sqltext.Restores), ed.facts.Session != nil:
	case typ == wire.MsgQuery && !ed.route.NoSimple && ed.harmless(body):
		if ed.own.names != nil {
			ed.own.names.Queried()
		}
		ed.b.Statements.MayUndo()
		t.Sent(typ)
		ed.read = false
		return rest
	case typ == wire.MsgParse && ed.mode != Session && ed.own.names != nil && !ed.route.RefusePins && ed.facts.Is(sqltext.Plain):
		if parsed, ok := prepared.ReadParse(body); ok && len(parsed.Name) == 0 && ed.harmless(parsed.Text) {
			if !ed.route.PrepareUnnamed || !ed.reuse(p, parsed.Text, rest) {
				ed.own.names.ParseUnnamed(&ed.b.Statements, parsed.Text, ed.facts)
			}
			ed.stats.Parses++
			ed.read = false
			return ed.plainRun(rest)
		}
	}
	ed.read = true
	return p
}

// harmless reports whether the text of a Query or Parse reaches no code, and no sequence.
func (ed *edit) harmless(text []byte) bool {
	if ed.mode == Session {
		return true
	}
	k := ed.knowledge(ed.b)
	return k.trusted && prepared.Reach(k.Catalog, text).Does == 0
}

// plainRun notes what follows the Parse of the unnamed statement, up to the Sync.
func (ed *edit) plainRun(p []byte) []byte {
	for {
		typ, body, rest := wholeMessage(p)
		switch {
		case typ == wire.MsgBind && len(body) > 1 && body[0] == 0 && body[1] == 0:
			ed.stats.Binds++
		case typ == wire.MsgDescribe && len(body) > 0 && body[0] == wire.ObjectPortal, typ == wire.MsgExecute, typ == wire.MsgSync:
		default:
			return p
		}
		ed.b.Tracker.Sent(typ)
		if p = rest; typ == wire.MsgSync {
			return p
		}
	}
}

// maxPlain is below PostgreSQL's limit for every type of message.
const maxPlain = 8 << 10

// maxPlainText is the same for those that have a text or parameters.
const maxPlainText = 64 << 10

// wholeMessage splits off the first message; typ is 0 if that is incomplete or long.
func wholeMessage(p []byte) (typ byte, body, rest []byte) {
	if len(p) >= wire.HeaderSize {
		if size := messageSize(p); uint(size) <= uint(len(p)-wire.HeaderSize) &&
			(size <= maxPlain || size <= maxPlainText && (p[0] == wire.MsgQuery || p[0] == wire.MsgParse || p[0] == wire.MsgBind)) {
			return p[0], p[wire.HeaderSize:][:size], p[wire.HeaderSize+size:]
		}
	}
	return 0, nil, p
}
