package conversation

import (
	"encoding/binary"
	"iter"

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

// Runs yields their bytes in as few slices as is possible without a copy. That is one slice unless an answer was left out or replaced.
func (answers Answers) Runs() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for i := 0; i < len(answers); {
			run := answers[i].Bytes
			for i++; i < len(answers) && followsInMemory(run, answers[i].Bytes); i++ {
				run = run[:len(run)+len(answers[i].Bytes)]
			}
			if !yield(run) {
				return
			}
		}
	}
}

func followsInMemory(earlier, later []byte) bool {
	after := earlier[len(earlier):cap(earlier)]
	return len(after) >= len(later) && &after[0] == &later[0]
}
