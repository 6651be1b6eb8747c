package reset

import (
	"fencepost/internal/conversation"
	"fencepost/internal/wire"
)

// hiding takes the answers to what reset.go has added out of the stream to the client. It begins while the server owes nothing, so
// it can tell those answers by counting. An error ends it, because the server then skips the rest.
type hiding struct {
	// now is how many of the next answers are hidden.
	now int
	// behind says how many more are hidden after each of the next command tags SET, RESET and DISCARD ALL.
	behind []int
}

func (h *hiding) hides() bool { return h.now > 0 || len(h.behind) > 0 }

// filter returns the answers that the client gets. It calls answered after each that ends the server's work on one of the client's messages.
func (h *hiding) filter(answers conversation.Answers, answered func(failed bool)) conversation.Answers {
	kept := answers[:0]
	for _, a := range answers {
		isResult := a.Type == wire.MsgRowDescription || a.Type == wire.MsgDataRow
		isHidden := h.now > 0 && (isResult || isCompletion(a.Type))
		if !isHidden {
			kept = append(kept, a)
		}
		if failed := a.Is(wire.MsgErrorResponse); failed || isCompletion(a.Type) {
			h.count(&a)
			answered(failed)
		}
	}
	return kept
}

// count notes a whole answer.
func (h *hiding) count(a *conversation.Answer) {
	switch {
	case a.Type == wire.MsgErrorResponse:
		h.now = 0
		h.behind = nil
	case h.now > 0:
		h.now--
	case len(h.behind) > 0 && isResetTag(string(a.Body())):
		h.now = h.behind[0]
		h.behind = h.behind[1:]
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
