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
// such as a time limit or a protocol violation, concern the client's own session and are passed on.

// lastWord is the message with which a server announces its end.
type lastWord struct {
	code  string
	index int
	// isCertain is set for an error. A warning, which is what a crash sends, may also be a client's own RAISE.
	isCertain bool
}

// passUntilLastWord is the lastWordRule.
func (b *Backend) passUntilLastWord(answers conversation.Answers) int {
	word, found := b.findLastWord(answers)
	if !found {
		return len(answers)
	}
	followsReady := slices.ContainsFunc(answers[:word.index], func(a conversation.Answer) bool { return a.Type == wire.MsgReadyForQuery })
	earlierOnesCount := followsReady || b.holding.client.AnswerHasBegun() || b.IsExchanging()
	if word.index > 0 && earlierOnesCount {
		return word.index
	}
	b.lastCode = word.code
	if word.isCertain {
		b.end(false, fmt.Errorf("the server ended the connection: %s", word.code))
	} else {
		b.hint(word.code) // Either the end of the connection follows, or more answers, with which these then pass.
	}
	return 0
}

// findLastWord takes a warning for one only if it is the first of its kind, and nothing follows it.
func (b *Backend) findLastWord(answers conversation.Answers) (lastWord, bool) {
	sawShutdownCode := false
	for i := range answers {
		a := &answers[i]
		if !a.Is(wire.MsgErrorResponse) && !a.Is(wire.MsgNoticeResponse) {
			continue
		}
		fields := a.ErrorFields()
		code, severity := string(fields.Code), string(fields.Severity)
		isShutdown := announcesShutdown(code)
		concernsServer := isShutdown || b.isStandbysOwn(code)
		isCertain := severity == "PANIC" || severity == pgerr.SeverityFatal && concernsServer
		isFirstWarning := isShutdown && severity == "WARNING" && !sawShutdownCode && !a.IsUnfinished
		if isCertain || isFirstWarning && i == len(answers)-1 {
			return lastWord{code: code, index: i, isCertain: isCertain}, code != ""
		}
		sawShutdownCode = sawShutdownCode || isShutdown
	}
	return lastWord{}, false
}
