package frontend

import "fencepost/internal/wire"

// hiding takes the answers to what was added to a reset out of the stream to the client. It begins while the server owes nothing. An error
// ends it: the server skips the rest.
type hiding struct {
	now    int   // so many of the next answers are hidden
	behind []int // and so many behind each of the next command tags SET, RESET and DISCARD ALL

	scanner wire.Scanner
	hidden  bool   // the present message
	tag     []byte // its beginning
}

func (h *hiding) hides() bool { return h.now > 0 || len(h.behind) > 0 }

// filter returns what the client gets of p. It calls answered behind each message that answers one of the client's.
func (h *hiding) filter(p []byte, answered func(failed bool)) (out []byte) {
	for len(p) > 0 {
		if h.scanner.AtBoundary() {
			h.hidden, h.tag = h.now > 0 && completes(p[0]), h.tag[:0]
		}
		m, n, err := h.scanner.Next(p)
		if err != nil {
			break // the backend has read it before and would have failed
		}
		if !h.hidden {
			out = append(out, p[:n]...)
		}
		if p = p[n:]; m.Type == wire.MsgCommandComplete {
			h.tag = append(h.tag, m.Body...)
		}
		switch {
		case !m.Last:
			continue
		case m.Type == wire.MsgErrorResponse:
			h.now, h.behind = 0, nil
		case !completes(m.Type):
			continue
		case h.hidden:
			h.now--
		case len(h.behind) > 0 && leadsBack(string(h.tag)):
			h.now, h.behind = h.behind[0], h.behind[1:]
		}
		if answered(m.Type == wire.MsgErrorResponse); !h.hides() {
			break
		}
	}
	return append(out, p...)
}

func leadsBack(tag string) bool {
	return tag == "SET\x00" || tag == "RESET\x00" || tag == "DISCARD ALL\x00"
}

// completes reports whether a message of type typ is the answer to a Parse, Bind, Close or statement without rows.
func completes(typ byte) bool {
	return typ == wire.MsgParseComplete || typ == wire.MsgBindComplete || typ == wire.MsgCloseComplete || typ == wire.MsgCommandComplete
}
