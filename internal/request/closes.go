package request

import (
	"bytes"
	"slices"
	"unicode/utf8"

	"fencepost/internal/wire"
)

// Drivers close statements and portals whenever their caches or garbage collectors are done with them, so a Close can stand anywhere in
// a request. pgjdbc sends such messages in front of the Query with its BEGIN, and newer versions put a Sync in between. This file looks
// past them, because they have no effect on what the request does to its transaction.

// isInfallibleClose reports whether the message is a Close that every server accepts, in any state of its transaction. A name that
// does not exist is no error, but one that is invalid in the client's encoding is.
func (m Message) isInfallibleClose() bool {
	if m.Type != wire.MsgClose || !m.HasValidSize() {
		return false
	}
	object, wellFormed := m.Object()
	hasValidKind := object.IsStatement() || object.Kind == wire.ObjectPortal
	isASCII := !slices.ContainsFunc(object.Name, func(b byte) bool { return b >= utf8.RuneSelf })
	return wellFormed && hasValidKind && isASCII
}

// firstCloses returns the length of the infallible Close messages that p begins with, and the message after them. That message has
// the type 0 if its header has not arrived.
func firstCloses(p []byte) (length int, next Message) {
	for {
		next, _ = First(p[length:])
		if !next.isInfallibleClose() {
			return length, next
		}
		length += next.Len()
	}
}

// ClosesBeforeQuery returns the Close messages that p begins with, if they cannot fail and a Query follows them. Otherwise it returns nil.
func ClosesBeforeQuery(p []byte) []byte {
	length, next := firstCloses(p)
	if next.Type != wire.MsgQuery {
		return nil
	}
	return p[:length]
}

// LeadingClosesLen returns the length of the Close messages at the front of p that belong to no later batch, because a Sync or a Query
// follows them. It includes those Syncs. None of these messages can fail, and the server answers each with exactly one message.
func LeadingClosesLen(p []byte) (total int) {
	for {
		length, next := firstCloses(p[total:])
		switch {
		case length > 0 && next.Type == wire.MsgSync && next.Size == 0:
			total += length + next.Len()
		case next.Type == wire.MsgQuery:
			return total + length
		default:
			return total
		}
	}
}

// maxBareMessages is the most messages that a Bare request has, apart from its Close messages.
const maxBareMessages = 5

// mayBeBareWithCloses reports whether p has a Close among the messages that could be those of a Bare request.
func mayBeBareWithCloses(p []byte) bool {
	for range maxBareMessages {
		m, hasHeader := First(p)
		if !hasHeader || !m.IsWhole() || !m.NeedsSync() {
			return false
		}
		if m.Type == wire.MsgClose {
			return true
		}
		p = p[m.Len():]
	}
	return false
}

// readBareWithCloses is ReadBare for such a request.
func (r *Reader) readBareWithCloses(p []byte, prepared Prepared) (Bare, bool) {
	var others []byte
	var closed [][]byte
	var isBound, hasRun, closesPortal bool
	for len(p) > 0 {
		m, hasHeader := First(p)
		if !hasHeader || !m.IsWhole() {
			return Bare{}, false
		}
		isLast := m.Len() == len(p)
		object, _ := m.Object()
		switch {
		case !m.isInfallibleClose() || isLast: // A Close at the end begins another request.
			others = append(others, p[:m.Len()]...)
		case object.IsStatement():
			closed = append(closed, Significant(object.Name))
		case len(object.Name) == 0 && isBound && !hasRun:
			return Bare{}, false
		case len(object.Name) == 0:
			closesPortal = hasRun
		}
		switch m.Type {
		case wire.MsgParse: // It makes a new unnamed statement.
			closed = slices.DeleteFunc(closed, func(name []byte) bool { return len(name) == 0 })
		case wire.MsgBind:
			bind, _ := m.Bind()
			if slices.ContainsFunc(closed, func(name []byte) bool { return bytes.Equal(name, Significant(bind.Statement)) }) {
				return Bare{}, false
			}
			isBound = true
		case wire.MsgExecute:
			hasRun = true
		}
		p = p[m.Len():]
	}
	bare, isBare := r.readBareWithoutCloses(others, prepared)
	bare.Closed = closed
	bare.ClosesPortal = closesPortal
	return bare, isBare
}
