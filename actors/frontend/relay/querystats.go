package relay

import (
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/backend/serversession"
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/conversation"
	"fencepost/internal/monotime"
	"fencepost/internal/pgerr"
	"fencepost/internal/querystats"
	"fencepost/internal/wire"
)

// This file reports the client's messages and the server's answers to package querystats, for SHOW HOLDERS and SHOW QUERIES. That package
// matches answers with statements by their order, so it must be shown the answers to exactly those messages that it was shown.

// leaseQueryStats collects the query statistics of one lease. Its memory is reused for later leases.
type leaseQueryStats struct {
	querystats.LeaseTracker
	// route and params are the values from which the LeaseTracker's pool and application name were last taken.
	route  *shared.Route
	params serversession.ParamValues
}

// BeginLeaseStats starts the statistics of a lease. The argument is the time at which the client asked for the connection.
func (l *Lease) BeginLeaseStats(asked monotime.Time) {
	now := l.Now()
	if l.StatsTracker.route != l.Route {
		l.StatsTracker.route = l.Route
		l.StatsTracker.SetPool(client.QueryStatsPoolKey(l.Client))
	}
	l.StatsTracker.BeginLease(time.Duration(now), now.Sub(asked))
}

// BeginRequestStats starts the statistics of a new request. It is called before messages are sent to a server that has answered
// everything.
func (l *Lease) BeginRequestStats() {
	l.StatsTracker.BeginRequest(l.QueryStats.TableIfTracking(l.Client), time.Duration(l.Now()))
	if l.StatsTracker.params != l.Session.Tracked {
		l.StatsTracker.params = l.Session.Tracked
		l.StatsTracker.Application = l.Deps.TrackedParams.Value(l.Session.Tracked, client.ApplicationNameParam)
	}
}

func (r *ChunkForwarder) recordFragmentStats(piece *wire.Fragment) {
	r.StatsTracker.RecordSentFragment(piece, r.knownStatements())
}

func (r *ChunkForwarder) knownStatements() querystats.PreparedStatements {
	return client.PreparedStatementsForStats(r.Client, r.Session)
}

// RecordAnswerStats adds answers to the statistics, and counts the errors among them. The conversation must have recorded the answers
// already.
func (l *Lease) RecordAnswerStats(answers conversation.Answers, seen *backend.AnswerSummary) {
	l.StatsTracker.RecordAnswers(answers, time.Duration(l.Now()), querystats.ConnStateAfterAnswers{
		HadError:       seen.HasError,
		HasAnsweredAll: l.Server.IsBetweenRequests(),
		IsIdle:         l.Server.Idle(),
	})
	if !seen.HasError {
		return
	}
	if seen.HasSyntaxError {
		l.StatsTracker.RedactAfterSyntaxError()
	}
	for i := range answers {
		if a := &answers[i]; a.Type == wire.MsgErrorResponse && !a.IsContinuation {
			l.countError(a)
		}
	}
	if broken := l.StatsTracker.TakeFailingStatement(); broken != nil {
		l.Deps.SentErrors.AddFailingStatement(l.ErrorRecipient(), l.Backend.ErrorOrigin(broken.Code), broken.Shape, broken.Message)
	}
}

// syntaxErrorReportThreshold is the number of syntax errors from which they are reported as a failing statement. It is more than a person
// makes in a minute.
const syntaxErrorReportThreshold = 30

func (l *Lease) countError(a *conversation.Answer) {
	fields := a.ErrorFields()
	code := string(fields.Code)
	count := l.Deps.SentErrors.CountStatementError(l.ErrorRecipient(), code)
	// A statement with a syntax error has no shape, because its literals cannot be told from the rest of its text.
	if code == pgerr.SyntaxError && count >= syntaxErrorReportThreshold {
		l.Deps.SentErrors.AddFailingStatement(l.ErrorRecipient(), l.Backend.ErrorOrigin(code), "a statement that only the server's log has", "syntax error")
	}
	if string(fields.Severity) == pgerr.SeverityFatal {
		l.Deps.SentErrors.AddServerFatal(l.ErrorRecipient(), l.Backend.ErrorOrigin(code), string(fields.Message))
	}
}

func (l *Lease) endQueryStats() { l.StatsTracker.EndLease(time.Duration(l.Now())) }
