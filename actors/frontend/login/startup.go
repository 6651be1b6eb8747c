// Package login takes a client from its startup packet to its greeting: it reads the parameters, has the client prove who it is, and finds
// out what a server makes of the settings that the packet asks for. The session calls it step by step, and owns the socket.
package login

import (
	"cmp"
	"net/netip"
	"strings"
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/cancelkey"
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/lane"
	"fencepost/internal/auth"
	"fencepost/internal/eventloop"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// Login is what a session needs only while it logs in.
type Login struct {
	*client.Client
	Admit    *shared.Admit
	Settings *shared.Settings
	memory   *Memory
	guest    shared.Guest // until the client has proved who it is
	exchange *auth.Exchange
	// signature is the last message of SCRAM. It shares one write with the greeting or the error that follows it.
	signature []byte
	// Messages that are sent once, and need no allocation of their own here.
	attach lane.Attach
	bind   cancelkey.Bind
	// What the packet sets: application if a server takes it as it is, everything else in wishes. sql sets them.
	Application string
	wishes      []wire.Param
	SQL         string
	kind        client.WishKind
	Pool        *lane.StartupParams // what the pool's clients have without
	timer       eventloop.Timer
	deadline    time.Time // client_login_timeout; zero: none
	Proved      bool      // the client has shown who it is
	Stepping    bool      // a goroutine works on the login
	looksUp     bool      // that goroutine waits for auth_query
	stopLookup  func()    // nil: the user is not looked up
	// peer is the user id of the process behind a Unix socket, if peerKnown.
	peer       uint32
	peerKnown  bool
	Owner      bool // of this process, on the console: set by identify
	replicates bool // the packet asks for a replication connection
	sasl       bool // the client was asked for SCRAM
}

// Begin starts the login. Parameters are judged first, then the number of clients, then user and secret; whether the
// database exists is told only to who has proved to be somebody.
func (st *Login) Begin() *pgerr.Error {
	a, c := st.Admit, st.Client
	st.timer.Fire = func() { c.Root.Send(c.Self, loginTimeout{}) }
	if a.Timeout > 0 {
		st.deadline = st.Loop.Now().Add(a.Timeout)
		st.Loop.SetTimer(&st.timer, a.Timeout)
	}
	st.Deps.Lobby.Enter(&st.guest, st.Conn.RemoteAddr().Addr(), shared.MaxLogins+st.Settings.MaxClients, func() { c.Root.Send(c.Self, turnedOut{}) })
	s := &a.Startup
	st.Who = st.Named(client.Who{User: s.User, Database: cmp.Or(s.Database, s.User)})
	st.LogStep(nil, "client connected")
	if e := st.readParameters(s); e != nil {
		return e
	}
	if !shared.Consoles[st.Database] && st.Deps.Full(st.Settings.MaxClients-1) {
		return pgerr.TooManyClients()
	}
	return st.identify()
}

// Enter counts a client that has proved who it is, and returns where its work goes.
func (st *Login) Enter() (*shared.Route, *pgerr.Error) {
	switch st.guest.Leave(); {
	case st.Deps.Full(st.Settings.MaxClients):
		return nil, pgerr.TooManyClients()
	case st.Deps.Draining.Load():
		return nil, pgerr.ShutdownLogin()
	}
	route, e := st.Settings.Route(st.Database, st.User)
	if e != nil {
		return nil, e
	}
	if _, off := st.Deps.Disabled.Load(st.Database); off {
		return nil, pgerr.DatabaseDisabled(st.Database)
	}
	if member := st.betterMember(route); member != "" {
		return nil, pgerr.PrimaryElsewhere(route.Spec.Shard.Name, member)
	}
	return route.ForReplication(st.takeReplication()), st.Deps.Heads.Enter(st.Database, st.User, route.ClientLimits)
}

// betterMember names a member that has the primary which the client needs and this member has lost. It returns "" for none.
func (st *Login) betterMember(route *shared.Route) string {
	verdict := st.Deps.Readiness.Load()
	if verdict == nil {
		return ""
	}
	reach, target := route.Spec.Shard.Reach(), st.TargetOn(route)
	needsPrimary := target == lane.ReadWrite || target != lane.Standby && !reach.HasStandby
	if !needsPrimary || !reach.LostPrimary {
		return ""
	}
	return verdict.Instead(route.Spec.Shard.Name, st.Database)
}

// AttachBy is until when the lane may take to say what its servers report: a client that logs in waits for a server no
// longer than one that has a query.
func (st *Login) AttachBy() time.Time {
	if by := st.Route.WaitUntil(st.Now()).Time(); !by.IsZero() && (st.deadline.IsZero() || by.Before(st.deadline)) {
		return by
	}
	return st.deadline
}

// Refusal is what the client hears when the lane has refused it with e.
func (st *Login) Refusal(e *pgerr.Error) *pgerr.Error {
	if e.Code == pgerr.CannotConnectNow && !st.deadline.IsZero() && !st.Loop.Now().Before(st.deadline) {
		return e.AtLoginTimeout()
	}
	return e
}

// readParameters notes what the startup packet sets. What cannot be honoured is refused, not dropped.
func (st *Login) readParameters(s *wire.Startup) *pgerr.Error {
	replicates, err := s.WantsReplication()
	if err != nil {
		return pgerr.As(err)
	}
	st.replicates = replicates
	if replicates && shared.Consoles[st.Database] {
		return pgerr.FeatureNotSupported("the console takes no replication connections")
	}
	ignored := st.Settings.Ignore
	// What the packet names counts more than what its options do, as in PostgreSQL.
	options, err := wire.ParseOptions(s.Options)
	if err != nil && !ignored["options"] {
		return pgerr.As(err)
	}
	for _, p := range options {
		if ignored["options"] && !st.tracks(p.Name) && !client.Aims(p.Name) {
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
	if st.Settings.AddHost {
		return st.wish(client.ApplicationName, withHost(cmp.Or(s.ApplicationName, st.Application, "app"), st.Conn.RemoteAddr()))
	}
	if s.ApplicationName != "" { // PgBouncer does not ignore this one either.
		return st.wish(client.ApplicationName, s.ApplicationName)
	}
	return nil
}

// take takes a parameter of the startup packet, unless it is to be ignored.
func (st *Login) take(p wire.Param) *pgerr.Error {
	if taken, e := st.Aim(p.Name, p.Value); taken {
		return e
	}
	if st.ignores(p.Name) {
		return nil
	}
	return st.wish(p.Name, p.Value)
}

// trackedByPgBouncer are the parameters that PgBouncer 1.26 applies even if track_extra_parameters lacks them.
var trackedByPgBouncer = backend.Names{"IntervalStyle", "search_path", "default_transaction_read_only", "scram_iterations"}

// tracks reports whether a parameter is exempt from the "options" in ignore_startup_parameters, and from its other spellings there.
func (st *Login) tracks(name string) bool {
	return st.Deps.Names.Tracks(name) || st.Settings.LikePgBouncer && trackedByPgBouncer.Tracks(name)
}

// ignores reports whether ignore_startup_parameters applies. In a TOML file it does not apply to a tracked parameter. PgBouncer
// ignores one only in the spelling of the list, so "TimeZone" there lets the "timezone" of libpq pass.
func (st *Login) ignores(name string) bool {
	if st.tracks(name) {
		return st.Settings.LikePgBouncer && st.Settings.IgnoreAsSpelt[name]
	}
	return st.Settings.Ignore[strings.ToLower(name)]
}

// withHost is the name of application_name_add_host. It is cut as a server would cut it, which saves each login a question.
func withHost(name string, from netip.AddrPort) string {
	name += " - " + string(client.AppendAddr(nil, from))
	return strings.ToValidUTF8(name[:min(len(name), wire.MaxName)], "")
}

// appendReady appends the last messages of a login.
func appendReady(out []byte, key wire.CancelKey, st *shared.Settings) []byte {
	out = wire.AppendBackendKeyData(out, key.PID, key.Secret)
	if st.Welcome != "" {
		out = wire.AppendNotice(out, &pgerr.Error{Code: pgerr.SuccessfulCompletion, Message: st.Welcome})
	}
	return wire.AppendReadyForQuery(out, wire.TxIdle)
}

// Memory is what the logins of one event loop share. The zero value is ready.
type Memory struct {
	// wishes and wishKinds are the known answers to the queries of granted and ClassifyWishes.
	wishes    client.SizedCache[wished, *client.GrantedWishes]
	wishKinds client.SizedCache[wished, client.WishKind]
	greetings client.SizedCache[greeted, *client.Greeting]
	// Welcome is memory for the messages of a login, each until it is written.
	Welcome []byte
}

// New returns the login of a client that has just been admitted.
func New(c *client.Client, m *shared.Admit, memory *Memory) *Login {
	return &Login{Client: c, Admit: m, memory: memory, Settings: c.Deps.Settings.Load()}
}

// Attachment returns the message that asks the client's lane what its servers report. From then on the lane watches the clock, because it
// knows why a client waits.
func (st *Login) Attachment(req uint64, since time.Time) *lane.Attach {
	st.Loop.StopTimer(&st.timer)
	route := st.Route
	st.attach = lane.Attach{Req: req, From: st.Self, Pool: route.Pool, Spec: route.Spec, Target: st.Target, Deadline: st.AttachBy(), Since: since}
	if keys := st.exchange.Keys(); keys != nil && route.Learn != nil {
		st.attach.Learnt = route.Learn(keys)
	}
	return &st.attach
}

// Welcome ends the login. It sends the client the messages of a greeting and its new cancel key.
func (st *Login) Welcome(greeting []byte) cancelkey.Head {
	key := st.Deps.IDs.NewKey(uint16(st.Deps.PeerID.Load()), st.Admit.Startup.NegotiatedVersion())
	st.bind = cancelkey.Bind{Key: key, PID: st.Self}
	st.Root.Send(st.Deps.Cancel, &st.bind)
	if st.Settings.LogConnections {
		st.Line().Str("tls", st.Conn.TLS().String()).Bool("replication", st.replicates).Msg(client.LoggedIn)
	}
	out := append(append(st.memory.Welcome[:0], st.signature...), greeting...)
	st.memory.Welcome = appendReady(out, key, st.Settings)
	st.Conn.Write(st.memory.Welcome)
	return cancelkey.HeadOf(key)
}
