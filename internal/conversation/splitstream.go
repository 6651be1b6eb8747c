package conversation

import (
	"fmt"
	"slices"

	"fencepost/internal/wire"
)

const (
	// MaxBufferedMessageBytes is the size of the largest message that is buffered until it is complete. A longer message is split into
	// pieces. The limit is enough for the description of a statement with as many parameters or columns as PostgreSQL allows.
	MaxBufferedMessageBytes = 512 << 10
	// minFirstPieceBytes is the minimum size of a long message's first piece. It ensures that the first piece of a long error has the
	// fields that say what kind of error it is.
	minFirstPieceBytes = 1 << 10
	// maxShortMessage is the size limit for the message types that are never long (see mayBeLong). A server may not speak the protocol, and
	// send an HTTP error page for example. Without this limit, Fencepost would then wait for a message of gigabytes.
	maxShortMessage = 30000 + wire.HeaderSize
)

// streamProgress records how much of the server's byte stream has been consumed.
type streamProgress struct {
	position uint64
	// missingBytes is the number of bytes still to come of a partly consumed message. unfinishedType is the type of that message.
	missingBytes   int
	unfinishedType byte
}

// PartialRowMode says what SplitAnswers does with a row of which only a part has arrived.
type PartialRowMode bool

const (
	// BufferPartialRows treats a partial row like any other partial message.
	BufferPartialRows PartialRowMode = false
	// StreamPartialRows returns a partial row at once, as an unfinished Answer. Buffering the row would cost a copy of the next chunk.
	StreamPartialRows PartialRowMode = true
)

// SplitAnswers splits a chunk of the server's bytes into answers, and appends them to answers. rest is the beginning of an incomplete
// message, which the caller must pass again in front of the next chunk. After an error, the result has the answers before the malformed
// message.
//
// SplitAnswers does not change the Conversation, so the caller can look ahead, and can leave answers to be split again later. The caller
// must call AdvanceStreamPast for each answer that it does not leave for later.
func (c *Conversation) SplitAnswers(answers Answers, chunk []byte, rows PartialRowMode) (_ Answers, rest []byte, _ error) {
	if missing := c.stream.missingBytes; missing > 0 && len(chunk) > 0 {
		n := min(missing, len(chunk))
		answers = append(answers, Answer{Type: c.stream.unfinishedType, Bytes: chunk[:n], IsContinuation: true, IsUnfinished: n < missing})
		chunk = chunk[n:]
	}
	return splitChunk(answers, chunk, rows)
}

// SplitMessages is like SplitAnswers, for complete messages that Fencepost has encoded or saved.
func SplitMessages(answers Answers, messages []byte) Answers {
	answers, _, _ = splitChunk(answers, messages, StreamPartialRows) // They are known to be well-formed.
	return answers
}

func splitChunk(answers Answers, chunk []byte, rows PartialRowMode) (_ Answers, rest []byte, _ error) {
	for {
		var n int
		n, chunk = splitWholeMessages(answers[len(answers):cap(answers)], chunk)
		answers = answers[:len(answers)+n]
		if len(chunk) < wire.HeaderSize {
			return answers, chunk, nil
		}
		answerType, size := chunk[0], messageSize(chunk)
		switch {
		case !isValidHeader(answerType, size):
			return answers, chunk, invalidLengthError(answerType, size)
		case size > len(chunk):
			return splitPartialMessage(answers, chunk, rows)
		}
		answers = slices.Grow(answers, 1)
	}
}

// splitWholeMessages stores the answers from chunk in the given slice, and returns their number. It stops when the slice is full, or at a
// message that is incomplete or has an invalid header. It calls only inlined functions, so its variables stay in registers.
func splitWholeMessages(dst Answers, chunk []byte) (n int, rest []byte) {
	for ; n < len(dst) && len(chunk) >= wire.HeaderSize; n++ {
		answerType, size := chunk[0], messageSize(chunk)
		if size > len(chunk) || !isValidHeader(answerType, size) {
			break
		}
		if wire.IsRow(answerType) {
			size += wire.LeadingRowsLen(chunk[size:])
		}
		a := &dst[n]
		a.Bytes = chunk[:size]
		a.Type = answerType
		a.IsContinuation = false
		a.IsUnfinished = false
		chunk = chunk[size:]
	}
	return n, chunk
}

// splitPartialMessage handles the incomplete message at the end of a chunk. It appends an unfinished Answer for a streamed row, and for a
// long message of which at least minFirstPieceBytes have arrived. It returns any other beginning of a message as rest.
func splitPartialMessage(answers Answers, beginning []byte, rows PartialRowMode) (_ Answers, rest []byte, _ error) {
	answerType := beginning[0]
	isLong := messageSize(beginning) > MaxBufferedMessageBytes && len(beginning) >= minFirstPieceBytes
	if isLong || rows == StreamPartialRows && wire.IsRow(answerType) {
		return append(answers, Answer{Type: answerType, Bytes: beginning, IsUnfinished: true}), nil, nil
	}
	return answers, beginning, nil
}

func invalidLengthError(answerType byte, size int) error {
	return fmt.Errorf("invalid length %d of a message of type %q", size-1, answerType)
}

func isValidHeader(answerType byte, size int) bool {
	if size <= maxShortMessage {
		return size >= wire.HeaderSize && answerType != 0
	}
	return size-1 <= wire.MaxMessage && mayBeLong(answerType)
}

// mayBeLong reports whether a message of this type may exceed maxShortMessage. It follows libpq (VALID_LONG_MESSAGE_TYPE in
// fe-protocol3.c), but also allows a long ParameterDescription, for a statement with many parameters, because other drivers accept it.
func mayBeLong(answerType byte) bool {
	switch answerType {
	case wire.MsgRowDescription, wire.MsgDataRow, wire.MsgCopyData, wire.MsgFunctionCallResponse, wire.MsgErrorResponse,
		wire.MsgNoticeResponse, wire.MsgNotificationResponse, wire.MsgParameterDescription:
		return true
	}
	return false
}

// AdvanceStreamPast advances the stream past a, which must be the next answer. The caller must not pass its bytes to SplitAnswers again.
func (c *Conversation) AdvanceStreamPast(a *Answer) {
	c.stream.position += uint64(len(a.Bytes))
	switch {
	case a.IsContinuation:
		c.stream.missingBytes -= len(a.Bytes)
	case a.IsUnfinished:
		c.stream.missingBytes = messageSize(a.Bytes) - len(a.Bytes)
		c.stream.unfinishedType = a.Type
	}
}

// BytesConsumed returns the total size of all answers that have been consumed.
func (c *Conversation) BytesConsumed() uint64 { return c.stream.position }

// AtMessageBoundary reports whether the last consumed answer ends a message.
func (c *Conversation) AtMessageBoundary() bool { return c.stream.missingBytes == 0 }
