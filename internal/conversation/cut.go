package conversation

import (
	"fmt"
	"slices"

	"fencepost/internal/wire"
)

const (
	// MaxWhole bounds a message that is kept back until it is whole. That has room for the description of a statement with as many
	// parameters or columns as PostgreSQL allows.
	MaxWhole = 512 << 10
	// minFirstPiece makes sure that the first piece of a longer error has the fields that say what kind of error it is.
	minFirstPiece = 1 << 10
	// maxShortMessage is the longest message of a type that is never long. Without this limit, a server that does not speak the
	// protocol, such as one that sends an HTTP error page, would be waited for until gigabytes had come.
	maxShortMessage = 30000 + wire.HeaderSize
)

// stream is how far the server's bytes have passed.
type stream struct {
	position uint64
	// missing is the number of bytes that are still to come of a message of unfinishedType.
	missing        int
	unfinishedType byte
}

// Rows says what Cut does with a row of which only a part has arrived.
type Rows bool

const (
	// WholeRows treats it like any other message.
	WholeRows Rows = false
	// RowsInPieces makes an Answer of it at once. To keep it back would cost a copy of the next chunk.
	RowsInPieces Rows = true
)

// Cut appends the answers in a chunk. rest is the beginning of a message that must come again with the next chunk. After an error, the
// answers are those before the fault.
//
// Cut changes nothing, so its caller can look ahead, and can leave answers for later. It must call Passed for each of the others.
func (c *Conversation) Cut(answers Answers, chunk []byte, rows Rows) (_ Answers, rest []byte, _ error) {
	if missing := c.stream.missing; missing > 0 && len(chunk) > 0 {
		n := min(missing, len(chunk))
		answers = append(answers, Answer{Type: c.stream.unfinishedType, Bytes: chunk[:n], Continues: true, IsUnfinished: n < missing})
		chunk = chunk[n:]
	}
	return cutMessages(answers, chunk, rows)
}

// Split appends the answers in whole messages that Fencepost has written or kept.
func Split(answers Answers, messages []byte) Answers {
	answers, _, _ = cutMessages(answers, messages, RowsInPieces) // They are known to be well-formed.
	return answers
}

func cutMessages(answers Answers, chunk []byte, rows Rows) (_ Answers, rest []byte, _ error) {
	for {
		var n int
		n, chunk = cutWhole(answers[len(answers):cap(answers)], chunk)
		answers = answers[:len(answers)+n]
		if len(chunk) < wire.HeaderSize {
			return answers, chunk, nil
		}
		answerType, size := chunk[0], messageSize(chunk)
		switch {
		case !isPlausible(answerType, size):
			return answers, chunk, implausible(answerType, size)
		case size > len(chunk):
			return cutIncomplete(answers, chunk, rows)
		}
		answers = slices.Grow(answers, 1)
	}
}

// cutWhole fills room with answers until that is full or a message is not whole and plausible. It calls nothing that is not inlined,
// so its variables stay in registers.
func cutWhole(room Answers, chunk []byte) (n int, rest []byte) {
	for ; n < len(room) && len(chunk) >= wire.HeaderSize; n++ {
		answerType, size := chunk[0], messageSize(chunk)
		if size > len(chunk) || !isPlausible(answerType, size) {
			break
		}
		if wire.IsRow(answerType) {
			size += wire.RowsLen(chunk[size:])
		}
		a := &room[n]
		a.Bytes = chunk[:size]
		a.Type, a.Continues, a.IsUnfinished = answerType, false, false
		chunk = chunk[size:]
	}
	return n, chunk
}

// cutIncomplete takes the beginning of a message that ends the chunk.
func cutIncomplete(answers Answers, beginning []byte, rows Rows) (_ Answers, rest []byte, _ error) {
	answerType := beginning[0]
	isLong := messageSize(beginning) > MaxWhole && len(beginning) >= minFirstPiece
	if isLong || rows == RowsInPieces && wire.IsRow(answerType) {
		return append(answers, Answer{Type: answerType, Bytes: beginning, IsUnfinished: true}), nil, nil
	}
	return answers, beginning, nil
}

func implausible(answerType byte, size int) error {
	return fmt.Errorf("invalid length %d of a message of type %q", size-1, answerType)
}

func isPlausible(answerType byte, size int) bool {
	if size <= maxShortMessage {
		return size >= wire.HeaderSize && answerType != 0
	}
	return size-1 <= wire.MaxMessage && mayBeLong(answerType)
}

// mayBeLong is libpq's rule for the same (VALID_LONG_MESSAGE_TYPE in fe-protocol3.c). It adds the description of a statement with many
// parameters, which other drivers accept.
func mayBeLong(answerType byte) bool {
	switch answerType {
	case wire.MsgRowDescription, wire.MsgDataRow, wire.MsgCopyData, wire.MsgFunctionCallResponse, wire.MsgErrorResponse,
		wire.MsgNoticeResponse, wire.MsgNotificationResponse, wire.MsgParameterDescription:
		return true
	}
	return false
}

// Passed notes that the next answer will not be cut again.
func (c *Conversation) Passed(a *Answer) {
	c.stream.position += uint64(len(a.Bytes))
	switch {
	case a.Continues:
		c.stream.missing -= len(a.Bytes)
	case a.IsUnfinished:
		c.stream.missing = messageSize(a.Bytes) - len(a.Bytes)
		c.stream.unfinishedType = a.Type
	}
}

// BytesPassed is the size of all answers that have Passed.
func (c *Conversation) BytesPassed() uint64 { return c.stream.position }

// AtBoundary reports whether the last answer that has Passed ends a message.
func (c *Conversation) AtBoundary() bool { return c.stream.missing == 0 }
