package relay

import (
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/conversation"
	"fencepost/internal/mono"
	"fencepost/internal/pgerr"
	"fencepost/internal/queries"
	"fencepost/internal/wire"
)

// This file tells package queries what clients send and are answered, for SHOW HOLDERS and SHOW QUERIES. That package matches answers
// with statements by their order, so it must be shown the answers to exactly those messages that it was shown.

// leaseUsage follows one lease. Its memory is used again for later ones.
type leaseUsage struct {
	queries.Follower
	// route and params are those that the follower's pool and application were taken from.
	route  *shared.Route
	params backend.Params
}

// BeginUsage starts the count of a lease that was asked for at the given moment.
func (l *Lease) BeginUsage(asked mono.Time) {
	now := l.Now()
	if l.Usage.route != l.Route {
		l.Usage.route = l.Route
		l.Usage.SetPool(client.PoolOf(l.Client))
	}
	l.Usage.Begin(time.Duration(now), now.Sub(asked))
}

// CountRequest comes before the messages to a server that has answered everything.
func (l *Lease) CountRequest() {
	l.Usage.Request(l.Counts.TableFor(l.Client), time.Duration(l.Now()))
	if l.Usage.params != l.Session.Params {
		l.Usage.params = l.Session.Params
		l.Usage.Application = l.Deps.Names.Value(l.Session.Params, client.ApplicationName)
	}
}

func (r *Pass) countPiece(piece *wire.Fragment) { r.Usage.Sent(piece, r.knownStatements()) }

func (r *Pass) knownStatements() queries.Statements {
	return client.KnownStatements(r.Client, r.Session)
}

// CountAnswer takes answers that the conversation has already noted.
func (l *Lease) CountAnswer(answers conversation.Answers, seen *backend.Seen) {
	l.Usage.Answered(answers, time.Duration(l.Now()), queries.Server{Failed: seen.Failed, AtRest: l.Server.AtRest(), Idle: l.Server.Idle()})
	if !seen.Failed {
		return
	}
	if seen.SyntaxError {
		l.Usage.HideText()
	}
	for i := range answers {
		if a := &answers[i]; a.Type == wire.MsgErrorResponse && !a.Continues {
			l.countError(a)
		}
	}
	if broken := l.Usage.TakeBroken(); broken != nil {
		l.Deps.Errors.AddBroken(l.Recipient(), l.Backend.Origin(broken.Code), broken.Shape, broken.Message)
	}
}

// manySyntaxErrors is more than a person makes in a minute.
const manySyntaxErrors = 30

func (l *Lease) countError(a *conversation.Answer) {
	fields := a.ErrorFields()
	code := string(fields.Code)
	count := l.Deps.Errors.CountFailed(l.Recipient(), code)
	if code == pgerr.SyntaxError && count >= manySyntaxErrors { // Such a statement has no shape, since its values cannot be told from the rest.
		l.Deps.Errors.AddBroken(l.Recipient(), l.Backend.Origin(code), "a statement that only the server's log has", "syntax error")
	}
	if string(fields.Severity) == pgerr.SeverityFatal {
		l.Deps.Errors.AddEnded(l.Recipient(), l.Backend.Origin(code), string(fields.Message))
	}
}

func (l *Lease) endUsage() { l.Usage.End(time.Duration(l.Now())) }
