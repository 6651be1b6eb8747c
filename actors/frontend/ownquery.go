package frontend

import (
	"errors"

	"fencepost/actors/backend/cancellease"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/relay"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// runningQuery is a query of Fencepost's own that the session has sent. The session is in phase Asking meanwhile. A query without messages
// only keeps it in that phase while it waits for something else.
type runningQuery struct {
	*relay.OwnQuery
	// next gets the answers when the server has sent them all. It is nil from then on.
	next func(f *Frontend, answers []byte)

	answers []byte
	repeats int
}

var answersTooLong = wire.AppendError(nil, pgerr.Internal(errors.New("the settings of the session are too long")))

// maxRepeats outlasts all cancels that can be on their way. PostgreSQL signals the process and then its group, so each may hit twice.
const maxRepeats = 2 * cancellease.MaxInFlight

// isFor reports whether there is a query, and it has this purpose.
func (q *runningQuery) isFor(p relay.Purpose) bool { return q != nil && q.Purpose == p }

// isAnswered reports whether nothing waits for the server's answers.
func (q *runningQuery) isAnswered() bool { return q.next == nil }

// ask sends a query of Fencepost's own. The server must have answered everything before it.
func (f *Frontend) ask(q *relay.OwnQuery, next func(f *Frontend, answers []byte)) {
	f.sendOwnQuery(&runningQuery{OwnQuery: q, next: next})
}

// askForFeature is ask for the query of a feature, which takes the answers itself.
func (f *Frontend) askForFeature(q *relay.OwnQuery, next func(*Frontend)) {
	f.ask(q, func(f *Frontend, answers []byte) {
		if q.Then != nil {
			if e := q.Then(answers); e != nil {
				f.fail(e)
				return
			}
		}
		if q.IsOver == nil || q.IsOver() {
			next(f)
		}
	})
}

// resumeIfQueryIsOver goes on after the query of a feature that has waited for more than its answers.
func (f *Frontend) resumeIfQueryIsOver() {
	q := f.ownQuery
	awaitsMore := q != nil && q.isAnswered() && q.IsOver != nil
	if awaitsMore && q.IsOver() {
		f.resume()
	}
}

func (f *Frontend) sendOwnQuery(q *runningQuery) {
	f.enter(phase.Asking)
	f.ownQuery = q
	q.answers = nil
	if len(q.Messages) == 0 {
		return
	}
	b := f.lease.Backend
	for m := range wire.Messages(q.Messages) {
		f.lease.Server.Sent(m.Type)
	}
	if !q.SparesUnnamed {
		f.session.Names.Granted()
	}
	b.Write(q.Messages)
}

// ownAnswer takes what the server sends in phase Asking.
func (f *Frontend) ownAnswer(answers conversation.Answers) {
	l, q := f.lease, f.ownQuery
	b := l.Backend
	if len(q.answers) <= q.Limit {
		q.answers = answers.AppendTo(q.answers)
	}
	if l.Replay.IsRepeating {
		l.Journal.Answered(answers)
		f.relayReplayed()
	}
	isStillAsked := f.ownQuery == q && !q.isAnswered()
	hasAllAnswers := f.lease.Server.AtRest() && b.AtBoundary()
	// A handover must not begin from a connection whose server has announced its end.
	isDying := q.Purpose == relay.ChannelHandover && b.LastCode() != ""
	if !isStillAsked || !hasAllAnswers || isDying {
		return
	}
	if len(q.answers) > q.Limit {
		q.answers = answersTooLong
	}
	if followsClientsAnswer := q.Purpose != relay.BeforeRequest && q.Purpose != relay.ForReplay; followsClientsAnswer {
		if news := relay.AsynchronousMessages(q.answers); len(news) > 0 {
			f.Conn.Write(news)
			f.session.Told = b.Told()
		}
		if q.wasHitByLateCancel() && !l.InTransaction() && q.repeats < maxRepeats {
			q.repeats++
			f.sendOwnQuery(q)
			return
		}
	}
	next := q.next
	q.next = nil
	next(f, q.answers)
}

// wasHitByLateCancel reports whether the query was cancelled, by a cancel that came too late for the client's statement.
func (q *runningQuery) wasHitByLateCancel() bool {
	e := relay.FirstError(q.answers)
	return e != nil && e.Code == pgerr.QueryCanceled
}
