package querystats

import (
	"time"

	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// answeredRun sums up consecutive answered steps (messages, or statements of a Query) that have the same statement shape.
type answeredRun struct {
	shape                *shapeStats
	steps, calls, errors uint32
}

// ConnStateAfterAnswers is the state of a server connection after some answers.
type ConnStateAfterAnswers struct {
	HadError       bool // the answers include an error
	HasAnsweredAll bool // the server owes no answer, and waits for no Sync
	IsIdle         bool // the server has answered everything, and is in no transaction
}

// RecordAnswers records the server's answers to the messages that were passed to RecordSentFragment or RecordSentMessage.
func (l *LeaseTracker) RecordAnswers(answers conversation.Answers, now time.Duration, server ConnStateAfterAnswers) {
	if l.table == nil {
		if server.IsIdle {
			l.dropText()
		}
		return
	}
	t, from := l.table, l.head
	t.answeredScratch = t.answeredScratch[:0]
	hasEnded := len(answers) > 0 && answers[len(answers)-1].Type == wire.MsgReadyForQuery
	allSucceeded := hasEnded && server.HasAnsweredAll && !server.HadError && !l.isSkipping
	if allSucceeded { // Every pending step has succeeded, so the answers need not be read.
		for l.head < len(l.pending) {
			l.completeStep()
		}
	}
	for i := 0; i < len(answers) && (l.head < len(l.pending) || server.HadError); i++ {
		switch a := &answers[i]; {
		case !endsStep[a.Type] || a.IsContinuation:
		case l.head < len(l.pending):
			l.applyAnswer(a)
		case a.Type == wire.MsgErrorResponse:
			l.failBindOrDescribe()
		}
	}
	if l.head != from {
		l.distributeTime(t.answeredScratch, now, hasEnded)
	}
	if cap(t.answeredScratch) > 1024 {
		t.answeredScratch = nil
	}
	l.isIdleInTransaction = !server.IsIdle
	if server.IsIdle {
		l.transaction.reset()
	}
	if server.HasAnsweredAll {
		l.clearPending()
	}
}

// RedactAfterSyntaxError must be called after a syntax error. Any word of the failed statement may be a secret that lacks its quotes, so
// CurrentShapeText must not show the statement. With a ShapeTable, RecordAnswers has already redacted it.
func (l *LeaseTracker) RedactAfterSyntaxError() {
	if l.table == nil {
		l.dropText()
	}
}

// endsStep is true for the types of messages that applyAnswer needs to see.
var endsStep = [256]bool{
	wire.MsgParseComplete: true, wire.MsgCommandComplete: true, wire.MsgEmptyQueryResponse: true, wire.MsgPortalSuspended: true,
	wire.MsgFunctionCallResponse: true, wire.MsgErrorResponse: true, wire.MsgReadyForQuery: true,
}

// applyAnswer removes the pending steps that a message from the server answers. At least one step must be pending.
func (l *LeaseTracker) applyAnswer(a *conversation.Answer) {
	switch first := l.pending[l.head]; a.Type {
	case wire.MsgParseComplete:
		if first.kind == stepParse {
			l.completeStep()
		}
	case wire.MsgCommandComplete, wire.MsgEmptyQueryResponse, wire.MsgPortalSuspended, wire.MsgFunctionCallResponse:
		if first.kind != stepParse && first.kind < stepQueryEnd {
			l.completeStep()
		}
	case wire.MsgErrorResponse:
		code := string(a.ErrorFields().Code)
		l.failStep(first, code == pgerr.SyntaxError)
		if code != pgerr.SyntaxError && code != pgerr.InFailedTransaction {
			l.trackRepeatedFailure(first.shape, a)
		}
	case wire.MsgReadyForQuery:
		if status := a.Body(); len(status) > 0 && status[0] == wire.TxIdle {
			l.transaction.isOpen = false
		}
		for l.head++; l.head < len(l.pending) && l.pending[l.head-1].kind < stepQueryEnd; {
			l.head++
		}
	}
}

// completeStep removes the first pending step, which has succeeded.
func (l *LeaseTracker) completeStep() {
	first := l.pending[l.head]
	l.head++
	switch first.kind {
	case stepParse:
		if l.head == len(l.pending) || l.pending[l.head].shape != first.shape {
			l.addAnswered(first.shape, 0, 0)
		}
	case stepExecute, stepQueryStatement:
		l.addAnswered(first.shape, 1, 0)
	case stepFetch:
		l.addAnswered(first.shape, 0, 0)
	case stepQueryEnd, stepSync:
	}
}

// failStep counts an error for the first pending step, which is the oldest unanswered message or statement of a Query. It also removes the
// steps that the server skips after the error. Those are the rest of a Query, or everything up to the next Sync.
func (l *LeaseTracker) failStep(first pendingStep, syntax bool) {
	if first.kind >= stepQueryEnd { // the error came from the commit at the end of the request
		if l.lastAnswered != nil {
			l.record(l.lastAnswered, ShapeCounts{Errors: 1})
		}
		return
	}
	if syntax {
		first.shape = l.table.redactShape(first.shape)
	}
	l.addAnswered(first.shape, 0, 1)
	end := stepSync
	if first.kind == stepQueryStatement {
		end = stepQueryEnd
	}
	for l.head < len(l.pending) && l.pending[l.head].kind != end {
		if syntax && first.kind == stepQueryStatement {
			l.table.redactShape(l.pending[l.head].shape) // the server parses all statements of a Query together
		}
		l.head++
	}
	l.isSkipping = l.isSkipping || l.head == len(l.pending)
}

const (
	// brokenAfterFailures is the number of consecutive errors after which a statement is considered broken.
	brokenAfterFailures = 10
	// brokenFailureScore is the shapeStats.failureScore from which a statement is considered broken even though it often succeeds.
	brokenFailureScore = 300
)

// OftenFailingStatement is a statement that has failed many times in a row, or in a notable share of its calls. Code and Message are from its
// last error.
type OftenFailingStatement struct{ Shape, Code, Message string }

func (l *LeaseTracker) trackRepeatedFailure(s *shapeStats, a *conversation.Answer) {
	if s == nil || s.id == 0 {
		return
	}
	fields := a.ErrorFields()
	code, message := string(fields.Code), string(fields.Message)
	weight := pgerr.MinSuccessesPerError(code, message)
	s.failuresInARow = min(s.failuresInARow+1, brokenAfterFailures)
	s.failureScore = min(s.failureScore+weight, 2*brokenFailureScore)
	if s.failuresInARow == brokenAfterFailures || weight > 0 && s.failureScore >= brokenFailureScore {
		l.failing = &OftenFailingStatement{Shape: s.text, Code: code, Message: message}
	}
}

// TakeFailingStatement returns and clears the OftenFailingStatement that RecordAnswers has just seen fail again. It returns nil if there is
// none.
func (l *LeaseTracker) TakeFailingStatement() *OftenFailingStatement {
	broken := l.failing
	l.failing = nil
	return broken
}

// failBindOrDescribe records the error of a Bind or Describe whose Execute has not been sent yet. The server then skips all messages up to
// the next Sync.
func (l *LeaseTracker) failBindOrDescribe() {
	l.isSkipping = true
	failed := l.lastAnswered
	if l.unnamedPortal.kind == stepExecute {
		failed = l.unnamedPortal.shape
	}
	if failed != nil {
		l.record(failed, ShapeCounts{Errors: 1})
	}
}

func (l *LeaseTracker) addAnswered(s *shapeStats, calls, errors uint32) {
	if s == nil {
		return
	}
	l.transaction.observeStatement(s, calls > 0)
	if calls > 0 {
		s.failuresInARow = 0
		s.failureScore = max(s.failureScore-1, 0)
	}
	t := l.table
	if n := len(t.answeredScratch); n > 0 && t.answeredScratch[n-1].shape == s {
		b := &t.answeredScratch[n-1]
		b.steps++
		b.calls += calls
		b.errors += errors
		return
	}
	l.lastAnswered = s
	t.answeredScratch = append(t.answeredScratch, answeredRun{s, 1, calls, errors})
}

// distributeTime records statements whose answers have arrived together. Only the server knows which of them took the time, so the time is
// divided equally. Control statements such as BEGIN get no share if there are other statements. ended is true if the server has finished a
// request.
func (l *LeaseTracker) distributeTime(all []answeredRun, now time.Duration, ended bool) {
	var weighty time.Duration
	for i := range all {
		if !all[i].shape.isControl {
			weighty += time.Duration(all[i].steps)
		}
	}
	took := now - l.accountedUntil
	switch {
	case weighty > 1:
		took /= weighty
	case weighty == 1:
	case !ended && l.runningShape() != nil: // the time belongs to the pending statement whose answer has begun
		now, took = l.accountedUntil, 0
	case len(all) == 0 && l.lastAnswered != nil:
		l.record(l.lastAnswered, ShapeCounts{Server: took})
	}
	l.accountedUntil = now
	for i := range all {
		b := &all[i]
		c := ShapeCounts{Calls: uint64(b.calls), Errors: uint64(b.errors)}
		switch {
		case !b.shape.isControl:
			c.Server = took * time.Duration(b.steps)
		case weighty == 0 && i == len(all)-1:
			c.Server = took
		}
		l.record(b.shape, c)
	}
}
