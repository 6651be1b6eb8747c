package frontend

import (
	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/actors/backend"
	"fencepost/actors/lane"
	"fencepost/internal/eventloop"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
)

// client is who a session's client is and where its work goes: all that the parts of a session know of it. It is set during the login. A
// reload replaces route and, unless aimed, target.
type client struct {
	*place
	*who
	id     uint64
	self   *actor.PID
	conn   eventloop.Conn
	route  *Route
	stats  *lane.Stats
	mode   Mode
	target lane.Target
	aimed  bool // the client chose the target itself
	// defaultReads is the setting reads, as the route has it unless the client chose in its startup packet. reading is the same, unless
	// the client hasSetReads.
	reading, defaultReads reads.Mode
	chose, hasSetReads    bool
}

// setRoute makes r the session's route. A target that the client chose outlives its database's.
func (c *client) setRoute(r *Route) {
	c.route = r
	if !c.aimed {
		c.target = r.Target
	}
	if !c.chose {
		c.defaultReads = r.Reads
	}
	if !c.hasSetReads {
		c.reading = c.defaultReads
	}
}

// The messages of log_connections and log_disconnections.
const (
	LoggedIn = "client logged in"
	Gone     = "client gone"
)

// about adds the client to a line of the log.
func (c *client) about(line *zerolog.Event) *zerolog.Event {
	return line.Uint64("client", c.id).Str("user", c.user).Str("database", c.database)
}

// line begins a line of the log about the client and its address.
func (c *client) line() *zerolog.Event {
	line := c.about(c.deps.Log.Info())
	if c.conn != nil && line.Enabled() {
		line = line.Bytes("addr", appendAddr(make([]byte, 0, 64), c.conn.RemoteAddr()))
	}
	return line
}

func (c *client) logError(e *pgerr.Error) {
	if e != nil && c.deps.Settings.Load().LogErrors {
		c.line().Str("code", e.Code).Str("error", e.Message).Msg("error sent to client")
	}
}

// logStep follows the life of a session at level debug. It is small enough to be inlined.
func (c *client) logStep(b *backend.Backend, step string) {
	if c.deps.Settings.Load().LogSteps {
		c.writeStep(b, step)
	}
}

func (c *client) writeStep(b *backend.Backend, step string) {
	line := c.about(c.deps.Log.Debug())
	if b != nil {
		line.Uint64("backend", b.ID()).Str("host", b.Host())
	}
	line.Msg(step)
}
