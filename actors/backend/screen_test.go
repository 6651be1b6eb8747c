package backend

import (
	"bytes"
	"strings"
	"testing"

	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// answerOf encodes messages: E an error, N a notice, I and T a ReadyForQuery, any other word a command tag.
func answerOf(words string) (p []byte) {
	for w := range strings.FieldsSeq(words) {
		switch w {
		case "E":
			p = wire.AppendError(p, pgerr.Canceled())
		case "N":
			p = wire.AppendNotice(p, pgerr.Queued())
		case "I", "T":
			p = wire.AppendReadyForQuery(p, w[0])
		default:
			p = wire.AppendCommandComplete(p, w)
		}
	}
	return p
}

// No success that may be a commit passes, in whatever pieces it comes.
func TestScreen(t *testing.T) {
	for _, c := range []struct {
		sent, passed string
		untilError   bool
	}{
		{"E I", "E I", false},
		{"SELECT N E I", "SELECT N E I", false},
		{"INSERT", "INSERT", false},
		{"N INSERT N I", "N", false},
		{"I", "", false},
		{"INSERT COMMIT E I", "INSERT", false},
		{"COMMIT", "", false},
		{"CALL BEGIN T", "", false},
		{"E I INSERT I", "E I", false},
		{"E I INSERT I", "E I INSERT I", true},
		{"INSERT I", "", true},
	} {
		all := answerOf(c.sent)
		for size := 1; size <= len(all); size++ {
			s, got := screen{liftsAtError: c.untilError}, []byte(nil)
			for at := 0; at < len(all); at += size {
				got = append(got, s.pass(all[at:min(at+size, len(all))], at+size >= len(all))...)
			}
			if !bytes.Equal(got, answerOf(c.passed)) || s.isClosed != (c.sent != c.passed) {
				t.Fatalf("%s in pieces of %d: %q, doubted: %v; want %s", c.sent, size, got, s.isClosed, c.passed)
			}
		}
	}
}
