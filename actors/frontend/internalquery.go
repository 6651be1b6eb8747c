package frontend

import (
	"fencepost/actors/backend/cancellease"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/relay"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// runningInternalQuery is an internal query that the session has sent on its server connection. The session is in phase Asking meanwhile. A
// query without messages only keeps the session in that phase while it waits for something else.
type runningInternalQuery struct {
	*relay.InternalQuery
	// onAnswered is called with the answers when the server has sent them all. It is nil from then on.
	onAnswered func(f *Frontend, answers []byte)

	answers []byte
	retries int
}

// maxInternalQueryRetries bounds how often a cancelled internal query is sent again. It covers all cancels that can be in flight. PostgreSQL
// signals the process and then its process group, so each cancel may hit twice.
const maxInternalQueryRetries = 2 * cancellease.MaxInFlight

// hasPurpose reports whether the query has purpose p. q may be nil.
func (q *runningInternalQuery) hasPurpose(p relay.InternalQueryStakes) bool {
	return q != nil && q.Purpose == p
}

// isAnswered reports whether the server's answers have been delivered, or none are expected.
func (q *runningInternalQuery) isAnswered() bool { return q.onAnswered == nil }

// runInternalQuery sends an internal query, and calls next with the answers. The server must have answered all earlier messages.
func (f *Frontend) runInternalQuery(q *relay.InternalQuery, next func(f *Frontend, answers []byte)) {
	f.sendInternalQuery(&runningInternalQuery{InternalQuery: q, onAnswered: next})
}

// runFeatureQuery is runInternalQuery for the query of a feature, which gets the answers through q.OnResult. An error from q.OnResult ends
// the session. Otherwise next is called, unless q.IsFinished returns false. In that case the session continues later, in
// resumeIfQueryIsOver.
func (f *Frontend) runFeatureQuery(q *relay.InternalQuery, next func(*Frontend)) {
	f.runInternalQuery(q, func(f *Frontend, answers []byte) {
		if q.OnResult != nil {
			if e := q.OnResult(answers); e != nil {
				f.fail(e)
				return
			}
		}
		if q.IsFinished == nil || q.IsFinished() {
			next(f)
		}
	})
}

// resumeIfQueryIsOver resumes a session that still waits after the server has answered a feature's internal query. It does so once the
// query's callback IsFinished reports that the feature has nothing more to wait for.
func (f *Frontend) resumeIfQueryIsOver() {
	q := f.ownQuery
	awaitsMore := q != nil && q.isAnswered() && q.IsFinished != nil
	if awaitsMore && q.IsFinished() {
		f.resumeAfterInternalQuery()
	}
}

func (f *Frontend) sendInternalQuery(q *runningInternalQuery) {
	f.enter(phase.Asking)
	f.ownQuery = q
	q.answers = nil
	if len(q.Messages) == 0 {
		return
	}
	b := f.lease.Backend
	for m := range wire.Messages(q.Messages) {
		f.lease.Server.NoteSent(m.Type)
	}
	if !q.KeepsUnnamedStatement {
		f.session.PreparedNames.NoteNewBackend()
	}
	b.Write(q.Messages)
}

// collectInternalQueryAnswers collects what the server sends in phase Asking, and calls onAnswered when the answers are complete. It may
// instead send the query again, if a cancel that was meant for the client's statement has hit it.
func (f *Frontend) collectInternalQueryAnswers(answers conversation.Answers) {
	l, q := f.lease, f.ownQuery
	b := l.Backend
	if len(q.answers) <= q.MaxResultBytes {
		q.answers = answers.AppendTo(q.answers)
	}
	if l.Replay.IsRepeatingTransaction {
		l.Journal.RecordAnswers(answers)
		f.relayReplayed()
	}
	isStillAsked := f.ownQuery == q && !q.isAnswered()
	hasAllAnswers := l.Server.IsBetweenRequests() && b.AtBoundary() && !l.Server.AwaitsTrailer()
	// LISTEN channels must not be handed over from a connection whose server has announced that it will close it.
	isDying := q.Purpose == relay.ListenHandover && b.LastCode() != ""
	if !isStillAsked || !hasAllAnswers || isDying {
		return
	}
	if len(q.answers) > q.MaxResultBytes {
		q.answers = relay.ResultTooLongError
	}
	if followsClientsAnswer := q.Purpose != relay.BeforeRequest && q.Purpose != relay.ForReplay; followsClientsAnswer {
		if news := relay.AsynchronousMessages(q.answers); len(news) > 0 {
			f.Conn.Write(news)
			f.session.ReportedParams = b.Session.ReportedParams()
		}
		if q.wasHitByLateCancel() && !l.InTransaction() && q.retries < maxInternalQueryRetries {
			q.retries++
			f.sendInternalQuery(q)
			return
		}
	}
	next := q.onAnswered
	q.onAnswered = nil
	next(f, q.answers)
}

// wasHitByLateCancel reports whether the internal query was cancelled. Such a cancel is assumed to have been meant for the client's
// statement, and to have come too late.
func (q *runningInternalQuery) wasHitByLateCancel() bool {
	e := relay.FirstError(q.answers)
	return e != nil && e.Code == pgerr.QueryCanceled
}
