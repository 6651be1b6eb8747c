package backend

import (
	"slices"
	"testing"

	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

func TestWhichChunksAreHeld(t *testing.T) {
	row := wire.AppendDataRow(nil, []string{"value"})
	selected := wire.AppendCommandComplete(nil, "SELECT 1")
	var answer answerConfirmation
	var server conversation.Conversation
	for _, step := range []struct {
		name   string
		chunk  []byte
		isHeld bool
	}{
		{"BEGIN", wire.AppendCommandComplete(nil, "BEGIN"), false},
		{"the beginning of a row", row[:6], true},
		{"more rows and their end", slices.Concat(row[6:], row, selected), false},
		{"a result without rows", selected, true},
		{"the next result", row, true},
		{"its end and another portal's row", slices.Concat([]byte("s\x00\x00\x00\x04"), row), true},
		{"the end", wire.AppendReadyForQuery(selected, wire.TxOpen), false},
		{"a notice", wire.AppendNotice(nil, pgerr.Queued()), true},
		{"an error", wire.AppendError(nil, pgerr.ResultTypeChanged()), true},
		{"a cancel", wire.AppendError(nil, pgerr.Canceled()), false},
	} {
		answers, _, _ := server.SplitAnswers(nil, step.chunk, conversation.StreamPartialRows)
		if isHeld := answer.anyNeedsConfirmation(answers, server.BytesConsumed()); isHeld != step.isHeld {
			t.Errorf("%s: held: %t", step.name, isHeld)
		}
		if answer.anyNeedsConfirmation(answers, server.BytesConsumed()) {
			t.Errorf("%s: held again after its confirmation", step.name)
		}
		for i := range answers {
			server.AdvanceStreamPast(&answers[i])
		}
	}
}
