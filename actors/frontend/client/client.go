// Package client has the state that all parts of a session may use: who the client is and where its requests go (Client), the state that
// PostgreSQL would keep for it on a direct connection (SessionState), and what the sessions of one event loop share (LoopState).
package client

import (
	"net/netip"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/lane"
	"fencepost/internal/eventloop"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/senterrors"
)

// Client says who a session's client is and where its requests go. The parts of a session see it instead of the Frontend. It is filled in
// during the login. A reload replaces Route, and also Target unless the client has chosen its own.
type Client struct {
	*LoopState
	*UserDatabase
	ID           uint64
	Self         *actor.PID
	Conn         *eventloop.Conn
	Route        *shared.Route
	Stats        *lane.Stats
	Mode         shared.PoolMode
	Target       lane.Target
	hasOwnTarget bool // the client chose the target itself
	// DefaultReadMode is the route's value of the setting reads, unless the client chose a mode in its startup packet (hasStartupReadMode).
	// ReadMode is the mode in force. It equals DefaultReadMode unless the client has set a mode since (hasSetReadMode).
	ReadMode, DefaultReadMode          reads.Mode
	hasStartupReadMode, hasSetReadMode bool
}

// EffectiveTarget returns the session's target on route r. A target that the client chose overrides the target of the route.
func (c *Client) EffectiveTarget(r *shared.Route) lane.Target {
	if c.hasOwnTarget {
		return c.Target
	}
	return r.Target
}

// SetRoute makes r the session's route.
func (c *Client) SetRoute(r *shared.Route) {
	c.Route = r
	c.Target = c.EffectiveTarget(r)
	if !c.hasStartupReadMode {
		c.DefaultReadMode = r.ReadMode
	}
	if !c.hasSetReadMode {
		c.ReadMode = c.DefaultReadMode
	}
}

// The messages of log_connections and log_disconnections.
const (
	LogMsgLoggedIn     = "client logged in"
	LogMsgDisconnected = "client gone"
)

// AddLogFields adds the client's ID, user and database to a log line.
func (c *Client) AddLogFields(line *zerolog.Event) *zerolog.Event {
	return line.Uint64("client", c.ID).Str("user", c.User).Str("database", c.Database)
}

// InfoLog starts a log line at level info, with the fields of AddLogFields and the client's address.
func (c *Client) InfoLog() *zerolog.Event {
	line := c.AddLogFields(c.Deps.Log.Info())
	if c.Conn != nil && line.Enabled() {
		line = line.Bytes("addr", AppendAddr(make([]byte, 0, 64), c.Conn.RemoteAddr()))
	}
	return line
}

// LogError logs an error that the client is sent, if log_pooler_errors asks for that.
func (c *Client) LogError(e *pgerr.Error) {
	if e != nil && c.Deps.Settings.Load().LogErrors {
		c.InfoLog().Str("code", e.Code).Str("error", e.Message).Msg("error sent to client")
	}
}

// NoteError counts an error that the client is sent, for the status page.
func (c *Client) NoteError(e *pgerr.Error) { c.Deps.SentErrors.Add(c.ErrorRecipient(), e) }

// ErrorRecipient identifies the client in the counts of errors that were sent to clients.
func (c *Client) ErrorRecipient() senterrors.Recipient {
	to := senterrors.Recipient{User: c.User, Database: c.Database}
	if c.Route != nil {
		to.Shard = c.Route.Spec.Shard.Name
		to.ServerUser = c.Route.Pool.ServerUser
	}
	return to
}

// LogDebugStep logs a step in the life of a session at level debug. b may be nil. The function is small enough to be inlined.
func (c *Client) LogDebugStep(b *backend.Backend, step string) {
	if c.Deps.Settings.Load().LogDebugSteps {
		c.writeStep(b, step)
	}
}

func (c *Client) writeStep(b *backend.Backend, step string) {
	line := c.AddLogFields(c.Deps.Log.Debug())
	if b != nil {
		line.Uint64("backend", b.ID()).Str("host", b.Host())
	}
	line.Msg(step)
}

// CloseFlushTimeout is how long an ending session waits for the client to read its last message.
const CloseFlushTimeout = 5 * time.Second

// IsReplication reports whether the session is a replication client's.
func (c *Client) IsReplication() bool { return c.Route != nil && c.Route.Pool.Replication != nil }

// AppendAddr appends a client's address for the log, or "unix" for a client on the Unix socket.
func AppendAddr(dst []byte, a netip.AddrPort) []byte {
	if !a.IsValid() {
		return append(dst, "unix"...)
	}
	return netip.AddrPortFrom(a.Addr().Unmap(), a.Port()).AppendTo(dst)
}
