package queries

import (
	"time"

	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// booking is a step that was answered.
type booking struct {
	shape *shape
	Counts
}

// Server is where a server stands after an answer.
type Server struct {
	AtRest bool // it owes nothing, and waits for no Sync
	Idle   bool // at rest, and in no transaction
}

// Answered takes the server's answers to the messages that Sent was given.
func (l *Follower) Answered(answers conversation.Answers, now time.Duration, server Server) {
	if l.table == nil {
		if server.Idle {
			l.dropText()
		}
		return
	}
	t, from := l.table, l.head
	t.answered = t.answered[:0]
	for i := range answers {
		if a := &answers[i]; endsStep[a.Type] && l.head < len(l.open) && !a.Continues {
			l.answer(a)
		}
	}
	if l.head != from {
		l.share(t.answered, now, answers[len(answers)-1].Type == wire.MsgReadyForQuery)
	}
	for i := range t.answered { // for the usual single booking, this is quicker than clear
		t.answered[i].shape = nil
	}
	if cap(t.answered) > 1024 {
		t.answered = nil
	}
	if l.idles = !server.Idle; server.AtRest {
		l.rest()
	}
}

// HideText is told of a syntax error. Any word of that statement may be a secret that lacks its quotes, so Query must not show it.
// With a table, Answered has seen to that.
func (l *Follower) HideText() {
	if l.table == nil {
		l.dropText()
	}
}

// endsStep is set for the types of messages that answer needs to see.
var endsStep = [256]bool{
	wire.MsgParseComplete: true, wire.MsgCommandComplete: true, wire.MsgEmptyQueryResponse: true, wire.MsgPortalSuspended: true,
	wire.MsgFunctionCallResponse: true, wire.MsgErrorResponse: true, wire.MsgReadyForQuery: true,
}

// answer strikes out what a message answers. Something must be open.
func (l *Follower) answer(a *conversation.Answer) {
	switch first := l.open[l.head]; a.Type {
	case wire.MsgParseComplete:
		if first.kind != parse {
			return
		}
		if l.head++; l.head == len(l.open) || l.open[l.head].shape != first.shape {
			l.note(first.shape, Counts{})
		}
	case wire.MsgCommandComplete, wire.MsgEmptyQueryResponse, wire.MsgPortalSuspended, wire.MsgFunctionCallResponse:
		switch first.kind {
		case execute, part:
			l.head++
			l.note(first.shape, Counts{Calls: 1})
		case fetch:
			l.head++
			l.note(first.shape, Counts{})
		case parse, queryEnd, batchEnd:
		}
	case wire.MsgErrorResponse:
		l.failed(first, string(a.ErrorFields().Code) == pgerr.SyntaxError)
	case wire.MsgReadyForQuery:
		for l.head++; l.head < len(l.open) && l.open[l.head-1].kind < queryEnd; {
			l.head++
		}
	}
}

// failed strikes out what the server skips after an error: the rest of a Query, or all up to the next Sync.
func (l *Follower) failed(first step, syntax bool) {
	if first.kind >= queryEnd { // at the commit
		if l.last != nil {
			l.book(l.last, Counts{Errors: 1})
		}
		return
	}
	if syntax {
		first.shape = l.table.disown(first.shape)
	}
	l.note(first.shape, Counts{Errors: 1})
	end := batchEnd
	if first.kind == part {
		end = queryEnd
	}
	for l.head < len(l.open) && l.open[l.head].kind != end {
		if syntax && first.kind == part {
			l.table.disown(l.open[l.head].shape) // a Query is parsed whole
		}
		l.head++
	}
	l.deaf = l.deaf || l.head == len(l.open)
}

func (l *Follower) note(s *shape, c Counts) {
	if s != nil {
		l.table.answered = append(l.table.answered, booking{s, c})
		l.last = s
	}
}

// share books statements whose answers came together. Nobody outside of the server knows which of them took the time, so they get equal
// parts of it, and those that only frame the others none. ended: the server was done with a request.
func (l *Follower) share(all []booking, now time.Duration, ended bool) {
	weighty := 0
	for i := range all {
		if !all[i].shape.framing {
			weighty++
		}
	}
	took := now - l.mark
	switch {
	case weighty == 0 && !ended && l.running() != nil: // the time is that of the statement which has begun to answer
	case weighty == 0 && len(all) > 0:
		all[len(all)-1].Server, l.mark = took, now
	case weighty == 0 && l.last != nil:
		l.book(l.last, Counts{Server: took})
		fallthrough
	default:
		l.mark = now
	}
	for i := range all {
		if !all[i].shape.framing {
			all[i].Server = took / time.Duration(weighty)
		}
		l.book(all[i].shape, all[i].Counts)
	}
}
