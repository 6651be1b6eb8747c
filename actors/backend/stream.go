package backend

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"time"

	"fencepost/internal/eventloop"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// maxCarry bounds the body of a message that is looked at whole. Longer ones are passed on unread.
const maxCarry = 64 << 10

var (
	errDesync  = errors.New("the server's answers do not match what was asked")
	errGoodbye = errors.New("the server ended an idle connection")
)

// OnData implements eventloop.Handler.
func (b *Backend) OnData(_ eventloop.Conn, p []byte) {
	if guardsWrite(b) {
		receiveGuarded(b, p)
		return
	}
	receive(b, p)
}

// receive takes a chunk of the server's bytes.
func receive(b *Backend, p []byte) {
	if b.Detour.Wary && turnsBack(b, p) {
		return
	}
	if b.phase == held && b.Journal.Open && len(p) > 0 && p[len(p)-1] == 0 { // so ends an error or a notice, and no ReadyForQuery
		if w := findLastWord(b.scanner, p, b.Diverted); w.code != "" {
			withhold(b, p, w)
			return
		}
	}
	deliver(b, p)
}

// deliver notes what the server has sent and passes it on.
func deliver(b *Backend, p []byte) {
	for len(p) > 0 && b.phase != gone {
		out, seen := p, Seen{}
		var n int
		var err error
		preceded := b.Preceding()
		if preceded || (b.Tracker.Watched() || b.Listens || p[0] == wire.MsgErrorResponse || p[0] == wire.MsgParameterStatus) && b.scanner.AtBoundary() && apart(b, p) {
			out, n, err = b.edit(p, &seen)
		} else if n, err = b.scan(p, &seen); err == nil {
			out = p[:n]
		}
		if n == 0 && err == nil {
			b.conn.Stash(p)
			return
		}
		if err != nil {
			b.Journal.Garbled = true
			if !errors.Is(err, errGoodbye) {
				b.deps.Log.Error().Err(err).Uint64("backend", b.ID).Str("host", b.target.Host).Msg("server protocol violation")
			}
			b.end(false, err)
			return
		}
		switch b.phase {
		case held:
			if b.prelude.muted && len(out) > 0 {
				out = unreported(b, out, &seen)
			}
			if b.screen != nil && !seen.Skipped {
				out = screened(b, out, &seen)
				b.holder.ServerData(out, seen)
			} else if len(out) > 0 || seen.Described || seen.Skipped || preceded && !b.Preceding() && n == len(p) {
				b.holder.ServerData(out, seen)
			}
		case cleaning:
			b.cleanProgress(seen)
		case fencing:
			if seen.Ready > 0 {
				b.fenceDone()
			}
		}
		p = p[n:]
	}
}

// scan notes the messages in p in the tracker and picks up what concerns the connection itself. It stops behind a
// ReadyForQuery after which nothing is owed: the holder may give the backend back there, and what follows is then not its
// client's (a FATAL error of a server that ends, above all), and before an answer that the client does not get as it is. n is
// how far it got.
func (b *Backend) scan(p []byte, seen *Seen) (n int, err error) {
	var f wire.Fragment
	edits := b.Tracker.Watched() || b.Listens // only a holder begins that
scan:
	for n < len(p) {
		if (edits || p[n] == wire.MsgErrorResponse || p[n] == wire.MsgParameterStatus && b.Diverted) && b.scanner.AtBoundary() && breaksOff(b, p[n:]) {
			break
		}
		k, err := b.scanner.Scan(p[n:], &f)
		if err != nil {
			return n, err
		}
		n += k
		if f.First && f.Len > maxShort && !mayBeLong(f.Type) {
			return n, fmt.Errorf("%w: %d bytes of type %q", errDesync, f.Len, f.Type)
		}
		switch f.Type {
		case wire.MsgDataRow, wire.MsgCopyData:
			if b.phase == idle || b.phase == fencing {
				if err := b.unheldRow(&f, seen); err != nil {
					return n, err
				}
			}
			seen.Rows = true
		case 0:
		case wire.MsgReadyForQuery, wire.MsgParameterStatus, wire.MsgErrorResponse:
			if err := b.whole(&f, seen); err != nil {
				return n, err
			}
			if f.Type == wire.MsgReadyForQuery && f.Last && b.phase != idle && (b.Tracker.Idle() || b.prelude.muted) {
				seen.Boundary = true
				return n, nil
			}
		default:
			if edits && f.First && b.Statements.Describes(f.Type) {
				b.Statements.Described(f.Type, f.Body)
			}
			if f.First && !b.received(f.Type) {
				return n, fmt.Errorf("%w: unexpected %q", errDesync, f.Type)
			}
			if f.Type == wire.MsgNoticeResponse || f.Type == wire.MsgCommandComplete && (telling(&f) || behindDDL(b, seen)) {
				if err := b.whole(&f, seen); err != nil {
					return n, err
				}
				if seen.Cleared || seen.Channels != 0 { // the holder must know before what follows is noted
					break scan
				}
			}
		}
	}
	seen.Boundary = b.scanner.AtBoundary()
	return n, nil
}

// breaksOff reports whether scan stops in front of the message that p begins with.
func breaksOff(b *Backend, p []byte) bool {
	return apart(b, p) || readyInPieces(b, p) || p[0] == wire.MsgErrorResponse && errorInPieces(b, p)
}

// maxShort is the longest message of a type that is never long. Without it a server that does not speak the protocol (an
// HTTP error page) would be waited for until gigabytes had come.
const maxShort = 30000

// mayBeLong is libpq's rule for the same (VALID_LONG_MESSAGE_TYPE in fe-protocol3.c), and the description of a statement with many
// parameters, which other drivers take.
func mayBeLong(typ byte) bool {
	switch typ {
	case wire.MsgRowDescription, wire.MsgDataRow, wire.MsgCopyData, wire.MsgFunctionCallResponse, wire.MsgErrorResponse,
		wire.MsgNoticeResponse, wire.MsgNotificationResponse, wire.MsgParameterDescription:
		return true
	}
	return false
}

// received notes a message in the tracker. Without a holder only asynchronous messages are allowed.
func (b *Backend) received(typ byte) bool {
	switch b.phase {
	case idle:
		return typ == wire.MsgNoticeResponse || typ == wire.MsgNotificationResponse
	case fencing:
		return answersFence(typ) && b.Tracker.Received(typ)
	}
	return b.Statements.Answered(typ)
}

// unheldRow takes a row while the backend has no holder: only a fence has asked for one.
func (b *Backend) unheldRow(f *wire.Fragment, seen *Seen) error {
	if b.phase == idle || f.Type != wire.MsgDataRow {
		return fmt.Errorf("%w: rows without a query", errDesync)
	}
	return b.whole(f, seen)
}

// whole looks at a message whose body matters, which may have come in pieces.
func (b *Backend) whole(f *wire.Fragment, seen *Seen) error {
	body := f.Body
	if !f.First || !f.Last {
		if f.First {
			b.carry, b.carried = b.carry[:0], f.Len <= maxCarry
		}
		if b.carried {
			b.carry = append(b.carry, f.Body...)
		}
		if !f.Last {
			return nil
		}
		body = b.carry
		if !b.carried {
			body = nil
		}
		b.carry = nil
	}
	switch f.Type {
	case wire.MsgReadyForQuery:
		if len(body) != 1 || b.phase == idle || !b.Tracker.Ready(body[0]) {
			return fmt.Errorf("%w: unexpected ReadyForQuery", errDesync)
		}
		if b.phase == fencing && body[0] != wire.TxIdle {
			return fmt.Errorf("%w: a transaction that no client began", errDesync)
		}
		if b.Tracker.AtRest() {
			b.Statements.Rested()
			b.unwanted = false
			b.StandbyWrites.Pending = false
		}
		b.dropCheck()
		b.lastCode = "" // a warning was no announcement: a server that ends is not ready for anything
		seen.Ready++
	case wire.MsgParameterStatus:
		b.parameterStatus(body, seen)
	case wire.MsgErrorResponse:
		return b.errorResponse(body, seen)
	case wire.MsgNoticeResponse:
		return b.notice(body)
	case wire.MsgCommandComplete:
		tag := bytes.TrimSuffix(body, []byte{0})
		b.Undone = b.Undone || string(tag) == "ROLLBACK"
		seen.Cleared = b.Statements.Completed(tag) || seen.Cleared
		seen.Set = seen.Set || string(tag) == "SET" || string(tag) == "LOAD"
		seen.Defined = seen.Defined || bytes.HasPrefix(tag, []byte("CREATE")) || bytes.HasPrefix(tag, []byte("ALTER")) || string(tag) == "DO"
		b.Dropped = b.Dropped || bytes.HasPrefix(tag, []byte("DROP")) || bytes.HasPrefix(tag, []byte("GRANT")) || bytes.HasPrefix(tag, []byte("REVOKE"))
		seen.Logins = seen.Logins || changesLogins(tag)
		seen.noteChannels(tag)
		seen.noteEnd(tag)
	case wire.MsgDataRow:
		b.fenceRow(body)
	}
	return nil
}

func (b *Backend) parameterStatus(body []byte, seen *Seen) {
	name, value, ok := wire.ParameterStatus(body)
	if !ok {
		return
	}
	switch string(name) {
	case hotStandby, "default_transaction_read_only": // PostgreSQL 14 and newer report them
		// A client's own SET is reported, too, and costs one needless fence. A fence's answer covers the fence's own changes.
		b.proof = nil
	}
	if string(name) == hotStandby {
		b.promotion.outOfRecovery = string(value) == "off"
		if b.promotion.outOfRecovery {
			b.send(&Promoted{Backend: b, At: time.Now()})
		}
	}
	before := b.Params
	b.Told = b.reported.after(b.deps.Names, b.Told, body)
	seen.Params = seen.Params || b.Params != before
}

func (b *Backend) errorResponse(body []byte, seen *Seen) error {
	seen.Failed, b.Undone = true, true
	e := wire.ParseError(body)
	fatal := e != nil && (e.Severity == "FATAL" || e.Severity == "PANIC")
	if fatal {
		b.lastCode, b.farewell = e.Code, true
	}
	if b.phase == idle || fatal && b.phase != held { // the socket may stay open for a while, and the lane must stop granting it
		code := "?"
		if e != nil {
			code = e.Code
		}
		return fmt.Errorf("%w: %s", errGoodbye, code)
	}
	if e != nil && e.Code == pgerr.ReadOnlyTransaction && !b.Journal.Guarded {
		b.hint(e.Code)
	}
	if e != nil && b.Diverted {
		_, b.Detour.Repeats = refusal(e.Code, body)
	}
	if b.phase == fencing && e != nil {
		b.fence.fail(e)
	}
	b.Statements.Answered(wire.MsgErrorResponse)
	return nil
}

// notice looks for a server that announces its end: an immediate shutdown and a crash are warnings, after which the
// connection ends without a word.
func (b *Backend) notice(body []byte) error {
	f, _ := wire.ErrorFields(body)
	if string(f.Severity) != "WARNING" {
		return nil
	}
	switch code := string(f.Code); code {
	case pgerr.AdminShutdown, pgerr.CrashShutdown:
		if b.lastCode == "" {
			b.lastCode = code
		}
		b.hint(code)
		if b.phase == idle {
			return fmt.Errorf("%w: %s", errGoodbye, code)
		}
	}
	return nil
}

// hint raises doubt for what the server has said, which clients may have brought about, and tells the lane unless there
// was such a hint lately.
func (b *Backend) hint(code string) {
	if b.target.Doubt == nil {
		return
	}
	if at := time.Now(); b.target.Doubt(at) {
		b.send(&Hinted{Backend: b, Code: code, At: at})
	}
}

// OnDrained implements eventloop.Handler.
func (b *Backend) OnDrained(eventloop.Conn) {
	if b.phase == held {
		b.holder.ServerDrained()
	}
}

// OnClosed implements eventloop.Handler.
func (b *Backend) OnClosed(_ eventloop.Conn, err error) {
	if errors.Is(err, io.EOF) {
		err = errors.New("server closed the connection")
	}
	b.end(b.terminated, err)
}
