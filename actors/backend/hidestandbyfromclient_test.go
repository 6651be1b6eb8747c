package backend

import (
	"testing"

	"fencepost/internal/conversation"
	"fencepost/internal/wire"
)

type movableRead struct{ RoutedReadClient }

func (movableRead) CanResendRequestToPrimary() bool { return true }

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
		b.conversation.NoteSent(wire.MsgParse)
		b.conversation.NoteSent(tc.ending)
		b.holding.routedRead.client = movableRead{}
		if got := b.passUnlessStandbyError(conversation.SplitMessages(nil, []byte(tc.arrived))); got != tc.passing {
			t.Errorf("%s: %d answers pass, want %d", name, got, tc.passing)
		}
	}
}
