package frontend

import (
	"bytes"

	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// textOf is the text of the Query or Parse that p begins with, whose header is complete, as far as it is there.
func textOf(p []byte) (text []byte, whole bool) {
	size := messageSize(p)
	text = messageBody(p, size)
	whole = len(text) == size
	if p[0] == wire.MsgParse {
		_, text, _ = bytes.Cut(text, []byte{0})
	}
	return text, whole
}

// textFacts reads the Query or Parse that p begins with.
func textFacts(p []byte) sqltext.Facts {
	if len(p) < wire.HeaderSize {
		return sqltext.Unread()
	}
	text, whole := textOf(p)
	if !whole {
		return sqltext.ReadBeginning(text)
	}
	return sqltext.Read(text, nil)
}

// asksSequences reports whether messages call currval or lastval, as far as their texts show it.
func asksSequences(p []byte) bool {
	for p = p[:min(len(p), sqltext.MaxRead)]; len(p) >= wire.HeaderSize; p = p[wire.HeaderSize+len(messageBody(p, messageSize(p))):] {
		if p[0] != wire.MsgQuery && p[0] != wire.MsgParse {
			continue
		}
		if text, _ := textOf(p); sqltext.Read(text, nil).May(sqltext.Sequences) {
			return true
		}
	}
	return false
}
