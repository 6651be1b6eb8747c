package backend

import (
	"bytes"
	"slices"

	"fencepost/internal/conversation"
	"fencepost/internal/wire"
)

// screen keeps the news of a commit from a client after a cancel of Fencepost's own. Such a cancel may have ended the commit's wait
// for a synchronous standby, and the server then reports a success that a failover could take back. The screen is there from the cancel
// until the server has answered all that it was sent.
type screen struct {
	// requestFailed is set once the present request has had an error.
	requestFailed bool
	// liftsAtError ends the screen at the first error. PostgreSQL signals the process and then its group, so a cancel may hit the next
	// request too, but without a synchronous standby that endangers no commit.
	liftsAtError bool
}

// harmlessTags begin the command tags of statements that do not commit by themselves.
var harmlessTags = []string{"SELECT", "INSERT", "UPDATE", "DELETE", "MERGE", "COPY", "FETCH", "MOVE", "DECLARE", "CLOSE", "LOCK", "SET", "RESET", "SHOW",
	"BEGIN", "START", "SAVEPOINT", "RELEASE", "ROLLBACK\x00", "DEALLOCATE"}

// raiseScreen is called just before a cancel. replicated says that the server has synchronous standbys.
func (b *Backend) raiseScreen(replicated bool) {
	if b.holding.rules&screenRule == 0 {
		b.holding.rules |= screenRule
		b.holding.screen = screen{}
	}
	b.holding.screen.liftsAtError = !replicated
}

func (b *Backend) liftScreenIfAnswered() {
	if b.holding.rules&screenRule != 0 && b.conversation.Answered() {
		b.holding.rules &^= screenRule
	}
}

// passUntilCommit is the screenRule. It is the last rule, and goes answer by answer, so one that it lets pass is certain to be noted.
func (b *Backend) passUntilCommit(answers conversation.Answers) int {
	s, first := &b.holding.screen, &answers[0]
	mayTellOfCommit := false
	switch first.Type {
	case wire.MsgErrorResponse:
		s.requestFailed = true
		if s.liftsAtError {
			b.holding.rules &^= screenRule
		}
	case wire.MsgReadyForQuery:
		mayTellOfCommit = s.endsInCommit(first)
		s.requestFailed = false
	case wire.MsgCommandComplete:
		next := firstSynchronous(answers[1:])
		mustSeeNext := next == nil && b.conversation.ReadyMayFollow()
		if mustSeeNext && isHarmlessTag(first) && answers.Size() <= maxLookahead {
			return 0
		}
		commitFollows := next != nil && s.endsInCommit(next)
		mayTellOfCommit = mustSeeNext || commitFollows || !isHarmlessTag(first)
	}
	if !mayTellOfCommit {
		return 1
	}
	b.holding.holder.ServerData(nil, Seen{SuccessWithheld: true})
	if b.phase == held {
		return 0
	}
	return len(answers)
}

func (s *screen) endsInCommit(a *conversation.Answer) bool {
	return a.Is(wire.MsgReadyForQuery) && !s.requestFailed && bytes.IndexByte(a.Body(), wire.TxIdle) >= 0
}

func isHarmlessTag(a *conversation.Answer) bool {
	return slices.ContainsFunc(harmlessTags, func(prefix string) bool { return bytes.HasPrefix(a.Body(), []byte(prefix)) })
}

// maxLookahead bounds the notices and reports that wait with a command tag for the message that shows what the tag means.
const maxLookahead = 64 << 10

// firstSynchronous returns nil if all of the answers are notices, reports or notifications.
func firstSynchronous(answers conversation.Answers) *conversation.Answer {
	for i := range answers {
		if !conversation.IsAsynchronous(answers[i].Type) {
			return &answers[i]
		}
	}
	return nil
}
