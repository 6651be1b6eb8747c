// Package console is the actor for a client that has logged in to the console's database.
package console

import (
	"errors"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/frontend/cancelkey"
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/login"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/eventloop"
	"fencepost/internal/monotime"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// databaseForClientCount is the database under which console clients are counted, whichever database name they have logged in with.
const databaseForClientCount = "pgbouncer"

// Session is the actor of a console client. It sends the client's statements to the admin actor, one at a time. It runs on the event loop
// of the frontend whose socket it has taken over.
type Session struct {
	client.Client
	// onStopped is called once, when the actor has stopped.
	onStopped      func(*Session)
	CancelKey      cancelkey.ShortKey
	application    string
	isProcessOwner bool // the client runs as the operating system user of this process

	ConnectedAt, LastRequestAt monotime.Time
	statements, portals        map[string]Command // by name

	req          uint64 // numbers the commands: an answer with another number is stale
	awaitsAnswer bool   // the admin actor has not finished answering the last command
	skipping     bool   // an extended batch has failed, and what follows is dropped up to its Sync
	Ended        bool
}

var loginParameters = [][2]string{
	{"client_encoding", "UTF8"}, {"server_encoding", "UTF8"}, {"standard_conforming_strings", "on"}, {"DateStyle", "ISO"}, {"TimeZone", "UTC"},
	{"integer_datetimes", "on"},
}

// SpawnFunc starts an actor, and returns its address and its mailbox.
type SpawnFunc func(actor.Actor) (*actor.PID, *eventloop.Mailbox, error)

// Open completes a login to the console's database. Unless it returns an error, the new actor owns the socket, and the client has been sent
// the login response.
func Open(st *login.Login, connected monotime.Time, spawn SpawnFunc, stopped func(*Session)) (*Session, *pgerr.Error) {
	c := &Session{Client: *st.Client, onStopped: stopped, application: st.Application, isProcessOwner: st.IsProcessOwner, ConnectedAt: connected}
	c.statements = map[string]Command{}
	c.portals = map[string]Command{}
	if e := c.admitClient(st.Settings); e != nil {
		return nil, e
	}
	self, mailbox, err := spawn(c)
	if err != nil {
		c.Deps.ClientCounts.Leave(databaseForClientCount, c.User)
		return nil, pgerr.Internal(err)
	}
	c.Self = self
	eventloop.HandOver(c.Conn, c, mailbox)
	c.Deps.ConsoleCount.Add(1)
	st.Release()
	st.Client = &c.Client
	c.sendLoginResponse(st)
	return c, nil
}

// admitClient checks that the user may use the console, and counts the client against its limits. It returns the error if the client is
// refused.
func (c *Session) admitClient(settings *shared.Settings) *pgerr.Error {
	isAdmin := c.isProcessOwner || settings.AdminUsers[c.User]
	if !isAdmin && !settings.StatsUsers[c.User] {
		return pgerr.NotAllowed()
	}
	var limits shared.ClientLimits
	if !isAdmin && settings.ConsoleLimits != nil {
		limits = settings.ConsoleLimits(c.User)
	}
	return c.Deps.ClientCounts.Enter(databaseForClientCount, c.User, limits)
}

func (c *Session) sendLoginResponse(st *login.Login) {
	c.Root.Send(c.Deps.Admin, &LoginOccurred{})
	out := wire.AppendParameterStatus(wire.AppendAuthenticationOk(nil), "server_version", "18.0 (Fencepost "+c.Deps.Version+")")
	for _, p := range loginParameters {
		out = wire.AppendParameterStatus(out, p[0], p[1])
	}
	c.CancelKey = st.SendLoginResponse(out)
	c.Conn.Pause() // A pause and a resume deliver the bytes that the client has sent ahead of the login response.
	c.Conn.Resume()
}

var errFailed = errors.New("session failed")

// Receive implements actor.Actor.
func (c *Session) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *Answer:
		c.onAdminAnswer(m)
	case *cancelkey.CancelQuery:
		c.Root.Send(c.Deps.Admin, &CancelCommand{From: c.Self})
		m.Done()
	case *cancelkey.SignalRequest:
		m.Answer(cancelkey.SignalResult{Flags: cancelkey.Denied})
	case *actor.Stopping:
		c.close(pgerr.Internal(errFailed).Fatal(), errFailed.Error())
	case *actor.Stopped:
		c.onStopped(c)
	case *actor.Started, *actor.Restarting:
	default:
		c.Deps.Log.Error().Type("message_type", m).Uint64("client", c.ID).Msg("console session: unhandled message")
	}
}

// OnDrained implements eventloop.Handler.
func (c *Session) OnDrained(*eventloop.Conn) { c.Conn.Resume() }

// OnClosed implements eventloop.Handler.
func (c *Session) OnClosed(_ *eventloop.Conn, err error) {
	c.closeWithoutError(err)
	c.Conn.Close() // nobody is there to read what may be queued
}

// closeWithoutError ends the session of a client that has disconnected or sent Terminate.
func (c *Session) closeWithoutError(err error) {
	why := "client closed the connection"
	if err != nil {
		why = err.Error()
	}
	c.close(nil, why)
}

// Fail sends e to the client as a fatal error, and ends the session.
func (c *Session) Fail(e *pgerr.Error) { c.close(e.Fatal(), e.Code+" "+e.Message) }

// close ends the session, unless it has already ended. It sends e to the client unless e is nil. The parameter why is the reason for the
// log.
func (c *Session) close(e *pgerr.Error, why string) {
	if c.Ended {
		return
	}
	c.Ended = true
	c.Deps.ConsoleCount.Add(-1)
	c.Deps.ClientCounts.Leave(databaseForClientCount, c.User)
	c.Root.Send(c.Deps.CancelRegistry, &cancelkey.Unregister{Key: c.CancelKey, Pid: c.Self})
	st := c.Deps.Settings.Load()
	if e != nil {
		if st.LikePgBouncer {
			e = e.LikePgBouncer()
			why = e.Message
		}
		if st.LogErrors {
			c.InfoLog().Str("code", e.Code).Str("error", e.Message).Msg("error sent to client")
		}
		c.Conn.Write(wire.AppendError(nil, e))
	}
	if st.LogDisconnects {
		c.InfoLog().Str("reason", why).Dur("age", c.Now().Sub(c.ConnectedAt)).Msg(client.LogMsgDisconnected)
	}
	c.Conn.CloseFlushed(client.CloseFlushTimeout)
	c.Stop()
}

// Stop ends the session's actor.
func (c *Session) Stop() { c.Root.Stop(c.Self) }
