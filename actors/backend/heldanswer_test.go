package backend

import (
	"slices"
	"testing"

	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

func TestWhichChunksAreHeld(t *testing.T) {
	row := wire.AppendDataRow(nil, []string{"value"})
	selected := wire.AppendCommandComplete(nil, "SELECT 1")
	var answer heldAnswer
	var scanner wire.Scanner
	for _, step := range []struct {
		name   string
		chunk  []byte
		isHeld bool
	}{
		{"BEGIN", wire.AppendCommandComplete(nil, "BEGIN"), false},
		{"the first byte of a row", row[:1], true},
		{"more rows and their end", slices.Concat(row[1:], row, selected), false},
		{"a result without rows", selected, true},
		{"the next result", row, true},
		{"its end and another portal's row", slices.Concat([]byte("s\x00\x00\x00\x04"), row), true},
		{"the end", wire.AppendReadyForQuery(selected, wire.TxOpen), false},
		{"a notice", wire.AppendNotice(nil, pgerr.Queued()), true},
		{"an error", wire.AppendError(nil, pgerr.ResultTypeChanged()), true},
		{"a cancel", wire.AppendError(nil, pgerr.Canceled()), false},
	} {
		_, isHeld := answer.examine(scanner, step.chunk, 0)
		if isHeld != step.isHeld {
			t.Errorf("%s: held: %t", step.name, isHeld)
		}
		for p := step.chunk; len(p) > 0; {
			_, n, _ := scanner.Next(p)
			p = p[n:]
		}
	}
}
