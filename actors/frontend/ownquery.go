package frontend

import (
	"errors"

	"fencepost/actors/backend/cancellease"
	"fencepost/actors/frontend/phase"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// ownQuery is a request of Fencepost's own on the client's server connection. The session is in phase Asking meanwhile: the client is
// not read, and does not get the answers. An ownQuery without messages only keeps the session in that phase while it waits for
// something else.
type ownQuery struct {
	purpose  purpose
	messages []byte
	// sparesUnnamed says that the messages leave the server's unnamed statement as it is.
	sparesUnnamed bool
	// limit bounds the answers. Longer ones are replaced by answersTooLong.
	limit int
	// then gets the answers when the server has sent them all. It is nil from then on.
	then func(f *Frontend, answers []byte)

	answers []byte
	repeats int
}

// purpose says what the client has at stake during an ownQuery, and so what a cancel or the loss of the connection means.
type purpose uint8

const (
	// beforeRequest: nothing of the client's request has been sent. It can be cancelled, or wait for another connection.
	beforeRequest purpose = iota + 1
	// afterAnswer: the client has its answer, and the state of its session is not known without this query.
	afterAnswer
	// channelHandover: the client has its answer, and its channels are on their way to the connection that listens for all.
	channelHandover
	// nothingAtStake: the client has its answer, and loses nothing with the connection.
	nothingAtStake
	// forReplay: the query is a step in the replay of a lost request. Frontend.loss knows more.
	forReplay
)

// maxAnswers bounds the answers about settings and channels.
const maxAnswers = 1 << 20

var answersTooLong = wire.AppendError(nil, pgerr.Internal(errors.New("the settings of the session are too long")))

// maxRepeats outlasts all cancels that can be on their way. PostgreSQL signals the process and then its group, so each may hit twice.
const maxRepeats = 2 * cancellease.MaxInFlight

// ownSQL returns an ownQuery of one Query.
func ownSQL(p purpose, sql string, then func(*Frontend, []byte)) *ownQuery {
	return &ownQuery{purpose: p, messages: wire.AppendQuery(nil, sql), limit: maxAnswers, then: then}
}

// isFor reports whether there is an ownQuery, and it has this purpose.
func (q *ownQuery) isFor(p purpose) bool { return q != nil && q.purpose == p }

// isAnswered reports whether nothing waits for the server's answers.
func (q *ownQuery) isAnswered() bool { return q.then == nil }

// ask sends a query of Fencepost's own. The server must have answered everything before it.
func (f *Frontend) ask(q *ownQuery) {
	f.enter(phase.Asking)
	f.ownQuery = q
	q.answers = nil
	if len(q.messages) == 0 {
		return
	}
	b := f.lease.backend
	for m := range wire.Messages(q.messages) {
		b.Conversation().Sent(m.Type)
	}
	if !q.sparesUnnamed {
		f.session.names.Granted()
	}
	b.Write(q.messages)
}

// ownAnswer takes what the server sends in phase Asking.
func (f *Frontend) ownAnswer(answers conversation.Answers) {
	l, q := f.lease, f.ownQuery
	b := l.backend
	if len(q.answers) <= q.limit {
		q.answers = answers.AppendTo(q.answers)
	}
	if l.replay.isRepeating {
		l.journal.Answered(answers)
		f.relayReplayed()
	}
	isStillAsked := f.ownQuery == q && !q.isAnswered()
	hasAllAnswers := b.Conversation().AtRest() && b.AtBoundary()
	// A handover must not begin from a connection whose server has announced its end.
	isDying := q.purpose == channelHandover && b.LastCode() != ""
	if !isStillAsked || !hasAllAnswers || isDying {
		return
	}
	if len(q.answers) > q.limit {
		q.answers = answersTooLong
	}
	if followsClientsAnswer := q.purpose != beforeRequest && q.purpose != forReplay; followsClientsAnswer {
		if news := asynchronousMessages(q.answers); len(news) > 0 {
			f.conn.Write(news)
			f.session.Told = b.Told()
		}
		if q.wasHitByLateCancel() && !l.inTransaction() && q.repeats < maxRepeats {
			q.repeats++
			f.ask(q)
			return
		}
	}
	then := q.then
	q.then = nil
	then(f, q.answers)
}

// wasHitByLateCancel reports whether the query was cancelled, by a cancel that came too late for the client's statement.
func (q *ownQuery) wasHitByLateCancel() bool {
	e := firstError(q.answers)
	return e != nil && e.Code == pgerr.QueryCanceled
}

// asynchronousMessages returns the notifications and reports of parameters among some answers. These are for the client.
func asynchronousMessages(answers []byte) (out []byte) {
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
