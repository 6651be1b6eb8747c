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
	"fencepost/internal/mono"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// consoleHeads is the database that consoles are counted under, whichever name they use.
const consoleHeads = "pgbouncer"

// Session carries a client's statements to the admin actor, one at a time. It lives on the loop of the session that it took the socket from.
type Session struct {
	client.Client
	// stopped is called once, when the actor has stopped.
	stopped     func(*Session)
	Key         cancelkey.Head
	application string
	owner       bool // of this process

	Connected, Requested mono.Time
	statements, portals  map[string]Command // by name

	req      uint64 // numbers the commands: an answer with another number is stale
	busy     bool   // an answer is owed
	skipping bool   // an extended batch has failed, and what follows is dropped up to its Sync
	Ended    bool
}

var greetingParameters = [][2]string{
	{"client_encoding", "UTF8"}, {"server_encoding", "UTF8"}, {"standard_conforming_strings", "on"}, {"DateStyle", "ISO"}, {"TimeZone", "UTC"},
	{"integer_datetimes", "on"},
}

// Spawn starts an actor, and returns its address and its mailbox.
type Spawn func(actor.Actor) (*actor.PID, *eventloop.Mailbox, error)

// Open ends a login to the console's database. Unless it returns an error, the new actor has the socket, and has greeted the client.
func Open(st *login.Login, connected mono.Time, spawn Spawn, stopped func(*Session)) (*Session, *pgerr.Error) {
	c := &Session{Client: *st.Client, stopped: stopped, application: st.Application, owner: st.Owner, Connected: connected}
	c.statements, c.portals = map[string]Command{}, map[string]Command{}
	if e := c.count(st.Settings); e != nil {
		return nil, e
	}
	self, mailbox, err := spawn(c)
	if err != nil {
		c.Deps.Heads.Leave(consoleHeads, c.User)
		return nil, pgerr.Internal(err)
	}
	c.Self = self
	eventloop.HandOver(c.Conn, c, mailbox)
	c.Deps.Consoles.Add(1)
	st.Leave()
	st.Client = &c.Client
	c.greet(st)
	return c, nil
}

// count counts the client, or says why it may not come in.
func (c *Session) count(settings *shared.Settings) *pgerr.Error {
	isAdmin := c.owner || settings.Admins[c.User]
	if !isAdmin && !settings.Stats[c.User] {
		return pgerr.NotAllowed()
	}
	var limits shared.ClientLimits
	if !isAdmin && settings.ConsoleLimits != nil {
		limits = settings.ConsoleLimits(c.User)
	}
	return c.Deps.Heads.Enter(consoleHeads, c.User, limits)
}

func (c *Session) greet(st *login.Login) {
	c.Root.Send(c.Deps.Admin, &Login{})
	out := wire.AppendParameterStatus(wire.AppendAuthenticationOk(nil), "server_version", "18.0 (Fencepost "+c.Deps.Version+")")
	for _, p := range greetingParameters {
		out = wire.AppendParameterStatus(out, p[0], p[1])
	}
	c.Key = st.Welcome(out)
	c.Conn.Pause() // This delivers what the client has sent early.
	c.Conn.Resume()
}

var errFailed = errors.New("session failed")

// Receive implements actor.Actor.
func (c *Session) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *Answer:
		c.answered(m)
	case *cancelkey.CancelQuery:
		c.Root.Send(c.Deps.Admin, &Interrupt{From: c.Self})
		m.Done()
	case *cancelkey.SignalRequest:
		m.Answer(cancelkey.Result{Facts: cancelkey.Denied})
	case *actor.Stopping:
		c.close(pgerr.Internal(errFailed).Fatal(), errFailed.Error())
	case *actor.Stopped:
		c.stopped(c)
	case *actor.Started, *actor.Restarting:
	default:
		c.Deps.Log.Error().Type("message_type", m).Uint64("client", c.ID).Msg("console session: unhandled message")
	}
}

// OnDrained implements eventloop.Handler.
func (c *Session) OnDrained(*eventloop.Conn) { c.Conn.Resume() }

// OnClosed implements eventloop.Handler.
func (c *Session) OnClosed(_ *eventloop.Conn, err error) {
	c.vanish(err)
	c.Conn.Close() // nobody is there to read what may be queued
}

// vanish ends the session of a client that is gone or has said Terminate.
func (c *Session) vanish(err error) {
	why := "client closed the connection"
	if err != nil {
		why = err.Error()
	}
	c.close(nil, why)
}

// Fail ends the session with an error the client is told.
func (c *Session) Fail(e *pgerr.Error) { c.close(e.Fatal(), e.Code+" "+e.Message) }

// close ends the session, once. The client hears e, if any.
func (c *Session) close(e *pgerr.Error, why string) {
	if c.Ended {
		return
	}
	c.Ended = true
	c.Deps.Consoles.Add(-1)
	c.Deps.Heads.Leave(consoleHeads, c.User)
	c.Root.Send(c.Deps.Cancel, &cancelkey.Unbind{Head: c.Key, Pid: c.Self})
	st := c.Deps.Settings.Load()
	if e != nil {
		if st.LikePgBouncer {
			e = e.LikePgBouncer()
			why = e.Message
		}
		if st.LogErrors {
			c.Line().Str("code", e.Code).Str("error", e.Message).Msg("error sent to client")
		}
		c.Conn.Write(wire.AppendError(nil, e))
	}
	if st.LogDisconnects {
		c.Line().Str("reason", why).Dur("age", c.Now().Sub(c.Connected)).Msg(client.Gone)
	}
	c.Conn.CloseFlushed(client.FlushLimit)
	c.Stop()
}

// Stop ends the session's actor.
func (c *Session) Stop() { c.Root.Stop(c.Self) }
