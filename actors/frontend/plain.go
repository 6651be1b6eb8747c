package frontend

import (
	"time"

	"fencepost/actors/backend/prepared"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// plain is the short way of relay for the usual messages to a server at rest: harmless Queries, and plain DML, BEGIN and COMMIT as the unnamed
// statement. It notes the messages at the front of p that no rule would change, and returns the others
// (docs/decisions/0029-cost-of-a-client.md). u is what may become of the block; counted says whether they count for SHOW QUERIES.
func (ed *edit) plain(p []byte, u *unanswered, counted bool) (rest []byte) {
	b, t := ed.b, &ed.b.Tracker
	if !t.AtRest() || ed.own.way != nil || ed.route.MaxPacket > 0 || b.Detour.Block {
		return p
	}
	now, known := time.Duration(ed.now()), statementsOf(ed.client, ed.own)
	parsed := false // the unnamed statement, since the last Sync: else it may have been skipped
	for first := true; len(p) > 0; first, p = false, rest {
		var typ byte
		var body []byte
		switch typ, body, rest = wholeMessage(p); {
		case typ == wire.MsgQuery:
			if parsed = false; !ed.plainQuery(p, body) {
				return p
			}
			t.Sent(typ)
		case typ == wire.MsgParse:
			if parsed = ed.plainParse(p, body, rest, first); !parsed {
				return p
			}
		case !parsed:
			return p
		case typ == wire.MsgBind && len(body) > 1 && body[0] == 0 && body[1] == 0:
			if ed.stats.Binds++; !ed.facts.Is(sqltext.Plain) {
				b.Statements.MayUndo()
			}
			t.Sent(typ)
		case typ == wire.MsgDescribe && len(body) > 0 && body[0] == wire.ObjectPortal, typ == wire.MsgExecute, typ == wire.MsgSync:
			parsed = typ != wire.MsgSync
			t.Sent(typ)
		default:
			return p
		}
		m := wire.Fragment{Type: typ, First: true, Last: true, Len: len(body), Body: body}
		ed.noteWrite(&m)
		if *u&mayCommit == 0 {
			*u = u.with(&m, ed.facts.Block)
		}
		if counted {
			b.Usage.SentWhole(&m, now, known, ed.hint())
		}
		if b.Diverted && (typ == wire.MsgQuery || typ == wire.MsgSync) { // the gate has the next request wait
			return rest
		}
	}
	return p
}

// plainText reads the Query or Parse that p begins with, and reports whether it leaves the session alone. If not, look need not read it again.
func (ed *edit) plainText(p []byte) bool {
	if !ed.read {
		ed.said, ed.read = ed.sessions.readings.read(p), true
	}
	return ed.facts.Session == nil && !ed.facts.Is(sqltext.SetsTarget|sqltext.Restores)
}

func (ed *edit) plainQuery(p, body []byte) bool {
	if !ed.plainText(p) || ed.route.NoSimple || !ed.harmless(body, false) {
		return false
	}
	if ed.own.names != nil {
		ed.own.names.Queried()
	}
	ed.b.Statements.MayUndo()
	ed.read = false
	return true
}

// plainParse is for one in front of rest. first: nothing was noted before it.
func (ed *edit) plainParse(p, body, rest []byte, first bool) bool {
	if ed.mode == Session || ed.own.names == nil || len(body) == 0 || body[0] != 0 || !ed.plainText(p) || !ed.facts.Is(sqltext.Plain) && !frames(ed.facts) {
		return false
	}
	parsed, ok := prepared.ReadParse(body)
	if !ok || !ed.harmless(parsed.Text, parsed.Typed) {
		return false
	}
	if !first || !ed.route.PrepareUnnamed || !ed.reuse(p, parsed.Text, rest) {
		ed.own.names.ParseUnnamed(&ed.b.Statements, parsed.Text, ed.facts)
	}
	ed.stats.Parses++
	ed.read = false
	return true
}

// harmless reports whether the text that was read last reaches no code, and no sequence. typed: it declares the types of parameters.
func (ed *edit) harmless(text []byte, typed bool) bool {
	if ed.mode == Session || frames(ed.facts) { // as for widen
		return true
	}
	k := ed.knowledge(ed.b)
	return k.trusted && ed.said.reach(k.Catalog, text, typed).Does == 0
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
