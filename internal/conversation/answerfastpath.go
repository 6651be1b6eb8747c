package conversation

import "fencepost/internal/wire"

// Most answers are ordinary: they are result rows or report the success of a message that the connection's holder sent, and they say
// nothing about the session. This file records a whole series of ordinary answers in one call.

// ConsumeOrdinaryAnswers has the effect of AdvanceStreamPast and MatchAnswerToPending for the leading answers that are ordinary. An ordinary
// answer is a result of one of the holder's messages that says nothing about the session. ConsumeOrdinaryAnswers returns the number of
// answers consumed, and whether they include rows. In rare states, such as during a COPY, it consumes nothing. The caller must handle the
// remaining answers one by one.
func (c *Conversation) ConsumeOrdinaryAnswers(answers Answers) (n int, hasRows bool) {
	hasCopy := c.copying != noCopy || c.hasEarlyCopy || c.MaySendExtraReadyForQuery()
	if hasCopy || c.hasLostTrack || c.stream.missingBytes > 0 {
		return 0, false
	}
	open, head, size := c.pending.messages, c.pending.head, 0
plain:
	for ; n < len(answers) && uint(head) < uint(len(open)); n++ {
		a, next := &answers[n], open[head]
		switch {
		case next.Owner != OwnerHolder, a.IsUnfinished:
			break plain
		case a.Type == wire.MsgDataRow:
			hasRows = true
		case a.Type == wire.MsgCommandComplete && !hasOrdinaryTag(a.Bytes):
			break plain
		case messageCompletedBy[a.Type] == next.Type:
			head++
		case next.Type != wire.MsgQuery, a.Type != wire.MsgRowDescription && a.Type != wire.MsgCommandComplete:
			break plain
		}
		size += len(a.Bytes)
	}
	c.pending.head = head
	c.stream.position += uint64(size)
	return n, hasRows
}

// hasOrdinaryTag reports whether the command tag of a CommandComplete message is SELECT, INSERT, UPDATE, DELETE or BEGIN.
func hasOrdinaryTag(message []byte) bool {
	if len(message) < wire.HeaderSize+4 {
		return false
	}
	tag := message[wire.HeaderSize : wire.HeaderSize+4]
	return string(tag) == "SELE" || string(tag) == "INSE" || string(tag) == "UPDA" || string(tag) == "DELE" || string(tag) == "BEGI"
}
