package backend

import (
	"bytes"
	"strings"
	"testing"

	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
	"fencepost/test/kit/pieces"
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

// screenedClient leaves when it hears that a success was withheld, as a session does.
type screenedClient struct {
	Holder
	ClientState
	backend *Backend
	got     []byte
}

func (*screenedClient) MayChangeCatalog() bool { return false }
func (*screenedClient) InReadOnlyReplay() bool { return false }

func (c *screenedClient) ServerData(answers conversation.Answers, seen AnswerSummary) {
	c.got = answers.AppendTo(c.got)
	if seen.CommitWithheld {
		c.backend.phase = left
		c.backend.holding.forgetHolder()
	}
}

// No success that may be a commit passes, in whatever pieces it comes. sent has the types of the client's messages.
func TestScreen(t *testing.T) {
	for _, c := range []struct {
		sent, answered, passed string
		untilError             bool
	}{
		{"Q", "E I", "E I", false},
		{"Q", "SELECT N E I", "SELECT N E I", false},
		{"E", "INSERT", "INSERT", false},
		{"Q", "N INSERT N I", "N", false},
		{"ES", "INSERT I", "", false},
		{"S", "I", "", false},
		{"Q", "INSERT COMMIT E I", "INSERT", false},
		{"E", "COMMIT", "", false},
		{"Q", "CALL BEGIN T", "", false},
		{"QQ", "E I INSERT I", "E I", false},
		{"QQ", "E I INSERT I", "E I INSERT I", true},
		{"Q", "INSERT I", "", true},
	} {
		all := answerOf(c.answered)
		for size := 1; size <= len(all); size++ {
			b := &Backend{phase: held}
			client := &screenedClient{backend: b}
			b.holding = leaseState{holder: client, client: client}
			b.conversation.Reset()
			b.statements.Conversation = &b.conversation
			for _, messageType := range []byte(c.sent) {
				b.conversation.NoteSent(messageType)
			}
			b.startCommitFilter(!c.untilError)
			var waiting conversation.Answers
			for answers := range pieces.Of(all, size) {
				waiting = b.receive(append(waiting, answers...))
			}
			hasLeft := b.phase == left
			if !bytes.Equal(client.got, answerOf(c.passed)) || hasLeft != (c.answered != c.passed) {
				t.Fatalf("%s in pieces of %d: %q, withheld: %v; want %s", c.answered, size, client.got, hasLeft, c.passed)
			}
		}
	}
}
