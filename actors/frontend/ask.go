package frontend

import (
	"errors"

	"fencepost/actors/backend/cancellease"
	"fencepost/actors/frontend/phase"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// question is a request of our own on the client's server connection.
type question struct {
	errand   errand
	messages []byte
	limit    int // for the answers; behind it they are tooLong
	// then gets the answers when the server is at rest again. It is nil from then on.
	then func(f *Frontend, answers []byte)
	// dropped, if any, is called in its place if the session goes another way.
	dropped func()

	answers []byte
	repeats int
}

// errand says what the client has at stake meanwhile, and so what a cancel or the loss of the connection means.
type errand uint8

const (
	before    errand = iota + 1 // nothing of its request is sent: it can be taken back, or wait for another connection
	behind                      // it has its answer, and what its session is like is not known
	handover                    // it has its answer, and its channels are on their way
	aside                       // it has its answer, and nothing at stake
	replaying                   // its failover knows
)

// maxAnswers bounds the answers about settings and channels.
const maxAnswers = 1 << 20

var tooLong = wire.AppendError(nil, pgerr.Internal(errors.New("the settings of the session are too long")))

// maxRepeats outlasts all cancels that can be on their way: PostgreSQL signals the process and then its group, so each may hit twice.
const maxRepeats = 2 * cancellease.MaxInFlight

// simple is a question of one Query.
func simple(e errand, sql string, then func(*Frontend, []byte)) *question {
	return &question{errand: e, messages: wire.AppendQuery(nil, sql), limit: maxAnswers, then: then}
}

// on reports whether there is a question, and of this kind.
func (q *question) on(e errand) bool { return q != nil && q.errand == e }

// ask sends a question to a server at rest.
func (f *Frontend) ask(q *question) {
	f.asked = nil // it is answered or repeated, not dropped
	f.enter(phase.Asking)
	f.asked, q.answers = q, nil
	for m := range wire.Messages(q.messages) {
		f.backend.Tracker.Sent(m.Type)
	}
	if len(q.messages) > 0 {
		f.own.names.Granted() // they replace the unnamed statement
		f.backend.Write(q.messages)
	}
}

// heard takes what the server sends in phase Asking.
func (f *Frontend) heard(p []byte) {
	b, q := f.backend, f.asked
	if len(q.answers) <= q.limit {
		q.answers = append(q.answers, p...)
	}
	if f.failover.in(repeating) {
		b.Journal.Answered(p)
		f.feed()
	}
	if f.asked != q || q.then == nil || !b.Tracker.AtRest() || !b.AtBoundary() || q.errand == handover && b.LastCode() != "" {
		return
	}
	if len(q.answers) > q.limit {
		q.answers = tooLong
	}
	if q.errand != before && q.errand != replaying {
		if out := unasked(q.answers); len(out) > 0 {
			f.conn.Write(out)
			f.own.Told = b.Told
		}
		// A cancel has hit it that came too late for the client's statement.
		if e := firstError(q.answers); e != nil && e.Code == pgerr.QueryCanceled && b.Tracker.Status() == wire.TxIdle && q.repeats < maxRepeats {
			q.repeats++
			f.ask(q)
			return
		}
	}
	then := q.then
	q.then = nil
	then(f, q.answers)
}

// unasked are those of the answers that are for the client.
func unasked(answers []byte) (out []byte) {
	for m := range wire.Messages(answers) {
		if m.Type == wire.MsgNotificationResponse || m.Type == wire.MsgParameterStatus {
			out = append(out, m.Whole...)
		}
	}
	return out
}

func firstError(answers []byte) *pgerr.Error {
	for m := range wire.Messages(answers) {
		if m.Type == wire.MsgErrorResponse {
			return wire.ParseError(m.Body)
		}
	}
	return nil
}
