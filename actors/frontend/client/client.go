// Package client has what every part of a session may know: who the client is and where its work goes (Client), what PostgreSQL would
// keep for it on a connection of its own (State), and what the sessions of one event loop have in common (Place).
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

// Client is who a session's client is and where its work goes: all that the parts of a session know of it. It is set during the login. A
// reload replaces Route and, unless aimed, Target.
type Client struct {
	*Place
	*Who
	ID     uint64
	Self   *actor.PID
	Conn   *eventloop.Conn
	Route  *shared.Route
	Stats  *lane.Stats
	Mode   shared.Mode
	Target lane.Target
	aimed  bool // the client chose the target itself
	// DefaultReads is the setting reads, as the route has it unless the client chose in its startup packet. Reading is the same, unless
	// the client hasSetReads.
	Reading, DefaultReads reads.Mode
	chose, hasSetReads    bool
}

// TargetOn is the session's target on a route. One that the client chose outlives its database's.
func (c *Client) TargetOn(r *shared.Route) lane.Target {
	if c.aimed {
		return c.Target
	}
	return r.Target
}

// SetRoute makes r the session's route.
func (c *Client) SetRoute(r *shared.Route) {
	c.Route = r
	c.Target = c.TargetOn(r)
	if !c.chose {
		c.DefaultReads = r.Reads
	}
	if !c.hasSetReads {
		c.Reading = c.DefaultReads
	}
}

// The messages of log_connections and log_disconnections.
const (
	LoggedIn = "client logged in"
	Gone     = "client gone"
)

// About adds the client to a line of the log.
func (c *Client) About(line *zerolog.Event) *zerolog.Event {
	return line.Uint64("client", c.ID).Str("user", c.User).Str("database", c.Database)
}

// Line begins a line of the log about the client and its address.
func (c *Client) Line() *zerolog.Event {
	line := c.About(c.Deps.Log.Info())
	if c.Conn != nil && line.Enabled() {
		line = line.Bytes("addr", AppendAddr(make([]byte, 0, 64), c.Conn.RemoteAddr()))
	}
	return line
}

// LogError logs an error that the client is sent, if log_pooler_errors asks for that.
func (c *Client) LogError(e *pgerr.Error) {
	if e != nil && c.Deps.Settings.Load().LogErrors {
		c.Line().Str("code", e.Code).Str("error", e.Message).Msg("error sent to client")
	}
}

// NoteError counts an error that the client is sent, for the status page.
func (c *Client) NoteError(e *pgerr.Error) { c.Deps.Errors.Add(c.Recipient(), e) }

// Recipient names the client among those that have got errors.
func (c *Client) Recipient() senterrors.Recipient {
	to := senterrors.Recipient{User: c.User, Database: c.Database}
	if c.Route != nil {
		to.Shard = c.Route.Spec.Shard.Name
		to.ServerUser = c.Route.Pool.ServerUser
	}
	return to
}

// LogStep follows the life of a session at level debug. It is small enough to be inlined.
func (c *Client) LogStep(b *backend.Backend, step string) {
	if c.Deps.Settings.Load().LogSteps {
		c.writeStep(b, step)
	}
}

func (c *Client) writeStep(b *backend.Backend, step string) {
	line := c.About(c.Deps.Log.Debug())
	if b != nil {
		line.Uint64("backend", b.ID()).Str("host", b.Host())
	}
	line.Msg(step)
}

// FlushLimit is how long a session that ends waits for its last message to be taken.
const FlushLimit = 5 * time.Second

// Replicates reports whether the session is a replication client's.
func (c *Client) Replicates() bool { return c.Route != nil && c.Route.Pool.Replication != nil }

// AppendAddr appends where a client comes from, for the log: "unix" is the Unix socket.
func AppendAddr(dst []byte, a netip.AddrPort) []byte {
	if !a.IsValid() {
		return append(dst, "unix"...)
	}
	return netip.AddrPortFrom(a.Addr().Unmap(), a.Port()).AppendTo(dst)
}
