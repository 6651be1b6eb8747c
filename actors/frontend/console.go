package frontend

import (
	"slices"
	"strconv"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/actors/frontend/phase"
	"fencepost/internal/eventloop"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// consoleHeads is the database that consoles are counted under, whichever name they use.
const consoleHeads = "pgbouncer"

// console is the actor for a client that has logged in to the console's database. It carries statements to the admin actor, one at a
// time, and lives on the loop of the Frontend that it took the socket from.
type console struct {
	*place
	*who
	id          uint64
	self        *actor.PID
	conn        eventloop.Conn
	key         keyHead
	application string
	owner       bool // of this process

	connected, requested moment
	statements, portals  map[string]Command // by name

	req      uint64 // numbers the commands: an answer with another number is stale
	busy     bool   // an answer is owed
	skipping bool   // an extended batch has failed, and what follows is dropped up to its Sync
	ended    bool
}

// openConsole ends the login of a client of the console's database, and with it the Frontend.
func (f *Frontend) openConsole() {
	st := f.startup
	c := &console{place: f.place, who: f.who, id: f.id, conn: f.conn, application: st.application, owner: st.owner, connected: f.connected,
		statements: map[string]Command{}, portals: map[string]Command{}}
	if e := c.enter(st.settings); e != nil {
		f.fail(e)
		return
	}
	f.enter(phase.Ended)
	f.conn, f.startup = nil, nil
	st.leave()
	f.sessions.unlist(f)
	f.root.Stop(f.self)
	c.greet(st.settings, st.signature, st.admit.Startup.NegotiatedVersion())
}

// enter counts the client and gives the socket to a new actor, or says why not.
func (c *console) enter(st *Settings) *pgerr.Error {
	admin := c.owner || st.Admins[c.user]
	if !admin && !st.Stats[c.user] {
		return pgerr.NotAllowed()
	}
	var limits ClientLimits
	if !admin && st.ConsoleLimits != nil {
		limits = st.ConsoleLimits(c.user)
	}
	if e := c.deps.heads.enter(consoleHeads, c.user, limits); e != nil {
		return e
	}
	s := c.sessions
	var mailbox *eventloop.Mailbox
	self, err := s.spawner.SpawnNamed(s.parent, "console-"+strconv.FormatUint(c.id, 36), func(mb *eventloop.Mailbox) actor.Actor {
		mailbox = mb
		return c
	})
	if err != nil {
		c.deps.heads.leave(consoleHeads, c.user)
		return pgerr.Internal(err)
	}
	c.self = self
	eventloop.HandOver(c.conn, c, mailbox)
	s.consoles = append(s.consoles, c)
	c.deps.Consoles.Add(1)
	return nil
}

// greet ends the login; signature is the last message of SCRAM, if any.
func (c *console) greet(st *Settings, signature []byte, protocol uint32) {
	key := newKey(st.PeerID, protocol)
	c.key = headOf(key)
	c.root.Send(c.deps.Cancel, &Bind{Key: key, PID: c.self})
	c.root.Send(c.deps.Admin, &ConsoleLogin{})
	out := wire.AppendAuthenticationOk(signature)
	for _, p := range [][2]string{
		{"server_version", "18.0 (Fencepost " + c.deps.Version + ")"}, {"client_encoding", "UTF8"}, {"server_encoding", "UTF8"},
		{"standard_conforming_strings", "on"}, {"DateStyle", "ISO"}, {"TimeZone", "UTC"}, {"integer_datetimes", "on"},
	} {
		out = wire.AppendParameterStatus(out, p[0], p[1])
	}
	if st.LogConnections {
		c.line().Str("tls", c.conn.TLS().String()).Bool("replication", false).Msg(LoggedIn)
	}
	c.conn.Write(appendReady(out, key, st))
	c.conn.Pause() // for what the client has sent early
	c.conn.Resume()
}

// Receive implements actor.Actor.
func (c *console) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *Answer:
		c.answered(m)
	case *CancelQuery:
		c.root.Send(c.deps.Admin, &Interrupt{From: c.self})
		m.Done()
	case *actor.Stopping:
		c.close(pgerr.Internal(errFailed).Fatal(), errFailed.Error())
	case *actor.Stopped:
		s := c.sessions
		s.consoles = slices.DeleteFunc(s.consoles, func(other *console) bool { return other == c })
		s.countEnd()
	case *actor.Started, *actor.Restarting:
	default:
		c.deps.Log.Error().Type("message_type", m).Uint64("client", c.id).Msg("console session: unhandled message")
	}
}

// OnDrained implements eventloop.Handler.
func (c *console) OnDrained(eventloop.Conn) { c.conn.Resume() }

// OnClosed implements eventloop.Handler.
func (c *console) OnClosed(_ eventloop.Conn, err error) {
	c.vanish(err)
	c.conn.Close() // nobody is there to read what may be queued
}

// vanish ends the session of a client that is gone or has said Terminate.
func (c *console) vanish(err error) {
	why := "client closed the connection"
	if err != nil {
		why = err.Error()
	}
	c.close(nil, why)
}

// fail ends the session with an error the client is told.
func (c *console) fail(e *pgerr.Error) { c.close(e.Fatal(), e.Code+" "+e.Message) }

// close ends the session, once. The client hears e, if any.
func (c *console) close(e *pgerr.Error, why string) {
	if c.ended {
		return
	}
	c.ended = true
	c.deps.Consoles.Add(-1)
	c.deps.heads.leave(consoleHeads, c.user)
	c.root.Send(c.deps.Cancel, &Unbind{head: c.key, pid: c.self})
	st := c.deps.Settings.Load()
	if e != nil {
		if st.LikePgBouncer {
			e = e.LikePgBouncer()
			why = e.Message
		}
		if st.LogErrors {
			c.line().Str("code", e.Code).Str("error", e.Message).Msg("error sent to client")
		}
		c.conn.Write(wire.AppendError(nil, e))
	}
	if st.LogDisconnects {
		c.line().Str("reason", why).Dur("age", c.now().Sub(c.connected)).Msg(Gone)
	}
	c.conn.CloseFlushed(flushLimit)
	c.stop()
}

func (c *console) stop() { c.root.Stop(c.self) }

// line begins a line of the log about the client.
func (c *console) line() *zerolog.Event {
	return c.deps.Log.Info().Uint64("client", c.id).Str("user", c.user).Str("database", c.database).Bytes("addr", appendAddr(nil, c.conn.RemoteAddr()))
}

// row describes the session for SHOW CLIENTS.
func (c *console) row() ClientRow {
	r := ClientRow{Console: true, ID: c.id, User: c.user, Database: c.database, State: "ended", Connected: c.timeOf(c.connected), Requested: c.timeOf(c.requested), PID: c.key.pid}
	if !c.ended {
		r.State, r.Remote, r.Local, r.TLS = "idle", c.conn.RemoteAddr(), c.conn.LocalAddr(), c.conn.TLS().String()
	}
	return r
}
