package conversation_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
	"fencepost/test/kit/pieces"
)

func TestOnlyRowsAndVeryLongMessagesComeInPieces(t *testing.T) {
	row := wire.AppendDataRow(nil, []string{strings.Repeat("r", 3000)})
	longError := wire.AppendError(nil, &pgerr.Error{Severity: "ERROR", Code: "P0001", Message: strings.Repeat("e", conversation.MaxBufferedMessageBytes)})
	stream := slices.Concat(row, row, wire.AppendCommandComplete(nil, "SELECT 2"), longError, wire.AppendReadyForQuery(nil, wire.TxIdle))
	for _, size := range []int{1, 4, 5, 7, 3000, 8192, len(stream)} {
		var joined []byte
		errorsBegun := 0
		for answers := range pieces.Of(stream, size) {
			joined = answers.AppendTo(joined)
			for _, a := range answers {
				isPiece := a.IsContinuation || a.IsUnfinished
				if isPiece && a.Type != wire.MsgDataRow && a.Type != wire.MsgErrorResponse {
					t.Errorf("chunks of %d: a piece of %q", size, a.Type)
				}
				if a.StartsMessage(wire.MsgErrorResponse) && string(a.ErrorFields().Code) == "P0001" {
					errorsBegun++
				}
			}
		}
		if !bytes.Equal(joined, stream) || errorsBegun != 1 {
			t.Errorf("chunks of %d: %d of %d bytes, and %d errors with their code", size, len(joined), len(stream), errorsBegun)
		}
	}
}

func TestRowsAreOneAnswerAndNeighboursOneRun(t *testing.T) {
	row := wire.AppendDataRow(nil, []string{"a"})
	tag := wire.AppendCommandComplete(nil, "SELECT 3")
	answers := conversation.SplitMessages(nil, slices.Concat(row, row, row, tag, tag))
	if len(answers) != 3 || !bytes.Equal(answers[0].Body(), row[wire.HeaderSize:]) {
		t.Fatalf("%v", answers)
	}
	if run, others := answers.ContiguousPrefix(); len(run) != answers.TotalBytes() || others != nil {
		t.Errorf("all: %q and %v", run, others)
	}
	if run, others := slices.Delete(answers, 1, 2).ContiguousPrefix(); len(run) != 3*len(row) || !bytes.Equal(others.AppendTo(nil), tag) {
		t.Errorf("without the second: %q and %v", run, others)
	}
}

func TestBytesThatNoServerSendsAreRefusedAtOnce(t *testing.T) {
	for _, chunk := range []string{"HTTP/1.1 400 Bad Request", "Z\x00\x00\x00\x03", "\x00\x00\x00\x00\x04", "D\xff\xff\xff\xff"} {
		if _, _, err := new(conversation.Conversation).SplitAnswers(nil, []byte(chunk), conversation.StreamPartialRows); err == nil {
			t.Errorf("%q is accepted", chunk)
		}
	}
}

func FuzzCut(f *testing.F) {
	f.Add(wire.AppendReadyForQuery(wire.AppendDataRow(nil, []string{"a"}), wire.TxIdle), uint8(3))
	f.Fuzz(func(t *testing.T, stream []byte, size uint8) {
		var joined []byte
		for answers := range pieces.Of(stream, 1+int(size)) {
			joined = answers.AppendTo(joined)
		}
		if !bytes.HasPrefix(stream, joined) {
			t.Errorf("%q has become %q", stream, joined)
		}
	})
}
