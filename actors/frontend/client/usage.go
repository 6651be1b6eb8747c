package client

import (
	"time"

	"fencepost/actors/frontend/shared"
	"fencepost/internal/conversation"
	"fencepost/internal/mono"
	"fencepost/internal/queries"
	"fencepost/internal/wire"
)

// Counts has the counts of all sessions of a loop.
type Counts struct {
	Table queries.Table
	// withoutServer is memory for a request that no server gets.
	withoutServer queries.Follower
}

// PoolOf names the pool under which the client's queries are counted.
func PoolOf(c *Client) queries.Pool {
	return queries.Pool{Database: c.Route.Pool.Database, User: c.Route.Pool.ServerUser}
}

// TableFor returns the table, or nil without track_queries.
func (u *Counts) TableFor(c *Client) *queries.Table {
	if !c.Deps.Settings.Load().TrackQueries {
		return nil
	}
	return &u.Table
}

// KnownStatements returns the client's prepared statements, or nil if Fencepost does not keep them.
func KnownStatements(c *Client, session *State) queries.Statements {
	if c.Mode == shared.Session || session.Names == nil {
		return nil
	}
	return session.Names
}

// CountRefused counts the stashed request as an error. It has waited in vain since the given moment.
func (u *Counts) CountRefused(c *Client, session *State, asked mono.Time) {
	u.beginWithoutServer(c, session, asked, c.Conn.Stashed())
	u.withoutServer.HideUnchecked()
	u.withoutServer.End(time.Duration(c.Now()))
}

// CountAnsweredHere counts a request that Fencepost has answered itself.
func (u *Counts) CountAnsweredHere(c *Client, session *State, sent, answer []byte) {
	if u.TableFor(c) == nil {
		return
	}
	now := c.Now()
	u.beginWithoutServer(c, session, now, sent)
	var memory [8]conversation.Answer
	u.withoutServer.Answered(conversation.Split(memory[:0], answer), time.Duration(now), queries.Server{AtRest: true, Idle: true})
	u.withoutServer.End(time.Duration(now))
}

func (u *Counts) beginWithoutServer(c *Client, session *State, asked mono.Time, sent []byte) {
	usage, now := &u.withoutServer, c.Now()
	usage.SetPool(PoolOf(c))
	usage.Begin(time.Duration(now), now.Sub(asked))
	usage.Request(u.TableFor(c), time.Duration(now))
	usage.Application = c.Deps.Names.Value(session.Params, ApplicationName)
	for m := range wire.Messages(sent) {
		whole := wire.Fragment{Type: m.Type, First: true, Last: true, Len: len(m.Body), Body: m.Body}
		usage.Sent(&whole, KnownStatements(c, session))
	}
}
