package conversation

import (
	"slices"

	"fencepost/internal/wire"
)

// A trailer is a request of Fencepost's own that travels behind the holder's messages, and ends with a Sync. Its messages are not among the
// pending ones, so all that a Conversation says about open requests and transactions stays true for the holder's client.

// An AnswerHandler gets the answers to a trailer, up to and including its ReadyForQuery.
type AnswerHandler interface {
	Answered(a *Answer)
}

type trailer struct {
	// position is the position (see PendingPositions) of the first message that is sent after the trailer.
	position uint32
	handler  AnswerHandler
}

// EndsWithRequest reports whether the last message sent is unanswered, and will certainly be answered with one ReadyForQuery unless a COPY
// begins.
func (c *Conversation) EndsWithRequest() bool {
	isUncertain := c.hasLostTrack || c.copying != noCopy || c.MaySendExtraReadyForQuery()
	awaitsReady := !c.pending.isEmpty() && endsRequest(c.pending.last().Type)
	return awaitsReady && !isUncertain && !c.NeedsSync()
}

// NoteSentTrailer records a trailer. Either EndsWithRequest or IsBetweenRequests must be true, and no pending message may begin a COPY.
func (c *Conversation) NoteSentTrailer(handler AnswerHandler) {
	_, next := c.PendingPositions()
	c.trailers = append(c.trailers, trailer{position: next, handler: handler})
}

// AwaitsTrailer reports whether a trailer is unanswered.
func (c *Conversation) AwaitsTrailer() bool { return len(c.trailers) > 0 }

// LacksOnlyTrailer reports whether the answers, which have not been recorded yet, complete all that was sent except for a final trailer.
func (c *Conversation) LacksOnlyTrailer(answers Answers) bool {
	if _, next := c.PendingPositions(); len(c.trailers) != 1 || c.trailers[0].position != next {
		return false
	}
	var readies, requests int
	for i := range answers {
		switch answers[i].Type {
		case wire.MsgReadyForQuery:
			readies++
		case wire.MsgErrorResponse:
			if c.InPrelude() { // The server skips a Query after it, so a ReadyForQuery may be the trailer's.
				return false
			}
		}
	}
	if readies == 0 {
		return false
	}
	for _, m := range c.pending.all() {
		if endsRequest(m.Type) {
			requests++
		}
	}
	return readies == requests
}

// IsTrailerNext reports whether the server has answered all messages before the oldest trailer. Its next answers must then go to
// NoteTrailerAnswer, unless they are asynchronous or end the connection.
func (c *Conversation) IsTrailerNext() bool {
	if len(c.trailers) == 0 || !c.AtMessageBoundary() {
		return false
	}
	head, _ := c.PendingPositions()
	return head == c.trailers[0].position
}

// NextTrailerHandler returns the handler of the oldest trailer. AwaitsTrailer must be true.
func (c *Conversation) NextTrailerHandler() AnswerHandler { return c.trailers[0].handler }

// NoteTrailerAnswer consumes an answer to the oldest trailer, and hands it to the trailer's handler. It reports whether that was the
// trailer's last answer.
func (c *Conversation) NoteTrailerAnswer(a *Answer) (isLast bool) {
	c.AdvanceStreamPast(a)
	c.trailers[0].handler.Answered(a)
	if a.Type != wire.MsgReadyForQuery {
		return false
	}
	c.trailers = slices.Delete(c.trailers, 0, 1)
	return true
}
