package backend

import (
	"math/bits"

	"fencepost/internal/conversation"
	"fencepost/internal/wire"
)

// The gate decides how many of the server's answers may be delivered to a client now. Each reason to hold answers back is a rule, which is
// enabled only while it applies. For most requests no rule is enabled.

// gateRules is a set of the rules by which a backend holds a server's answers back from the client. The code that applies them is called
// the gate.
type gateRules uint8

// The gate's rules, in the order in which they are applied.
const (
	abortReadRule     gateRules = 1 << iota // abortroutedread.go: no further answer of an aborted read passes
	confirmationRule                        // holdstandbyanswer.go: a standby's rows wait for the primary's confirmation
	electionRule                            // holdunelectedwrites.go: the answer to a possible write waits for the election
	standbyErrorRule                        // hidestandbyfromclient.go: an error that the primary might not give is withheld
	shutdownErrorRule                       // lastword.go: the error that announces a server's shutdown is withheld
	commitFilterRule                        // hidecommitaftercancel.go: a commit is withheld after an internal cancel

	allGateRules = ^gateRules(0)
)

// applyGateRule returns how many of the answers one rule lets pass. A rule that returns 0 must itself ensure that the answers do not wait
// forever.
func (b *Backend) applyGateRule(rule gateRules, answers conversation.Answers) int {
	switch rule {
	case confirmationRule:
		return b.passUntilUnconfirmed(answers)
	case electionRule:
		return b.passUntilUnelectedWrite(answers)
	case standbyErrorRule:
		return b.passUnlessStandbyError(answers)
	case shutdownErrorRule:
		return b.passUntilLastWord(answers)
	case commitFilterRule:
		return b.passUntilCommit(answers)
	}
	return 0
}

// countPassingAnswers returns how many of the answers may be delivered now. It applies only the enabled rules that are also in wanted.
func (b *Backend) countPassingAnswers(answers conversation.Answers, wanted gateRules) int {
	inForce := b.holding.gateRules
	if last := answers[len(answers)-1].Type; last == wire.MsgErrorResponse || last == wire.MsgNoticeResponse {
		inForce |= shutdownErrorRule
	}
	inForce &= wanted
	passing := len(answers)
	switch {
	case inForce == 0 || b.holding.client == nil:
		return passing
	case answers[0].IsContinuation: // The client could not parse an error in the middle of a message.
		return 1
	case b.PreludeMayStillFail():
		// The prelude's answers are not for the client, so they pass one at a time until the prelude is over. Only an error, or the last
		// answer that has arrived, is shown to the rules that deal with aborts and errors. If the server shuts down, it is thus known which
		// of the prelude's messages have completed.
		if answers[0].Type != wire.MsgErrorResponse && len(answers) > 1 {
			return 1
		}
		inForce &= abortReadRule | standbyErrorRule | shutdownErrorRule
		passing = 1
	}
	if b.conversation.AwaitsTrailer() { // The rules must not take the trailer's answers for the client's.
		answers = answers.UpToFirstReady()
		passing = min(passing, len(answers))
	}
	for inForce != 0 && passing > 0 && b.holding.client != nil {
		rule := gateRules(1) << bits.TrailingZeros8(uint8(inForce))
		inForce &^= rule
		passing = min(passing, b.applyGateRule(rule, answers))
	}
	return passing
}
