package resetrewrite

import (
	"fencepost/internal/conversation"
	"fencepost/internal/wire"
)

// answerFilter hides from the client the answers to the statements and messages that the Rewriter has added. Filtering begins only while
// the server owes no answer, so those answers can be identified by counting. An error ends the filtering, because the server then skips the
// rest.
type answerFilter struct {
	// hideNext is how many of the next answers are hidden.
	hideNext int
	// hideAfterResets has one count for each of the next command tags SET, RESET and DISCARD ALL: the number of answers to hide after that
	// tag.
	hideAfterResets []int
}

func (h *answerFilter) hasAnswersToHide() bool { return h.hideNext > 0 || len(h.hideAfterResets) > 0 }

// filterAnswers returns the answers that the client gets. It calls the function answered after each error, and after each answer for which
// isCompletion is true.
func (h *answerFilter) filterAnswers(answers conversation.Answers, answered func(failed bool)) conversation.Answers {
	kept := answers[:0]
	for _, a := range answers {
		isResult := a.Type == wire.MsgRowDescription || a.Type == wire.MsgDataRow
		isHidden := h.hideNext > 0 && (isResult || isCompletion(a.Type))
		if !isHidden {
			kept = append(kept, a)
		}
		if failed := a.StartsMessage(wire.MsgErrorResponse); failed || isCompletion(a.Type) {
			h.countAnswer(&a)
			answered(failed)
		}
	}
	return kept
}

// countAnswer updates the counts for an error or a completion message.
func (h *answerFilter) countAnswer(a *conversation.Answer) {
	switch {
	case a.Type == wire.MsgErrorResponse:
		h.hideNext = 0
		h.hideAfterResets = nil
	case h.hideNext > 0:
		h.hideNext--
	case len(h.hideAfterResets) > 0 && isResetTag(string(a.Body())):
		h.hideNext = h.hideAfterResets[0]
		h.hideAfterResets = h.hideAfterResets[1:]
	}
}

func isResetTag(tag string) bool {
	return tag == "SET\x00" || tag == "RESET\x00" || tag == "DISCARD ALL\x00"
}

// isCompletion reports whether a message of this type ends the answer to a Parse, a Bind, a Close or a statement.
func isCompletion(messageType byte) bool {
	switch messageType {
	case wire.MsgParseComplete, wire.MsgBindComplete, wire.MsgCloseComplete, wire.MsgCommandComplete:
		return true
	}
	return false
}
