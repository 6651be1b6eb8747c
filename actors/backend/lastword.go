package backend

import (
	"fmt"
	"slices"

	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// A server that shuts down sends a last error or warning, together with whatever it has of its present answer. A client's session gets
// neither. It can then still send the request to another server, or tell its client of the loss in its own words. Other FATAL errors,
// such as a time limit or a protocol violation, concern the client's own session and are passed on. The exception is an
// idle_session_timeout that has expired while the connection was in the pool.

// lastWord is the message with which a server announces its end.
type lastWord struct {
	code  string
	index int
	// isCertain is set for an error. A warning, which is what a crash sends, may also be a client's own RAISE.
	isCertain bool
}

// passUntilLastWord is the shutdownErrorRule.
func (b *Backend) passUntilLastWord(answers conversation.Answers) int {
	word, found := b.findLastWord(answers)
	if !found {
		return len(answers)
	}
	followsReady := slices.ContainsFunc(answers[:word.index], func(a conversation.Answer) bool { return a.Type == wire.MsgReadyForQuery })
	earlierOnesCount := followsReady || b.holding.client.AnswerHasBegun() || b.Receipts.IsUnderWay()
	if word.index > 0 && earlierOnesCount {
		return word.index
	}
	b.lastCode = word.code
	if word.isCertain {
		b.end(false, fmt.Errorf("the server ended the connection: %s", word.code))
	} else {
		b.requestRoleCheck(word.code) // Either the end of the connection follows, or more answers, with which these then pass.
	}
	return 0
}

// isTimeoutInPool reports whether an error ends a connection for its idle time before the present holder got it.
func (b *Backend) isTimeoutInPool(code string) bool {
	return code == pgerr.IdleSessionTimeout && !b.holding.wasAnswered
}

// TimedOutInPool reports whether the connection has ended with such an error. The server checks for that timeout before it acts on a
// message, so nothing that the holder has sent has run.
func (b *Backend) TimedOutInPool() bool { return b.isTimeoutInPool(b.lastCode) }

// findLastWord takes a warning for one only if it is the first of its kind, and nothing follows it.
func (b *Backend) findLastWord(answers conversation.Answers) (lastWord, bool) {
	sawShutdownCode := false
	for i := range answers {
		a := &answers[i]
		if !a.StartsMessage(wire.MsgErrorResponse) && !a.StartsMessage(wire.MsgNoticeResponse) {
			continue
		}
		fields := a.ErrorFields()
		code, severity := string(fields.Code), string(fields.Severity)
		isShutdown := announcesShutdown(code)
		concernsServer := isShutdown || b.isStandbyOnlyFatal(code) || b.isTimeoutInPool(code)
		isCertain := severity == "PANIC" || severity == pgerr.SeverityFatal && concernsServer
		isFirstWarning := isShutdown && severity == "WARNING" && !sawShutdownCode && !a.IsUnfinished
		if isCertain || isFirstWarning && i == len(answers)-1 {
			return lastWord{code: code, index: i, isCertain: isCertain}, code != ""
		}
		sawShutdownCode = sawShutdownCode || isShutdown
	}
	return lastWord{}, false
}
