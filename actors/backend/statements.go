package backend

import (
	"encoding/binary"

	"fencepost/actors/backend/prepared"
	"fencepost/actors/backend/session"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// Reuse is what has become of the Parse in a holder's request, until the server's first answers have shown whether that will do.
type Reuse struct {
	How  prepared.Reuse
	Held []byte // answers that do not show it yet
}

// maxEdited bounds an answer that is swallowed: the longest is the description of a statement with as many parameters, or columns, as
// PostgreSQL allows.
const maxEdited = 512 << 10

var deallocated = wire.AppendCommandComplete(nil, "DEALLOCATE")

// apart reports whether the message that p begins with is not passed on with others: the client must not get it as it is, or it must be
// seen whole and is not.
func apart(b *Backend, p []byte) bool {
	switch typ := p[0]; {
	case b.Statements.Edited(typ):
		return true
	case typ == wire.MsgNotificationResponse:
		return b.Listens && b.phase == held
	case typ == wire.MsgParameterStatus:
		return b.Diverted && b.phase == held
	case typ == wire.MsgErrorResponse:
		body, whole := wholeBody(p)
		return whole && b.Statements.Misnames(body)
	case b.Statements.Describes(typ):
		_, whole := wholeBody(p)
		return !whole
	}
	return false
}

// wholeBody is the body of the message that p begins with, if all of it is there.
func wholeBody(p []byte) (body []byte, whole bool) {
	if len(p) < wire.HeaderSize {
		return nil, false
	}
	n := 1 + int(binary.BigEndian.Uint32(p[1:]))
	if n < wire.HeaderSize || n > len(p) {
		return nil, false
	}
	return p[wire.HeaderSize:n], true
}

// edit takes such a message, of n bytes, and returns what the client gets for it. n is 0 while it is incomplete.
func (b *Backend) edit(p []byte, seen *Seen) (out []byte, n int, err error) {
	if len(p) < wire.HeaderSize {
		return nil, 0, nil
	}
	n = 1 + int(binary.BigEndian.Uint32(p[1:]))
	if n < wire.HeaderSize || n > maxEdited {
		return nil, n, errDesync
	}
	if len(p) < n {
		return nil, 0, nil
	}
	if seen.Boundary = true; b.Preceding() {
		out, err = preluded(b, p[:n], seen)
		return out, n, err
	}
	if p[0] == wire.MsgNotificationResponse {
		seen.Channels = Notified
		return p[:n], n, nil
	}
	if body := p[wire.HeaderSize:n]; p[0] == wire.MsgParameterStatus {
		if b.parameterStatus(body, seen); conceals(b, body) {
			return nil, n, nil
		}
		return p[:n], n, nil
	}
	head := b.Tracker.Head()
	if p[0] == wire.MsgErrorResponse {
		body := p[wire.HeaderSize:n]
		out = p[:n]
		if f, _ := wire.ErrorFields(body); string(f.Severity) == pgerr.SeverityError {
			if e := b.Statements.Refusal(string(f.Code)); e != nil {
				out = wire.AppendError(nil, e)
			} else if b.Statements.Misnames(body) {
				out = b.Statements.Renamed(body)
			}
		}
		seen.Failed = true
		return out, n, b.errorResponse(body, seen)
	}
	if head == session.InjectedDescribe {
		b.Statements.Described(p[0], p[wire.HeaderSize:n])
	}
	if !b.Statements.Answered(p[0]) {
		return nil, n, errDesync
	}
	seen.Described = head == session.InjectedDescribe && !b.Statements.Asked()
	if head == session.Deallocate {
		out = deallocated
	}
	return out, n, nil
}

// telling looks at the beginning of a command tag: does it concern statements, channels, the catalog, or what was done before?
func telling(f *wire.Fragment) bool {
	if !f.First || !f.Last {
		return true
	}
	if len(f.Body) < 4 {
		return string(f.Body) == "DO\x00"
	}
	switch string(f.Body[:4]) {
	case "DEAL", "DISC", "PREP", "ROLL", "LIST", "UNLI", "SET\x00", "LOAD", "CREA", "ALTE", "DROP", "GRAN", "REVO":
		return true
	case "COMM":
		return string(f.Body) == "COMMIT PREPARED\x00"
	}
	return false
}

// changesLogins reports whether a command tag is that of a statement after which logins may fare differently.
func changesLogins(tag []byte) bool {
	switch string(tag) {
	case "CREATE DATABASE", "ALTER DATABASE", "DROP DATABASE", "ALTER ROLE", "DROP ROLE":
		return true
	}
	return false
}
