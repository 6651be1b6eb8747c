package frontend

import (
	"fencepost/actors/backend/prepared"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// notePlain is the short way of relay for the two usual requests to a server at rest: a harmless Query, and a SELECT as the unnamed
// statement. It notes the messages at the front of p that no rule would change, and returns the others
// (docs/decisions/0029-cost-of-a-client.md).
func notePlain(f *Frontend, p []byte) (rest []byte) {
	t := &f.backend.Tracker
	if !f.scanner.AtBoundary() || !t.AtRest() || f.own.way != nil || f.listening != nil || f.route.MaxPacket > 0 {
		return p
	}
	switch typ, body, rest := wholeMessage(p); {
	case typ == wire.MsgQuery && !f.route.NoSimple && state.Harmless(body):
		if f.names != nil {
			f.names.Queried()
		}
		t.Sent(typ)
		return rest
	case typ == wire.MsgParse && f.mode != Session && f.names != nil && !f.route.RefusePins:
		if parsed, ok := prepared.ReadParse(body); ok && len(parsed.Name) == 0 && state.OneSelect(parsed.Text) {
			f.names.ParseUnnamed(&f.backend.Statements, parsed.Text)
			f.stats.Parses++
			return notePlainRun(f, rest)
		}
	}
	return p
}

// notePlainRun notes what follows the Parse of the unnamed statement, up to the Sync.
func notePlainRun(f *Frontend, p []byte) []byte {
	for f.names.UnnamedRuns() == nil {
		typ, body, rest := wholeMessage(p)
		switch {
		case typ == wire.MsgBind && len(body) > 1 && body[0] == 0 && body[1] == 0:
			f.stats.Binds++
		case typ == wire.MsgDescribe && len(body) > 0 && body[0] == wire.ObjectPortal, typ == wire.MsgExecute, typ == wire.MsgSync:
		default:
			return p
		}
		f.backend.Tracker.Sent(typ)
		if p = rest; typ == wire.MsgSync {
			break
		}
	}
	return p
}

// maxPlain is below PostgreSQL's limit for every type of message.
const maxPlain = 8 << 10

// wholeMessage splits off the first message; typ is 0 if that is incomplete or long.
func wholeMessage(p []byte) (typ byte, body, rest []byte) {
	if len(p) >= wire.HeaderSize {
		if size := messageSize(p); uint(size) <= uint(min(len(p)-wire.HeaderSize, maxPlain)) {
			return p[0], p[wire.HeaderSize:][:size], p[wire.HeaderSize+size:]
		}
	}
	return 0, nil, p
}
