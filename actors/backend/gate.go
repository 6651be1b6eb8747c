package backend

import (
	"math/bits"

	"fencepost/internal/conversation"
	"fencepost/internal/wire"
)

// The gate decides how many of a client's answers may pass now. Each reason to keep some back is a rule, which is in force only while
// it applies. For most requests there is none.

// rules is a set of them.
type rules uint8

// The rules, in the order in which they are asked.
const (
	yieldRule        rules = 1 << iota // yield.go: nothing more of a read that is being ended
	confirmationRule                   // heldanswer.go: a standby's rows wait for the primary
	electionRule                       // promotion.go: the answer to a possible write waits for the election
	refusalRule                        // standin.go: an error that the primary may not repeat is withheld
	lastWordRule                       // lastword.go: so is the error with which a server announces its end
	screenRule                         // screen.go: and so is a commit after a cancel of Fencepost's own

	allRules = ^rules(0)
)

// ask returns how many of the answers one rule lets pass. A rule that returns 0 has seen to it that the wait ends.
func (b *Backend) ask(rule rules, answers conversation.Answers) int {
	switch rule {
	case confirmationRule:
		return b.passUntilUnconfirmed(answers)
	case electionRule:
		return b.passUntilUnelectedWrite(answers)
	case refusalRule:
		return b.passUnlessRefused(answers)
	case lastWordRule:
		return b.passUntilLastWord(answers)
	case screenRule:
		return b.passUntilCommit(answers)
	}
	return 0
}

// gate returns how many of the answers may pass. It asks only the rules that are among wanted.
func (b *Backend) gate(answers conversation.Answers, wanted rules) int {
	inForce := b.holding.rules
	if last := answers[len(answers)-1].Type; last == wire.MsgErrorResponse || last == wire.MsgNoticeResponse {
		inForce |= lastWordRule
	}
	inForce &= wanted
	passing := len(answers)
	switch {
	case inForce == 0 || b.holding.client == nil:
		return passing
	case answers[0].Continues: // The client could not read an error in the middle of a message.
		return 1
	case b.InPrelude():
		// These answers are not the client's. Only the end of the server concerns it, and then only what came before is known to be done.
		if answers[0].Type != wire.MsgErrorResponse && len(answers) > 1 {
			return 1
		}
		inForce &= yieldRule | refusalRule | lastWordRule
		passing = 1
	}
	for inForce != 0 && passing > 0 && b.holding.client != nil {
		rule := rules(1) << bits.TrailingZeros8(uint8(inForce))
		inForce &^= rule
		passing = min(passing, b.ask(rule, answers))
	}
	return passing
}
