package backend

import (
	"encoding/binary"
	"fmt"

	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// A server that shuts down sends a last error or warning, together with whatever it has of its present answer. A client's session gets
// neither. It can then still send the request to another server, or tell its client of the loss in its own words. Other FATAL errors,
// such as a time limit or a protocol violation, concern the client's own session and are passed on.

// lastWord is the message with which a server announces its end.
type lastWord struct {
	code string
	// position is where the message begins in its chunk.
	position int
	// isCertain is set for an error. A warning, which is what a crash sends, may also be a client's own RAISE.
	isCertain bool
	// followsReady is set if a ReadyForQuery comes before it in the chunk.
	followsReady bool
}

// findLastWord looks ahead in a chunk, with a copy of the connection's scanner. A warning counts only if it is the first one and ends
// the chunk. A FATAL error also counts if isStandbysOwn reports true for its SQLSTATE.
func findLastWord(scanner wire.Scanner, p []byte, isStandbysOwn func(code string) bool) (lastWord, bool) {
	followsReady := false
	sawShutdownCode := false
	for position := 0; position < len(p); {
		beginsHere := scanner.AtBoundary()
		m, n, err := scanner.Next(p[position:])
		if err != nil {
			break // the real scanner finds the same error
		}
		followsReady = followsReady || m.Type == wire.MsgReadyForQuery
		hasFields := m.Type == wire.MsgErrorResponse || m.Type == wire.MsgNoticeResponse
		if hasFields && beginsHere && m.Last {
			fields, _ := wire.ErrorFields(m.Body)
			code, severity := string(fields.Code), string(fields.Severity)
			isShutdown := announcesShutdown(code)
			concernsServer := isShutdown || isStandbysOwn(code) // and not the client's own session
			isCertain := severity == "PANIC" || severity == pgerr.SeverityFatal && concernsServer
			isFirstWarning := isShutdown && severity == "WARNING" && !sawShutdownCode
			if isCertain || isFirstWarning && position+n == len(p) {
				return lastWord{code: code, position: position, isCertain: isCertain, followsReady: followsReady}, code != ""
			}
			sawShutdownCode = sawShutdownCode || isShutdown
		}
		position += n
	}
	return lastWord{}, false
}

// withholdLastWord delivers a chunk without its last word. It also withholds the beginning of an answer that the client has nothing of yet.
func (b *Backend) withholdLastWord(p []byte, word lastWord) {
	if word.position > 0 {
		b.prelude.answersWithheld = true
	}
	if word.followsReady || b.holding.lease.AnswerHasBegun() {
		b.deliver(p[:word.position])
		p = p[word.position:]
	}
	if b.phase != held { // the holder has its answer and has left
		b.deliver(p)
		return
	}
	b.noteLastWord(p, word)
}

// noteLastWord takes the bytes that are withheld, which include the last word.
func (b *Backend) noteLastWord(p []byte, word lastWord) {
	b.lastCode = word.code
	if word.isCertain {
		b.end(false, fmt.Errorf("the server ended the connection: %s", word.code))
		return
	}
	// Either the end of the connection follows, or more bytes, with which these are then delivered.
	b.hint(word.code)
	b.conn.Stash(p)
}

// awaitsRestOfError reports whether p begins with an incomplete ErrorResponse that may turn out to be the last word.
func (b *Backend) awaitsRestOfError(p []byte) bool {
	if p[0] != wire.MsgErrorResponse || b.holding.lease == nil {
		return false
	}
	if len(p) < wire.HeaderSize {
		return true
	}
	size := binary.BigEndian.Uint32(p[1:])
	return size <= maxReadBody && len(p) <= int(size)
}
