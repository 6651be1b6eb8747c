package monitor

import (
	"context"
	"net"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/internal/auth"
	"fencepost/internal/connreserve"
	"fencepost/internal/role"
	"fencepost/internal/supervision"
	"fencepost/internal/tlsconf"
)

// Config says what a monitor watches and how.
type Config struct {
	// Host is an address, "ip:port", or a unix socket, "/directory:port". A name is resolved by the operating system at
	// every connect, without anybody hearing of it: see Names.
	Host role.Host
	// To gets the messages; nil: the monitor's parent.
	To *actor.PID
	// Names, if not nil, gets a Refresh of Name with every attempt to connect: Name is the one of the settings that Host is
	// an address of. The attempt does not wait for it.
	Names *actor.PID
	Name  string

	User, Database string
	// Otherwise are the databases that User tries, in order, at a host that refuses Database.
	Otherwise []string
	// Source is asked at every connect. nil: there is no password.
	Source auth.Source
	// Borrow has the logins for a host that refuses this one; nil: none.
	Borrow *FallbackPoolLogins
	// Refusals keep the monitor from locking an account with a wrong password. They may be nil.
	Refusals *auth.RefusedPasswords
	// Room hears how the monitor's own logins end, so that the pools make way at a full server. It may be nil.
	Room *connreserve.SlotRequests
	// Mark is this process's in a fleet (livenesslocks.go), and otherwise 0.
	Mark int32
	// Dial connects, as net.Dialer.DialContext does; nil: that, without keep-alive.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	// TLS is how connections are secured, ServerName the host's in the settings, without port. nil: they stay plain.
	TLS        *tlsconf.Keeper
	ServerName string

	Mode Mode // how to begin; zero fields: 1 s and LongBackoff
	// How long things may take; 0: the default.
	Late       time.Duration // a probe before Late is reported: 1 s
	Unanswered time.Duration // a probe before the connection is given up: 10 s
	Connect    time.Duration // an attempt before it is late, if it is not connected: 3 s
	Login      time.Duration // the same if it is not logged in: 10 s; after a rejection at most Unanswered + Late
	Limit      time.Duration // a login before it is given up (server_connect_timeout); at least Login
	Knock      time.Duration // the longest pause between checks of where a new connection leads, if anywhere: 5 s

	Log zerolog.Logger

	isOptional  bool   // the login is a pool's, or only checks the address: see auth.OptionalLogin
	application string // application_name, if it is not the monitor's own
}

// DefaultUnanswered is the default of Config.Unanswered.
const DefaultUnanswered = 10 * time.Second

func (c Config) withDefaults() *Config {
	if c.Source == nil {
		c.Source = auth.NewCredentials(c.User, "")
	}
	if c.Dial == nil {
		c.Dial = (&net.Dialer{KeepAlive: -1}).DialContext
	}
	for d, def := range map[*time.Duration]time.Duration{
		&c.Late: time.Second, &c.Unanswered: DefaultUnanswered, &c.Connect: 3 * time.Second, &c.Login: 10 * time.Second,
		&c.Knock: 5 * time.Second, &c.Mode.Interval: time.Second, &c.Mode.Backoff: LongBackoff,
	} {
		if *d == 0 {
			*d = def
		}
	}
	c.Limit = max(c.Limit, c.Login)
	return &c
}

// Props spawns a monitor, on the ordinary dispatcher; one actor per Props. A restarted one knows the last Mode and nothing
// else: it connects anew.
func Props(c Config) *actor.Props {
	cfg := c.withDefaults()
	return supervision.PropsWithBackoff(func() actor.Actor { return &monitor{cfg: cfg} }, supervision.WithDeepStack())
}

// monitor is the actor: it carries out what its machine decides.
type monitor struct {
	cfg     *Config
	machine machine
	journal journal
	worker  *worker
	probe   context.CancelFunc // ends the worker's watch, so that it probes; nil: it does not watch
	timer   *time.Timer
	armed   time.Time // when timer fires; zero: not armed
	timerID uint64
}

// Receive implements actor.Actor.
func (m *monitor) Receive(ctx actor.Context) {
	now := time.Now()
	switch msg := ctx.Message().(type) {
	case *actor.Started:
		m.started(ctx, now)
	case *ProbeNow:
		m.execute(ctx, now, m.machine.probeNow(now))
	case *ListMarks:
		m.worker.mustListMarks.Store(true)
		m.execute(ctx, now, m.machine.probeNow(now))
	case *CheckAddress:
		m.worker.mustCheckAddress.Store(true)
	case *Marks:
		m.execute(ctx, now, []effect{msg})
	case *Mode:
		m.cfg.Mode = *msg
		m.worker.unused.Store(msg.Unused)
		m.execute(ctx, now, m.machine.setMode(now, *msg))
	case *Reconnect:
		if !msg.Routine || m.machine.hasRepaidLogin(now) {
			m.execute(ctx, now, m.machine.reconnect(now, msg.Before, errOutrun))
		}
	case *Close:
		ctx.Stop(ctx.Self())
	case tick:
		if msg.id == m.timerID {
			m.armed = time.Time{}
			m.execute(ctx, now, m.machine.tick(now))
		}
	case dialed:
		m.reportLoginToReserve(msg.failed)
		m.dialed(ctx, now, msg)
	case probed:
		m.probed(ctx, now, msg)
	case pinged:
		if msg.by == m.worker {
			m.listen()
			m.execute(ctx, now, m.machine.goOn(now, nil))
		}
	case letGo:
		if msg.by == m.worker {
			m.execute(ctx, now, m.machine.reconnect(now, now, msg.why))
		}
	case addressMoved:
		if msg.by == m.worker { // The shard learns of the other server at once, because the next login may be slow or fail.
			m.execute(ctx, now, []effect{msg.other})
			m.execute(ctx, now, m.machine.reconnect(now, now, errMoved))
		}
	case dropped:
		if msg.by == m.worker {
			m.endListening()
			m.execute(ctx, now, m.machine.lost(now, msg.cause))
		}
	case *actor.Restarting:
		m.execute(ctx, now, m.machine.enter(nil, Connecting, nil)) // the next incarnation tells of its success or failure only
		m.end()
	case *actor.Stopping:
		m.end()
	case *actor.Stopped:
	default:
		m.cfg.Log.Error().Str("host", string(m.cfg.Host)).Type("message_type", msg).Msg("monitor: unhandled message")
	}
}

func (m *monitor) started(ctx actor.Context, now time.Time) {
	m.startWorker(ctx)
	m.journal = journal{log: m.cfg.Log.With().Str("host", string(m.cfg.Host)).Logger()}
	m.machine = machine{host: m.cfg.Host, late: m.cfg.Late}
	m.machine.setMode(now, m.cfg.Mode)
	m.execute(ctx, now, m.machine.start(now))
}

func (m *monitor) startWorker(ctx actor.Context) {
	root, self := ctx.ActorSystem().Root, ctx.Self()
	m.worker = startWorker(new(*m.cfg), func(r any) { root.Send(self, r) }) // a copy: Mode changes
	m.worker.unused.Store(m.cfg.Mode.Unused)
}

func (m *monitor) dialed(ctx actor.Context, now time.Time, msg dialed) {
	if msg.by != m.worker {
		return
	}
	if msg.failed != nil {
		m.execute(ctx, now, m.machine.refused(now, msg.failed))
		return
	}
	m.listen()
	m.machine.borrowed = msg.borrowed
	m.machine.lacksMark = msg.lacksMark
	m.machine.dialedAt = msg.began
	m.execute(ctx, now, m.machine.connected(now))
}

func (m *monitor) probed(ctx actor.Context, now time.Time, msg probed) {
	switch {
	case msg.by != m.worker:
		return
	case msg.senseless != nil:
		m.listen()
		m.execute(ctx, now, m.machine.senseless(now, msg.senseless))
	default:
		m.listen()
		m.execute(ctx, now, m.machine.answered(now, msg.id))
	}
}

// listen has the worker watch the connection until the next probe is asked.
func (m *monitor) listen() {
	m.endListening()
	hold, probe := context.WithCancel(m.worker.life)
	m.probe = probe
	m.worker.jobs <- job{hold}
}

// endListening ends a watch that the worker is past.
func (m *monitor) endListening() {
	if m.probe != nil {
		m.probe()
		m.probe = nil
	}
}

func (m *monitor) execute(ctx actor.Context, now time.Time, effects []effect) {
	to := m.cfg.To
	if to == nil {
		to = ctx.Parent()
	}
	for _, e := range effects {
		switch e := e.(type) {
		case dial:
			m.worker.jobs <- job{}
			if m.cfg.Names != nil {
				ctx.Send(m.cfg.Names, &Refresh{Name: m.cfg.Name})
			}
		case hangUp: // the worker may be in the middle of a probe; what it still reports is not its successor's
			m.worker.end()
			m.endListening()
			m.startWorker(ctx)
		case ask:
			m.worker.mayPing.Store(e.mayPing)
			m.probe()
		default:
			m.journal.note(now, e)
			if to != nil {
				ctx.Send(to, e)
			}
		}
	}
	m.arm(ctx)
}

// arm sets the timer for what the machine has to do next.
func (m *monitor) arm(ctx actor.Context) {
	next := m.machine.next()
	if next.Equal(m.armed) {
		return
	}
	if m.timer != nil {
		m.timer.Stop()
	}
	m.timerID++
	m.armed = next
	if next.IsZero() {
		return
	}
	m.timer = supervision.SendAfter(ctx, time.Until(next), tick{m.timerID})
}

// end gives up the connection and the goroutine. It may be called twice.
func (m *monitor) end() {
	if m.timer != nil {
		m.timer.Stop()
	}
	m.timerID++
	if m.worker != nil {
		m.worker.end()
	}
	m.endListening()
}
