package frontend

import (
	"time"

	"fencepost/actors/backend"
	"fencepost/internal/conversation"
	"fencepost/internal/queries"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// This file tells package queries what clients send and are answered, for SHOW HOLDERS and SHOW QUERIES. That package matches answers
// with statements by their order, so it must be shown the answers to exactly those messages that it was shown.

// loopUsage has the counts of all sessions of a loop.
type loopUsage struct {
	table queries.Table
	// withoutServer is memory for a request that no server gets.
	withoutServer queries.Lease
}

// leaseUsage follows one lease. Its memory is used again for later ones.
type leaseUsage struct {
	queries.Lease
	// params are those that Lease.Application was taken from.
	params backend.Params
}

func poolOf(c *client) queries.Pool {
	return queries.Pool{Database: c.route.Pool.Database, User: c.route.Pool.ServerUser}
}

// tableFor returns the table, or nil without track_queries.
func (u *loopUsage) tableFor(c *client) *queries.Table {
	if !c.deps.Settings.Load().TrackQueries {
		return nil
	}
	return &u.table
}

// knownStatements returns the client's prepared statements, or nil if Fencepost does not keep them.
func knownStatements(c *client, session *sessionState) queries.Statements {
	if c.mode == Session || session.names == nil {
		return nil
	}
	return session.names
}

// beginUsage starts the count of a lease that was asked for at the given moment.
func (l *lease) beginUsage(asked moment) {
	now := l.now()
	l.usage.Begin(poolOf(l.client), time.Duration(now), now.Sub(asked))
}

// countRequest comes before the messages to a server that has answered everything.
func (l *lease) countRequest() {
	l.usage.Request(l.sessions.usage.tableFor(l.client), time.Duration(l.now()))
	if l.usage.params != l.session.Params {
		l.usage.params = l.session.Params
		l.usage.Application = l.deps.Names.Value(l.session.Params, applicationName)
	}
}

// countFragment takes a piece of a message that is being sent, which began at the given position of the chunk.
func (r *relayPass) countFragment(fragment *wire.Fragment, position int) {
	now := time.Duration(r.now())
	known := knownStatements(r.client, r.session)
	m := request.Message{Type: fragment.Type, Size: int32(fragment.Len), Body: fragment.Body}
	if m.HasText() && m.IsWhole() && r.textPosition == position { // the hint spares a second pass over the text
		r.usage.SentWhole(m, now, known, r.text.Hint())
		return
	}
	r.usage.Sent(fragment, now, known)
}

// countAnswer takes answers that the conversation has already noted.
func (l *lease) countAnswer(answers conversation.Answers) {
	tracker := l.backend.Conversation()
	l.usage.Answered(answers, time.Duration(l.now()), queries.Server{AtRest: tracker.AtRest(), Idle: tracker.Idle()})
}

func (l *lease) endUsage() { l.usage.End(time.Duration(l.now())) }

// countRefused counts the stashed request as an error. It has waited in vain since the given moment.
func (u *loopUsage) countRefused(c *client, session *sessionState, asked moment) {
	u.beginWithoutServer(c, session, asked, c.conn.Stashed())
	u.withoutServer.HideUnchecked()
	u.withoutServer.End(time.Duration(c.now()))
}

// countAnsweredHere counts a request that Fencepost has answered itself.
func (u *loopUsage) countAnsweredHere(c *client, session *sessionState, sent, answer []byte) {
	if u.tableFor(c) == nil {
		return
	}
	now := c.now()
	u.beginWithoutServer(c, session, now, sent)
	var memory [8]conversation.Answer
	u.withoutServer.Answered(conversation.Split(memory[:0], answer), time.Duration(now), queries.Server{AtRest: true, Idle: true})
	u.withoutServer.End(time.Duration(now))
}

func (u *loopUsage) beginWithoutServer(c *client, session *sessionState, asked moment, sent []byte) {
	usage, now := &u.withoutServer, c.now()
	usage.Begin(poolOf(c), time.Duration(now), now.Sub(asked))
	usage.Request(u.tableFor(c), time.Duration(now))
	usage.Application = c.deps.Names.Value(session.Params, applicationName)
	for m := range wire.Messages(sent) {
		whole := wire.Fragment{Type: m.Type, First: true, Last: true, Len: len(m.Body), Body: m.Body}
		usage.Sent(&whole, time.Duration(now), knownStatements(c, session))
	}
}
