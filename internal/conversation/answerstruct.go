package conversation

import (
	"encoding/binary"
	"unsafe"

	"fencepost/internal/wire"
)

// Answer is usually one complete message from a server. Two exceptions keep large results cheap. Consecutive complete rows (DataRow or
// CopyData) form a single Answer. A long message, or a row that has arrived only in part, may be split into several Answers, called pieces.
type Answer struct {
	// Bytes are exactly as the server sent them. They begin with the message header, unless IsContinuation is set. They are never empty.
	Bytes []byte
	Type  byte
	// IsContinuation is set for each piece of a message except the first. IsUnfinished is set for each piece except the last.
	IsContinuation, IsUnfinished bool
}

// NewAnswer wraps a complete message that Fencepost itself has encoded.
func NewAnswer(message []byte) Answer { return Answer{Type: message[0], Bytes: message} }

// Body returns the body of the first message in the answer, or as much of that body as the answer contains. It must not be called if
// IsContinuation is set.
func (a *Answer) Body() []byte {
	return a.Bytes[wire.HeaderSize:min(len(a.Bytes), messageSize(a.Bytes))]
}

// StartsMessage reports whether the answer begins a message of this type.
func (a *Answer) StartsMessage(answerType byte) bool {
	return a.Type == answerType && !a.IsContinuation
}

// ErrorFields parses the fields of an ErrorResponse or NoticeResponse. The first piece of a long message has at least the severity and the
// code.
func (a *Answer) ErrorFields() wire.Fields {
	fields, _ := wire.ErrorFields(a.Body())
	return fields
}

func messageSize(header []byte) int { return 1 + int(binary.BigEndian.Uint32(header[1:])) }

// Answers is a sequence of answers, in order. Their bytes point into the chunk that they were split from, and are valid only as long as
// that chunk is.
type Answers []Answer

// TotalBytes returns the combined size of the answers.
func (answers Answers) TotalBytes() (bytes int) {
	for i := range answers {
		bytes += len(answers[i].Bytes)
	}
	return bytes
}

// UpToFirstReady returns the answers up to and including the first ReadyForQuery, or all answers if there is none.
func (answers Answers) UpToFirstReady() Answers {
	for i := range answers {
		if answers[i].Type == wire.MsgReadyForQuery {
			return answers[:i+1]
		}
	}
	return answers
}

// AppendTo appends the bytes of all answers to out.
func (answers Answers) AppendTo(out []byte) []byte {
	for i := range answers {
		out = append(out, answers[i].Bytes...)
	}
	return out
}

// ContiguousPrefix returns the bytes of the leading answers that are adjacent in memory, and the remaining answers. This lets the caller
// write answers without a copy. One write is usually enough, because all answers of a chunk are adjacent unless one was removed or
// replaced. The receiver must not be empty.
func (answers Answers) ContiguousPrefix() (run []byte, others Answers) {
	memory := answers[0].Bytes
	size := len(memory)
	memory = memory[:cap(memory)]
	for i := 1; i < len(answers); i++ {
		next := answers[i].Bytes
		if uint(size) >= uint(len(memory)) || &memory[size] != unsafe.SliceData(next) {
			return memory[:size], answers[i:]
		}
		size += len(next)
	}
	return memory[:size], nil
}
