package backend

import (
	"encoding/binary"
	"fmt"

	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// A server that ends flushes the beginning of its answer together with its last word. A holder with an open Journal gets neither, so
// that it can still replay the request, and tells its client in its own words. Other FATAL errors concern the client's own
// session (a time limit, a protocol violation) and are passed on.

// lastWord is a server's announcement of its end.
type lastWord struct {
	code    string // "" if there is none
	at      int
	certain bool // an error. A warning, which a crash sends, may be a client's own RAISE
	behind  bool // a ReadyForQuery comes before it
}

// findLastWord looks ahead in a chunk. A warning counts only if it is the first one and ends the chunk. diverted: a conflict with recovery is
// the server's own affair too, since the client has not asked for a standby.
func findLastWord(sc wire.Scanner, p []byte, diverted bool) (w lastWord) {
	warned := false
	for w.at < len(p) {
		boundary := sc.AtBoundary()
		m, n, err := sc.Next(p[w.at:])
		if err != nil {
			break
		}
		w.behind = w.behind || m.Type == wire.MsgReadyForQuery
		if boundary && m.Last && (m.Type == wire.MsgErrorResponse || m.Type == wire.MsgNoticeResponse) {
			f, _ := wire.ErrorFields(m.Body)
			code, severity := string(f.Code), string(f.Severity)
			ends := code == pgerr.AdminShutdown || code == pgerr.CrashShutdown
			w.certain = (ends || diverted && code == pgerr.SerializationFailure) && severity == pgerr.SeverityFatal || severity == "PANIC"
			if w.certain || ends && severity == "WARNING" && !warned && w.at+n == len(p) {
				w.code = code
				return w
			}
			warned = warned || ends
		}
		w.at += n
	}
	return lastWord{}
}

// withhold delivers a chunk without its last word, and without the beginning of an answer that the client has nothing of.
func withhold(b *Backend, p []byte, w lastWord) {
	if b.prelude.overrun = b.prelude.overrun || w.at > 0; w.behind || b.Journal.Forwarded {
		deliver(b, p[:w.at])
		p = p[w.at:]
	}
	switch {
	case b.phase != held:
		deliver(b, p)
	case w.certain:
		b.lastCode = w.code
		b.end(false, fmt.Errorf("the server ended the connection: %s", w.code))
	default: // the end of the connection follows, or more bytes, with which these are delivered
		b.lastCode = w.code
		b.hint(w.code)
		b.conn.Stash(p)
	}
}

// errorInPieces reports whether the ErrorResponse that p may begin with must wait for its end: it may be the last word.
func errorInPieces(b *Backend, p []byte) bool {
	if b.phase != held || !b.Journal.Open || !b.scanner.AtBoundary() {
		return false
	}
	if len(p) < wire.HeaderSize {
		return true
	}
	size := binary.BigEndian.Uint32(p[1:])
	return size <= maxCarry && len(p) <= int(size)
}
