package backend

import (
	"bytes"
	"slices"

	"fencepost/internal/conversation"
	"fencepost/internal/wire"
)

// commitFilter withholds the success of a commit from a client after a cancel for query_timeout. The cancel may have ended the commit's
// wait for a synchronous standby, and the server then reports a success that a failover could undo. The filter is active from the cancel
// until the server has answered everything that was sent to it, unless endsAtFirstError ends it earlier.
type commitFilter struct {
	// requestFailed is set once the present request has had an error.
	requestFailed bool
	// endsAtFirstError disables the filter at the first error. It is set if the server has no synchronous standbys. PostgreSQL signals the
	// process and then its process group, so a cancel may hit the next request too, but that endangers a commit only if there is a
	// synchronous standby.
	endsAtFirstError bool
}

// nonCommittingTags are the prefixes of the command tags of statements that do not commit by themselves.
var nonCommittingTags = []string{"SELECT", "INSERT", "UPDATE", "DELETE", "MERGE", "COPY", "FETCH", "MOVE", "DECLARE", "CLOSE", "LOCK", "SET", "RESET", "SHOW",
	"BEGIN", "START", "SAVEPOINT", "RELEASE", "ROLLBACK\x00", "DEALLOCATE"}

// startCommitFilter enables the commitFilter. It is called just before a cancel for query_timeout. The parameter replicated says that the
// server has synchronous standbys.
func (b *Backend) startCommitFilter(replicated bool) {
	if b.holding.gateRules&commitFilterRule == 0 {
		b.holding.gateRules |= commitFilterRule
		b.holding.commitFilter = commitFilter{}
	}
	b.holding.commitFilter.endsAtFirstError = !replicated
}

func (b *Backend) endCommitFilterIfAnswered() {
	if b.holding.gateRules&commitFilterRule != 0 && b.conversation.AllAnswered() {
		b.holding.gateRules &^= commitFilterRule
	}
}

// passUntilCommit implements commitFilterRule: it lets the server's answers through to the client, and withholds one that may report a
// commit. It updates the filter's state for each answer that it lets pass. That is safe because it is the answer gate's last rule and
// passes one answer at a time, so the answer is certain to be tracked.
func (b *Backend) passUntilCommit(answers conversation.Answers) int {
	s, first := &b.holding.commitFilter, &answers[0]
	mayTellOfCommit := false
	switch first.Type {
	case wire.MsgErrorResponse:
		s.requestFailed = true
		if s.endsAtFirstError {
			b.holding.gateRules &^= commitFilterRule
		}
	case wire.MsgReadyForQuery:
		mayTellOfCommit = s.endsInCommit(first)
		s.requestFailed = false
	case wire.MsgCommandComplete:
		next := firstNonAsyncAnswer(answers[1:])
		mustSeeNext := next == nil && b.conversation.NextCompletionMayEndRequest()
		if mustSeeNext && isNonCommittingTag(first) && answers.TotalBytes() <= maxLookaheadBytes {
			return 0
		}
		commitFollows := next != nil && s.endsInCommit(next)
		mayTellOfCommit = mustSeeNext || commitFollows || !isNonCommittingTag(first)
	}
	if !mayTellOfCommit {
		return 1
	}
	b.holding.holder.ServerData(nil, AnswerSummary{CommitWithheld: true})
	if b.phase == held {
		return 0
	}
	return len(answers)
}

func (s *commitFilter) endsInCommit(a *conversation.Answer) bool {
	return a.StartsMessage(wire.MsgReadyForQuery) && !s.requestFailed && bytes.IndexByte(a.Body(), wire.TxIdle) >= 0
}

func isNonCommittingTag(a *conversation.Answer) bool {
	return slices.ContainsFunc(nonCommittingTags, func(prefix string) bool { return bytes.HasPrefix(a.Body(), []byte(prefix)) })
}

// maxLookaheadBytes limits how many bytes of notices and ParameterStatus messages are held back together with a command tag, while the gate
// waits for the message that shows what the tag means.
const maxLookaheadBytes = 64 << 10

// firstNonAsyncAnswer returns the first answer that is not a notice, a ParameterStatus or a notification, or nil if there is none.
func firstNonAsyncAnswer(answers conversation.Answers) *conversation.Answer {
	for i := range answers {
		if !conversation.IsAsynchronous(answers[i].Type) {
			return &answers[i]
		}
	}
	return nil
}
