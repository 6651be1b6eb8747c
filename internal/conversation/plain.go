package conversation

import "fencepost/internal/wire"

// Most answers are plain: they are the rows, or the success, of a message of the holder, and say nothing about the session. This file
// notes a whole series of them in one go.

// ReceivedPlain does what Passed and Received would for as many answers from the first on as are plain. It returns their number, and
// whether there are rows among them.
func (c *Conversation) ReceivedPlain(answers Answers) (n int, hasRows bool) {
	hasCopy := c.copying != noCopy || c.hasEarlyCopy || c.MayOweReady()
	if hasCopy || c.hasLostTrack || c.stream.missing > 0 {
		return 0, false
	}
	open, head, size := c.open.messages, c.open.head, 0
plain:
	for ; n < len(answers) && uint(head) < uint(len(open)); n++ {
		a, next := &answers[n], open[head]
		switch {
		case next.Owner != Holder, a.IsUnfinished:
			break plain
		case a.Type == wire.MsgDataRow:
			hasRows = true
		case a.Type == wire.MsgCommandComplete && !hasPlainTag(a.Bytes):
			break plain
		case ends[a.Type] == next.Type:
			head++
		case next.Type != wire.MsgQuery, a.Type != wire.MsgRowDescription && a.Type != wire.MsgCommandComplete:
			break plain
		}
		size += len(a.Bytes)
	}
	c.open.head = head
	c.stream.position += uint64(size)
	return n, hasRows
}

// hasPlainTag reports whether a CommandComplete is that of a SELECT, INSERT, UPDATE, DELETE or BEGIN.
func hasPlainTag(message []byte) bool {
	if len(message) < wire.HeaderSize+4 {
		return false
	}
	tag := message[wire.HeaderSize : wire.HeaderSize+4]
	return string(tag) == "SELE" || string(tag) == "INSE" || string(tag) == "UPDA" || string(tag) == "DELE" || string(tag) == "BEGI"
}
