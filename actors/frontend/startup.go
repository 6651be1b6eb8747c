package frontend

import (
	"cmp"
	"net/netip"
	"strings"
	"time"

	"fencepost/actors/lane"
	"fencepost/internal/auth"
	"fencepost/internal/eventloop"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// startup is what a session needs only while it logs in.
type startup struct {
	*client
	admit    *Admit
	settings *Settings
	mb       *eventloop.Mailbox
	guest    Guest // until the client has proved who it is
	exchange *auth.Exchange
	// signature is the last message of SCRAM. It shares one write with the greeting or the error that follows it.
	signature []byte
	// Messages that are sent once, and need no allocation of their own here.
	attach lane.Attach
	bind   Bind
	// What the packet sets: application if a server takes it as it is, everything else in wishes. sql sets them.
	application string
	wishes      []wire.Param
	sql         string
	kind        wishKind
	pool        *lane.StartupParams // what the pool's clients have without
	timer       eventloop.Timer
	deadline    time.Time // client_login_timeout; zero: none
	proved      bool      // the client has shown who it is
	stepping    bool      // a goroutine works on the login
	looksUp     bool      // that goroutine waits for auth_query
	stopLookup  func()    // nil: the user is not looked up
	// peer is the user id of the process behind a Unix socket, if peerKnown.
	peer       uint32
	peerKnown  bool
	owner      bool // of this process, on the console: set by identify
	replicates bool // the packet asks for a replication connection
	sasl       bool // the client was asked for SCRAM
}

// begin starts the login. Parameters are judged first, then the number of clients, then user and secret; whether the
// database exists is told only to who has proved to be somebody.
func (st *startup) begin() *pgerr.Error {
	a, c := st.admit, st.client
	st.timer.Fire = func() { c.root.Send(c.self, loginTimeout{}) }
	if a.Timeout > 0 {
		st.deadline = st.loop.Now().Add(a.Timeout)
		st.loop.SetTimer(&st.timer, a.Timeout)
	}
	st.deps.Lobby.Enter(&st.guest, st.conn.RemoteAddr().Addr(), maxLogins+st.settings.MaxClients, func() { c.root.Send(c.self, turnedOut{}) })
	s := &a.Startup
	st.who = st.named(who{s.User, cmp.Or(s.Database, s.User)})
	st.logStep(nil, "client connected")
	if e := st.readParameters(s); e != nil {
		return e
	}
	if !Consoles[st.database] && st.deps.full(st.settings.MaxClients-1) {
		return pgerr.TooManyClients()
	}
	return st.identify()
}

// enter counts a client that has proved who it is, and returns where its work goes.
func (st *startup) enter() (*Route, *pgerr.Error) {
	switch st.guest.Leave(); {
	case st.deps.full(st.settings.MaxClients):
		return nil, pgerr.TooManyClients()
	case st.deps.Draining.Load():
		return nil, pgerr.ShutdownLogin()
	}
	route, e := st.settings.Route(st.database, st.user)
	if e != nil {
		return nil, e
	}
	if _, off := st.deps.Disabled.Load(st.database); off {
		return nil, pgerr.DatabaseDisabled(st.database)
	}
	return route.forReplication(st.takeReplication()), st.deps.heads.enter(st.database, st.user, route.ClientLimits)
}

// attachBy is until when the lane may take to say what its servers report: a client that logs in waits for a server no
// longer than one that has a query.
func (st *startup) attachBy() time.Time {
	if by := st.route.waitUntil(st.loop.Now()); !by.IsZero() && (st.deadline.IsZero() || by.Before(st.deadline)) {
		return by
	}
	return st.deadline
}

// refusal is what the client hears when the lane has refused it with e.
func (st *startup) refusal(e *pgerr.Error) *pgerr.Error {
	if e.Code == pgerr.CannotConnectNow && !st.deadline.IsZero() && !st.loop.Now().Before(st.deadline) {
		return e.AtLoginTimeout()
	}
	return e
}

// readParameters notes what the startup packet sets. What cannot be honoured is refused, not dropped.
func (st *startup) readParameters(s *wire.Startup) *pgerr.Error {
	replicates, err := s.WantsReplication()
	if err != nil {
		return pgerr.As(err)
	}
	st.replicates = replicates
	if replicates && Consoles[st.database] {
		return pgerr.FeatureNotSupported("the console takes no replication connections")
	}
	ignored := st.settings.Ignore
	// What the packet names counts more than what its options do, as in PostgreSQL.
	options, err := wire.ParseOptions(s.Options)
	if err != nil && !ignored["options"] {
		return pgerr.As(err)
	}
	for _, p := range options {
		if ignored["options"] && !st.deps.Names.Tracks(p.Name) && !aims(p.Name) {
			continue
		}
		if e := st.take(p); e != nil {
			return e
		}
	}
	for _, p := range s.Params {
		if e := st.take(p); e != nil {
			return e
		}
	}
	if st.settings.AddHost {
		return st.wish(applicationName, withHost(cmp.Or(s.ApplicationName, st.application, "app"), st.conn.RemoteAddr()))
	}
	if s.ApplicationName != "" {
		return st.take(wire.Param{Name: applicationName, Value: s.ApplicationName})
	}
	return nil
}

// take takes a parameter of the startup packet, unless it is to be ignored.
func (st *startup) take(p wire.Param) *pgerr.Error {
	if taken, e := st.aim(p.Name, p.Value); taken {
		return e
	}
	if st.settings.Ignore[strings.ToLower(p.Name)] && !st.deps.Names.Tracks(p.Name) {
		return nil
	}
	return st.wish(p.Name, p.Value)
}

// withHost is the name of application_name_add_host. It is cut as a server would cut it, which saves each login a question.
func withHost(name string, from netip.AddrPort) string {
	name += " - " + string(appendAddr(nil, from))
	return strings.ToValidUTF8(name[:min(len(name), wire.MaxName)], "")
}
