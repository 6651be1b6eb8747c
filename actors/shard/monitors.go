package shard

import (
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/actors/monitor"
	"fencepost/actors/shard/election"
	"fencepost/actors/shard/health"
	"fencepost/internal/auth"
	"fencepost/internal/pgerr"
	"fencepost/internal/role"
	"fencepost/internal/tlsconf"
)

// watched is a host of the list with its monitor.
type watched struct {
	pid   *actor.PID // nil: its name has no address yet, or the monitor failed for good; see reconcileMonitors
	login monitorLogin
	kind  monitor.Kind // how it is reached, as the monitor told last …
	since time.Time    // … and since when
	late  bool         // a probe has had no answer for long
	code  string
	err   string
	cause monitor.FailureCause
	up    bool // the monitor's connection is counted
	mode  monitor.Mode
	// standby: its last answer said that it is in recovery, perhaps to the actor before a restart.
	standby bool
	ban     ban
	// detached: by that answer it has no receiver, and nothing to replay.
	detached  bool
	asked     time.Time // when that answer was asked for
	probePace ProbeLatencyTrend
	rests     bool // it is asked seldom, or has not answered since it was: see rest
	// refusedBesideLiving is set when the monitor's reconnect was refused while other connections to the host lived, until it is answered again.
	refusedBesideLiving bool
	// wasLost is set once the monitor has lost a connection unexpectedly. Those of other members may have ended with it.
	wasLost   bool
	lacksMark bool // see monitor.State
	// shutdownAt is when the server last ended the monitor's connection by announcing its shutdown.
	shutdownAt time.Time
	// primarySenders is the number of WAL senders in the host's last answer, or 0 if it was in recovery.
	primarySenders int
}

// noteError takes the monitor's latest error, or nil.
func (w *watched) noteError(now time.Time, code string, err error) {
	w.code, w.err, w.cause = code, "", monitor.ClassifyFailure(err, now)
	if err != nil {
		w.err = err.Error()
	}
}

// noteRepeated takes a further failure. The monitor sends a State only for another kind, but the error can change within one.
func (m *monitors) noteRepeated(now time.Time, h role.Host, kind monitor.Kind, code string, err error) {
	if w := m.hosts[h]; w != nil && w.kind == kind {
		w.noteError(now, code, err)
	}
}

// monitorLogin is what a monitor cannot be told while it runs.
type monitorLogin struct {
	user, database string
	serverName     string // "" without TLS
	otherwise      [MaxOtherwise]string
	source         auth.Source // the same as long as the password is
	tls            *tlsconf.Keeper
	stamp          uint64        // what tls held when the settings were applied
	unanswered     time.Duration // 0: the monitor's own
	limit          time.Duration // Settings.LoginLimit
}

// leastUnanswered is the least time after which a monitor gives up a connection on which it has no answer: a busy server is slow.
const leastUnanswered = 2 * time.Second

// A monitor gives up a silent connection when its host counts as silent, if that is sooner than it would by itself: whether it is the host
// or the connection shows the next one.
func (s *Settings) login() monitorLogin {
	l := monitorLogin{user: s.User, database: s.Database, source: s.Source, tls: s.TLS, stamp: s.TLS.Stamp(), limit: s.LoginLimit}
	copy(l.otherwise[:], s.Otherwise)
	if after := s.Election.UnhealthyAfter; after > 0 && after < monitor.DefaultUnanswered {
		l.unanswered = max(after, leastUnanswered)
	}
	return l
}

var (
	probeNow  = &monitor.ProbeNow{}
	closeDown = &monitor.Close{}
)

// monitors are the actors that watch the shard's hosts.
type monitors struct {
	cfg   *ActorConfig
	log   zerolog.Logger
	hosts map[role.Host]*watched
	order hostList
	names *actor.PID // nil: no host has a name
	mode  monitor.Mode

	hurried []string // the names in the last monitor.Hurry
}

// probe asks the host's monitor for a probe now.
func (m *monitors) probe(ctx actor.Context, h role.Host) {
	if w := m.hosts[h]; w != nil && w.pid != nil {
		ctx.Send(w.pid, probeNow)
	}
}

func (m *monitors) probeAll(ctx actor.Context) {
	for _, h := range m.order {
		m.probe(ctx, h.Host)
	}
}

// send gives an order to the host's monitor, if it has one.
func (m *monitors) send(ctx actor.Context, h role.Host, order any) {
	if w := m.hosts[h]; w != nil && w.pid != nil {
		ctx.Send(w.pid, order)
	}
}

// probeAfterLoss asks the monitor of a host that something happened to, and all of them if it is the elected one: a host
// that takes over is then found sooner.
func (m *monitors) probeAfterLoss(ctx actor.Context, h, elected role.Host) {
	if h == elected {
		m.probeAll(ctx)
	} else {
		m.probe(ctx, h)
	}
}

// config is how a host is asked.
func (m *monitors) config(h election.HostConfig, login monitorLogin) monitor.Config {
	return monitor.Config{
		Host:       h.Host,
		ServerName: hostOf(h.Name),
		TLS:        login.tls.For(hostOf(h.Name), string(h.Host)),
		Dial:       m.cfg.Dial,
		User:       login.user,
		Database:   login.database,
		Otherwise:  slices.DeleteFunc(login.otherwise[:], func(name string) bool { return name == "" }),
		Source:     login.source,
		Refusals:   &m.cfg.Shard.Refusals,
		Borrow:     &m.cfg.Shard.logins,
		Mode:       m.mode,
		Unanswered: login.unanswered,
		Limit:      login.limit,
		Log:        m.log,
	}
}

// start spawns a host's monitor.
func (m *monitors) start(ctx actor.Context, h election.HostConfig, login monitorLogin) *actor.PID {
	c := m.config(h, login)
	c.Room = m.cfg.Room
	c.Mark = m.cfg.Mark
	if named(HostSetting{Addr: h.Name, Role: h.Role}) {
		c.Names, c.Name = m.names, h.Name
	}
	return ctx.SpawnPrefix(m.cfg.Monitor(c), "monitor-")
}

// ban keeps reads from a standby for a while; false: it is the primary, whose failings are the election's business, or is
// banned already.
func (m *monitors) ban(now time.Time, h, elected role.Host) bool {
	w := m.hosts[h]
	if w == nil || h == elected || w.banned(now) {
		return false
	}
	w.ban.length = min(max(2*w.ban.length, firstBan), longestBan)
	w.ban.since, w.ban.until = now, now.Add(w.ban.length)
	m.log.Info().Str("host", string(h)).Dur("for", w.ban.length).Msg("shard: standby banned")
	return true
}

// candidates are the hosts that a client's login may look at where their monitors cannot: what answers, but does not let
// the monitor in, may be the primary all the same.
func (m *monitors) candidates(list hostList, elected role.Host) (hosts []string) {
	for _, c := range list {
		if w := m.hosts[c.Host]; c.Host != elected && c.Role != election.RoleReplica && w != nil && (w.kind == monitor.Rejected || w.kind == monitor.Senseless) {
			hosts = append(hosts, string(c.Host))
		}
	}
	return hosts
}

// closing are the hosts that answer their monitors' logins with 57P03.
func (m *monitors) closing() (hosts []string) {
	for _, c := range m.order {
		if m.hosts[c.Host].kind == monitor.Starting {
			hosts = append(hosts, string(c.Host))
		}
	}
	return hosts
}

// unsupported is a host that lacks or forbids something that the identity query calls; "" for none.
func (m *monitors) unsupported() role.Host {
	for _, c := range m.order {
		if w := m.hosts[c.Host]; w.kind == monitor.Senseless && pgerr.Unsupported(w.code) {
			return c.Host
		}
	}
	return ""
}

// reconcileMonitors sees that each listed or draining host has a monitor with the right login, and no other host has one.
func (a *decider) reconcileMonitors(now time.Time) {
	a.draining = a.mem.standbys.draining(a.list, a.conns)
	hosts, list := a.monitors.hosts, a.draining.withList(a.list)
	for h, w := range hosts {
		if !list.has(h) {
			a.stopMonitor(now, h, w)
			delete(hosts, h)
			a.cfg.Shard.marked.Delete(string(h))
			if a.conns.none(h) {
				a.assess(now, health.HostGone{Host: h})
			}
		}
	}
	a.monitors.order = list
	login := a.mem.settings.login()
	for _, c := range list.uniqueHosts() {
		if a.mem.settings.maySendTLSServerName() {
			login.serverName = c.Name
		}
		w := hosts[c.Host]
		if w == nil {
			w = &watched{standby: a.mem.standbys.find(c.Host) != nil}
			w.rests = w.standby && a.cfg.Shard.View().Resting // by the actor before a restart
			hosts[c.Host] = w
		}
		// A draining host keeps its login: a new one may be meant for other servers.
		if standIn(c) && !a.mem.addresses.apart[c.Name] || w.pid != nil && (w.login == login || !a.list.has(c.Host)) {
			continue
		}
		a.stopMonitor(now, c.Host, w)
		w.login, w.since = login, now
		w.mode = a.monitors.mode
		w.pid = a.monitors.start(a.ctx, c, login)
	}
}

// stopMonitor ends a host's monitor. That is no loss.
func (a *decider) stopMonitor(now time.Time, h role.Host, w *watched) {
	if w.pid == nil {
		return
	}
	a.ctx.Send(w.pid, closeDown)
	a.monitorGone(now, h, health.Disconnected{Expected: true, At: now})
	w.pid, w.kind, w.code, w.err = nil, monitor.Connecting, "", ""
}

// terminated: a child has ended. If that is a monitor which was not told to, the next tick gives the host
// another one.
func (a *decider) terminated(who *actor.PID) {
	if a.ended || a.election == nil {
		return
	}
	a.sources.terminated(who)
	if a.monitors.names != nil && a.monitors.names.Equal(who) {
		a.monitors.names = nil
	}
	for h, w := range a.monitors.hosts {
		if w.pid != nil && w.pid.Equal(who) {
			a.log.Error().Str("host", string(h)).Msg("shard: monitor ended")
			a.monitorGone(time.Now(), h, health.Disconnected{Expected: true, At: time.Now()})
			w.pid, w.kind = nil, monitor.Local
		}
	}
}
