package frontend

import "fencepost/internal/wire"

// hiding takes the answers to what reset.go has added out of the stream to the client. It begins while the server owes nothing, so
// it can tell those answers by counting. An error ends it, because the server then skips the rest.
type hiding struct {
	// now is how many of the next answers are hidden.
	now int
	// behind says how many more are hidden after each of the next command tags SET, RESET and DISCARD ALL.
	behind []int

	scanner wire.Scanner
	// isHidden and tag are about the message that the scanner is in.
	isHidden bool
	tag      []byte
}

func (h *hiding) hides() bool { return h.now > 0 || len(h.behind) > 0 }

// filter returns what the client gets of p. It calls answered after each message that ends the server's work on one of the client's.
func (h *hiding) filter(p []byte, answered func(failed bool)) (out []byte) {
	for len(p) > 0 {
		if h.scanner.AtBoundary() {
			isResult := p[0] == wire.MsgRowDescription || p[0] == wire.MsgDataRow
			h.isHidden = h.now > 0 && (isResult || isCompletion(p[0]))
			h.tag = h.tag[:0]
		}
		m, n, err := h.scanner.Next(p)
		if err != nil {
			break // the backend has read it before and would have failed
		}
		if !h.isHidden {
			out = append(out, p[:n]...)
		}
		p = p[n:]
		if m.Type == wire.MsgCommandComplete {
			h.tag = append(h.tag, m.Body...)
		}
		failed := m.Type == wire.MsgErrorResponse
		if !m.Last || !failed && !isCompletion(m.Type) {
			continue
		}
		h.count(failed)
		answered(failed)
		if !h.hides() {
			break
		}
	}
	return append(out, p...)
}

// count notes a whole answer.
func (h *hiding) count(failed bool) {
	switch {
	case failed:
		h.now = 0
		h.behind = nil
	case h.isHidden:
		h.now--
	case len(h.behind) > 0 && isResetTag(string(h.tag)):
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
