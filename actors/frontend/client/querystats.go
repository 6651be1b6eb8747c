package client

import (
	"time"

	"fencepost/actors/frontend/shared"
	"fencepost/internal/conversation"
	"fencepost/internal/monotime"
	"fencepost/internal/querystats"
	"fencepost/internal/wire"
)

// LoopQueryStats has the query statistics of all sessions of an event loop.
type LoopQueryStats struct {
	Table querystats.ShapeTable
	// withoutServer is the tracker that is reused for each request that is not sent to a server.
	withoutServer querystats.LeaseTracker
}

// QueryStatsPoolKey names the pool under which the client's queries are counted.
func QueryStatsPoolKey(c *Client) querystats.PoolKey {
	return querystats.PoolKey{Database: c.Route.Pool.Database, User: c.Route.Pool.ServerUser}
}

// TableIfTracking returns the table, or nil if track_queries is off.
func (u *LoopQueryStats) TableIfTracking(c *Client) *querystats.ShapeTable {
	if !c.Deps.Settings.Load().TrackQueries {
		return nil
	}
	return &u.Table
}

// PreparedStatementsForStats returns the client's prepared statements, or nil if Fencepost does not keep them.
func PreparedStatementsForStats(c *Client, session *SessionState) querystats.PreparedStatements {
	if c.Mode == shared.SessionMode || session.PreparedNames == nil {
		return nil
	}
	return session.PreparedNames
}

// CountRefused counts the stashed request as an error. asked is when the request began to wait for a connection.
func (u *LoopQueryStats) CountRefused(c *Client, session *SessionState, asked monotime.Time) {
	u.beginWithoutServer(c, session, asked, c.Conn.Stashed())
	u.withoutServer.RedactUnsentStatements()
	u.withoutServer.EndLease(time.Duration(c.Now()))
}

// CountLocalAnswer counts a request that Fencepost has answered itself.
func (u *LoopQueryStats) CountLocalAnswer(c *Client, session *SessionState, sent, answer []byte) {
	if u.TableIfTracking(c) == nil {
		return
	}
	now := c.Now()
	u.beginWithoutServer(c, session, now, sent)
	var memory [8]conversation.Answer
	u.withoutServer.RecordAnswers(conversation.SplitMessages(memory[:0], answer), time.Duration(now), querystats.ConnStateAfterAnswers{HasAnsweredAll: true, IsIdle: true})
	u.withoutServer.EndLease(time.Duration(now))
}

func (u *LoopQueryStats) beginWithoutServer(c *Client, session *SessionState, asked monotime.Time, sent []byte) {
	usage, now := &u.withoutServer, c.Now()
	usage.SetPool(QueryStatsPoolKey(c))
	usage.BeginLease(time.Duration(now), now.Sub(asked))
	usage.BeginRequest(u.TableIfTracking(c), time.Duration(now))
	usage.Application = c.Deps.TrackedParams.Value(session.Tracked, ApplicationNameParam)
	for m := range wire.Messages(sent) {
		whole := wire.Fragment{Type: m.Type, First: true, Last: true, Len: len(m.Body), Body: m.Body}
		usage.RecordSentFragment(&whole, PreparedStatementsForStats(c, session))
	}
}
