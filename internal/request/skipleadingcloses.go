package request

import (
	"bytes"
	"slices"
	"unicode/utf8"

	"fencepost/internal/wire"
)

// Drivers close statements and portals whenever their caches or garbage collectors are done with them, so a Close can appear anywhere in a
// request. pgjdbc sends Close messages in front of the Query with its BEGIN, and newer versions put a Sync in between. The functions in
// this file skip such Close messages, because they have no effect on what the request does to its transaction.

// isInfallibleClose reports whether the message is a Close that every server accepts, in any state of its transaction. A name that
// does not exist is no error, but one that is invalid in the client's encoding is.
func (m Message) isInfallibleClose() bool {
	if m.Type != wire.MsgClose || !m.HasValidSize() {
		return false
	}
	object, wellFormed := m.AsDescribeOrClose()
	hasValidKind := object.IsStatement() || object.Kind == wire.ObjectPortal
	isASCII := !slices.ContainsFunc(object.Name, func(b byte) bool { return b >= utf8.RuneSelf })
	return wellFormed && hasValidKind && isASCII
}

// leadingInfallibleCloses returns the length of the infallible Close messages that p begins with, and the message after them. That message has
// the type 0 if its header has not arrived.
func leadingInfallibleCloses(p []byte) (length int, next Message) {
	for {
		next, _ = FirstMessage(p[length:])
		if !next.isInfallibleClose() {
			return length, next
		}
		length += next.Len()
	}
}

// ClosesBeforeQuery returns the Close messages that p begins with, if they cannot fail and a Query follows them. Otherwise it returns nil.
func ClosesBeforeQuery(p []byte) []byte {
	length, next := leadingInfallibleCloses(p)
	if next.Type != wire.MsgQuery {
		return nil
	}
	return p[:length]
}

// LeadingClosesLen returns the length in bytes of the Close messages at the front of p. It counts only Closes that are followed by a Sync
// or a Query, and so are not part of a later batch. The length includes those Syncs. None of these messages can fail, and the server
// answers each with exactly one message.
func LeadingClosesLen(p []byte) (total int) {
	for {
		length, next := leadingInfallibleCloses(p[total:])
		switch {
		case length > 0 && next.Type == wire.MsgSync && next.BodySize == 0:
			total += length + next.Len()
		case next.Type == wire.MsgQuery:
			return total + length
		default:
			return total
		}
	}
}

// maxBareTxnControlMessages is the most messages in a request that is only a BEGIN, COMMIT or ROLLBACK (a BareTxnControl), not counting its
// Close messages.
const maxBareTxnControlMessages = 5

// mayBeBareWithCloses reports whether p has a Close among its first messages. The request could then be a lone BEGIN, COMMIT or ROLLBACK (a
// BareTxnControl) with Close messages.
func mayBeBareWithCloses(p []byte) bool {
	for range maxBareTxnControlMessages {
		m, hasHeader := FirstMessage(p)
		if !hasHeader || !m.IsComplete() || !m.NeedsSync() {
			return false
		}
		if m.Type == wire.MsgClose {
			return true
		}
		p = p[m.Len():]
	}
	return false
}

// readBareWithCloses parses a request that contains Close messages, and reports whether the rest of it is only a BEGIN, COMMIT or ROLLBACK.
// It implements ReadBareTxnControl for such requests.
func (r *Reader) readBareWithCloses(p []byte, prepared PreparedStatements) (BareTxnControl, bool) {
	var others []byte
	var closed [][]byte
	var isBound, hasRun, closesPortal bool
	for len(p) > 0 {
		m, hasHeader := FirstMessage(p)
		if !hasHeader || !m.IsComplete() {
			return BareTxnControl{}, false
		}
		isLast := m.Len() == len(p)
		object, _ := m.AsDescribeOrClose()
		switch {
		case !m.isInfallibleClose() || isLast: // A Close at the end begins another request.
			others = append(others, p[:m.Len()]...)
		case object.IsStatement():
			closed = append(closed, TruncateName(object.Name))
		case len(object.Name) == 0 && isBound && !hasRun:
			return BareTxnControl{}, false
		case len(object.Name) == 0:
			closesPortal = hasRun
		}
		switch m.Type {
		case wire.MsgParse: // It makes a new unnamed statement.
			closed = slices.DeleteFunc(closed, func(name []byte) bool { return len(name) == 0 })
		case wire.MsgBind:
			bind, _ := m.AsBind()
			if slices.ContainsFunc(closed, func(name []byte) bool { return bytes.Equal(name, TruncateName(bind.Statement)) }) {
				return BareTxnControl{}, false
			}
			isBound = true
		case wire.MsgExecute:
			hasRun = true
		}
		p = p[m.Len():]
	}
	bare, isBare := r.readBareWithoutCloses(others, prepared)
	bare.ClosedStatements = closed
	bare.ClosesPortal = closesPortal
	return bare, isBare
}
