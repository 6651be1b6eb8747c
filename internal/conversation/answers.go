package conversation

import (
	"encoding/binary"
	"unsafe"

	"fencepost/internal/wire"
)

// Answer is one whole message of a server, as a rule. There are two exceptions, which keep large results cheap: whole rows that follow
// each other are one Answer, and a long message comes in pieces.
type Answer struct {
	// Bytes are as the server has sent them, with the header. They are never empty.
	Bytes []byte
	Type  byte
	// Continues is set for each piece of a message but the first, and IsUnfinished for each but the last.
	Continues, IsUnfinished bool
}

// Whole makes an Answer of a message that Fencepost has written.
func Whole(message []byte) Answer { return Answer{Type: message[0], Bytes: message} }

// Body is that of the first message in the answer, as far as it is there. The answer must not continue another.
func (a *Answer) Body() []byte {
	return a.Bytes[wire.HeaderSize:min(len(a.Bytes), messageSize(a.Bytes))]
}

// Is reports whether the answer begins a message of this type.
func (a *Answer) Is(answerType byte) bool { return a.Type == answerType && !a.Continues }

// ErrorFields are those of an error or a notice. The first piece of a long one has at least its severity and its code.
func (a *Answer) ErrorFields() wire.Fields {
	fields, _ := wire.ErrorFields(a.Body())
	return fields
}

func messageSize(header []byte) int { return 1 + int(binary.BigEndian.Uint32(header[1:])) }

// Answers follow each other. They point into the chunk that they were cut from, and are valid only as long as that is.
type Answers []Answer

// Size is the number of their bytes.
func (answers Answers) Size() (bytes int) {
	for i := range answers {
		bytes += len(answers[i].Bytes)
	}
	return bytes
}

// AppendTo appends their bytes.
func (answers Answers) AppendTo(out []byte) []byte {
	for i := range answers {
		out = append(out, answers[i].Bytes...)
	}
	return out
}

// FirstRun returns the bytes of as many answers from the first on as lie side by side in memory, and the other answers. There are none
// unless an answer was left out or replaced. So the answers can be written without a copy, and as a rule at once.
func (answers Answers) FirstRun() (run []byte, others Answers) {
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
