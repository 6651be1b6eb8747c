package queries

import (
	"time"

	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// booking stands for steps of one shape that were answered one after the other.
type booking struct {
	shape                *shape
	steps, calls, errors uint32
}

// Server is where a server stands after an answer.
type Server struct {
	Failed bool // the answers have an error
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
	hasEnded := len(answers) > 0 && answers[len(answers)-1].Type == wire.MsgReadyForQuery
	allSucceeded := hasEnded && server.AtRest && !server.Failed && !l.deaf
	if allSucceeded { // The answers need not be read then.
		for l.head < len(l.open) {
			l.succeeded()
		}
	}
	for i := 0; i < len(answers) && (l.head < len(l.open) || server.Failed); i++ {
		switch a := &answers[i]; {
		case !endsStep[a.Type] || a.Continues:
		case l.head < len(l.open):
			l.answer(a)
		case a.Type == wire.MsgErrorResponse:
			l.failedBetweenSteps()
		}
	}
	if l.head != from {
		l.share(t.answered, now, hasEnded)
	}
	if cap(t.answered) > 1024 {
		t.answered = nil
	}
	l.idles = !server.Idle
	if server.Idle {
		l.transaction.rest()
	}
	if server.AtRest {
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
		if first.kind == parse {
			l.succeeded()
		}
	case wire.MsgCommandComplete, wire.MsgEmptyQueryResponse, wire.MsgPortalSuspended, wire.MsgFunctionCallResponse:
		if first.kind != parse && first.kind < queryEnd {
			l.succeeded()
		}
	case wire.MsgErrorResponse:
		code := string(a.ErrorFields().Code)
		l.failed(first, code == pgerr.SyntaxError)
		if code != pgerr.SyntaxError && code != pgerr.InFailedTransaction {
			l.noteFailure(first.shape, a)
		}
	case wire.MsgReadyForQuery:
		if status := a.Body(); len(status) > 0 && status[0] == wire.TxIdle {
			l.transaction.isOpen = false
		}
		for l.head++; l.head < len(l.open) && l.open[l.head-1].kind < queryEnd; {
			l.head++
		}
	}
}

// succeeded strikes out the first step.
func (l *Follower) succeeded() {
	first := l.open[l.head]
	l.head++
	switch first.kind {
	case parse:
		if l.head == len(l.open) || l.open[l.head].shape != first.shape {
			l.note(first.shape, 0, 0)
		}
	case execute, part:
		l.note(first.shape, 1, 0)
	case fetch:
		l.note(first.shape, 0, 0)
	case queryEnd, batchEnd:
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
	l.note(first.shape, 0, 1)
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

const (
	// lastingFailure is after how many errors in a row a statement is taken to be broken.
	lastingFailure = 10
	// notableDebt is the shape.failureDebt from which it is, although it often works.
	notableDebt = 300
)

// BrokenStatement is one that has failed many times in a row, or in a notable share of its calls. It has the last error.
type BrokenStatement struct{ Shape, Code, Message string }

func (l *Follower) noteFailure(s *shape, a *conversation.Answer) {
	if s == nil || s.id == 0 {
		return
	}
	fields := a.ErrorFields()
	code, message := string(fields.Code), string(fields.Message)
	weight := pgerr.Rarity(code, message)
	s.failuresInARow = min(s.failuresInARow+1, lastingFailure)
	s.failureDebt = min(s.failureDebt+weight, 2*notableDebt)
	if s.failuresInARow == lastingFailure || weight > 0 && s.failureDebt >= notableDebt {
		l.broken = &BrokenStatement{Shape: s.text, Code: code, Message: message}
	}
}

// TakeBroken returns such a statement if Answered has just seen it fail, and otherwise nil.
func (l *Follower) TakeBroken() *BrokenStatement {
	broken := l.broken
	l.broken = nil
	return broken
}

// failedBetweenSteps takes the error of a Bind or Describe whose Execute has not been sent yet. The server skips all up to the next Sync.
func (l *Follower) failedBetweenSteps() {
	l.deaf = true
	failed := l.last
	if l.portal.kind == execute {
		failed = l.portal.shape
	}
	if failed != nil {
		l.book(failed, Counts{Errors: 1})
	}
}

func (l *Follower) note(s *shape, calls, errors uint32) {
	if s == nil {
		return
	}
	l.transaction.note(s, calls > 0)
	if calls > 0 {
		s.failuresInARow = 0
		s.failureDebt = max(s.failureDebt-1, 0)
	}
	t := l.table
	if n := len(t.answered); n > 0 && t.answered[n-1].shape == s {
		b := &t.answered[n-1]
		b.steps++
		b.calls += calls
		b.errors += errors
		return
	}
	l.last = s
	t.answered = append(t.answered, booking{s, 1, calls, errors})
}

// share books statements whose answers came together. Nobody outside of the server knows which of them took the time, so they get equal
// parts of it, and those that only frame the others none. ended: the server was done with a request.
func (l *Follower) share(all []booking, now time.Duration, ended bool) {
	var weighty time.Duration
	for i := range all {
		if !all[i].shape.framing {
			weighty += time.Duration(all[i].steps)
		}
	}
	took := now - l.mark
	switch {
	case weighty > 1:
		took /= weighty
	case weighty == 1:
	case !ended && l.running() != nil: // the time is that of the statement which has begun to answer
		now, took = l.mark, 0
	case len(all) == 0 && l.last != nil:
		l.book(l.last, Counts{Server: took})
	}
	l.mark = now
	for i := range all {
		b := &all[i]
		c := Counts{Calls: uint64(b.calls), Errors: uint64(b.errors)}
		switch {
		case !b.shape.framing:
			c.Server = took * time.Duration(b.steps)
		case weighty == 0 && i == len(all)-1:
			c.Server = took
		}
		l.book(b.shape, c)
	}
}
