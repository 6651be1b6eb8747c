package backend

import (
	"testing"

	"fencepost/internal/conversation"
	"fencepost/internal/wire"
)

type movableRead struct{ StandbyClient }

func (movableRead) MayMoveToPrimary() bool { return true }

// A client that has had a ParseComplete could not have its request repeated on the primary.
func TestStandbysFirstAnswersWaitForAResult(t *testing.T) {
	const parseComplete, emptyQuery = "1\x00\x00\x00\x04", "I\x00\x00\x00\x04"
	for name, tc := range map[string]struct {
		ending  byte
		arrived string
		passing int
	}{
		"an error may follow":         {wire.MsgSync, parseComplete, 0},
		"a result has followed":       {wire.MsgSync, parseComplete + emptyQuery, 2},
		"the client awaits its Flush": {wire.MsgFlush, parseComplete, 1},
	} {
		b := &Backend{}
		b.conversation.Reset()
		b.conversation.Sent(wire.MsgParse)
		b.conversation.Sent(tc.ending)
		b.holding.standIn.client = movableRead{}
		if got := b.passUnlessRefused(conversation.Split(nil, []byte(tc.arrived))); got != tc.passing {
			t.Errorf("%s: %d answers pass, want %d", name, got, tc.passing)
		}
	}
}
