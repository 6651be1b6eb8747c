// Package login takes a client from its startup packet to its login response. It reads the startup parameters, authenticates the client,
// and finds out whether and in what form a server accepts the settings of the packet. The session calls it step by step, and owns the
// socket.
package login

import (
	"cmp"
	"net/netip"
	"strings"
	"time"

	"fencepost/actors/backend/serversession"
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
	Accepted   *shared.AcceptedClient
	Settings   *shared.Settings
	cache      *LoopCache
	lobbyEntry shared.Guest // until the client is authenticated
	exchange   *auth.Exchange
	// scramFinalMessage is the last message of SCRAM. It is sent in one write with the login response or the error that follows it.
	scramFinalMessage []byte
	// attach and registerKey are actor messages that are sent once. As fields, they need no allocation of their own.
	attach      lane.Attach
	registerKey cancelkey.Register
	// Application is the packet's application_name, if a server would accept it unchanged. startupSettings holds all other settings of the
	// packet, and SettingsSQL is the query that applies them.
	Application          string
	startupSettings      []wire.Param
	SettingsSQL          string
	settingsPrivilege    client.PrivilegeRequirement
	PoolParams           *lane.StartupParams // what the pool's servers report without startup settings
	timer                eventloop.Timer
	deadline             time.Time // from client_login_timeout; zero if there is none
	IsAuthenticated      bool
	AwaitsBackgroundStep bool   // a goroutine works on the login
	awaitsAuthQuery      bool   // that goroutine waits for auth_query
	stopLookup           func() // cancels the user lookup, or the check by LDAP or PAM; nil if neither was started
	// peerUID is the user ID of the process at the other end of a Unix socket. It is valid only if peerKnown is true.
	peerUID          uint32
	peerKnown        bool
	IsProcessOwner   bool // a console client with the user name fencepost or pgbouncer that runs as Fencepost's system user
	wantsReplication bool // the packet asks for a replication connection
	usesSCRAM        bool // the client was asked for SCRAM
}

// Begin starts the login. It checks the startup parameters first, then the number of clients, and then the user and password. Only an
// authenticated client learns whether the database exists.
func (st *Login) Begin() *pgerr.Error {
	a, c := st.Accepted, st.Client
	st.timer.Fire = func() { c.Root.Send(c.Self, loginTimeout{}) }
	if a.LoginTimeout > 0 {
		st.deadline = st.Loop.Now().Add(a.LoginTimeout)
		st.Loop.SetTimer(&st.timer, a.LoginTimeout)
	}
	st.Deps.Lobby.Enter(&st.lobbyEntry, st.Conn.RemoteAddr().Addr(), shared.MaxExtraPendingLogins+st.Settings.MaxClients, func() { c.Root.Send(c.Self, evicted{}) })
	s := &a.Startup
	st.UserDatabase = st.InternUserDatabase(client.UserDatabase{User: s.User, Database: cmp.Or(s.Database, s.User)})
	st.LogDebugStep(nil, "client connected")
	if e := st.readParameters(s); e != nil {
		return e
	}
	if !shared.ConsoleDatabases[st.Database] && st.Deps.HasMoreClientsThan(st.Settings.MaxClients-1) {
		return pgerr.TooManyClients()
	}
	return st.startAuthentication()
}

// AdmitAndRoute counts an authenticated client against the connection limits, and returns its route.
func (st *Login) AdmitAndRoute() (*shared.Route, *pgerr.Error) {
	st.lobbyEntry.Leave()
	switch {
	case st.Deps.HasMoreClientsThan(st.Settings.MaxClients):
		return nil, pgerr.TooManyClients()
	case st.Deps.Draining.Load():
		return nil, pgerr.ShutdownLogin()
	}
	route, e := st.Settings.Route(st.Database, st.User)
	if e != nil {
		return nil, e
	}
	admission := route.ClientLimits // A reload that lowers these limits ends no session, so it refuses no login that has begun either.
	route, e = st.routeAfterReload(route)
	if e != nil {
		return nil, e
	}
	if _, off := st.Deps.DisabledDatabases.Load(st.Database); off {
		return nil, pgerr.DatabaseDisabled(st.Database)
	}
	if member := st.memberWithPrimary(route); member != "" {
		return nil, pgerr.PrimaryElsewhere(route.Spec.Shard.Name, member)
	}
	return route.ForReplication(st.takeReplication()), st.Deps.ClientCounts.Enter(st.Database, st.User, admission)
}

// routeAfterReload returns the route that the current settings have in place of route, or an error if they no longer have its pool. A
// reload rechecks only the sessions that already have a route, so a login must check for a reload itself. It checks before it attaches to a
// lane, because a new lane would keep the spec of the old route.
func (st *Login) routeAfterReload(route *shared.Route) (*shared.Route, *pgerr.Error) {
	inForce := st.Deps.Settings.Load()
	if inForce == st.Settings {
		return route, nil
	}
	present, e := inForce.Route(st.Database, st.User)
	if e != nil || present.Pool != route.Pool {
		return nil, pgerr.DatabaseChanged()
	}
	return present, nil
}

// memberWithPrimary returns the name of a fleet member that can reach the primary, if the client needs the primary and this process has
// lost it. Otherwise it returns "".
func (st *Login) memberWithPrimary(route *shared.Route) string {
	verdict := st.Deps.Readiness.Load()
	if verdict == nil {
		return ""
	}
	reachability, target := route.Spec.Shard.Reachability(), st.EffectiveTarget(route)
	needsPrimary := target == lane.ReadWrite || target != lane.Standby && !reachability.HasStandby
	if !needsPrimary || !reachability.LostPrimary {
		return ""
	}
	return verdict.AlternativeMemberFor(route.Spec.Shard.Name, st.Database)
}

// ServerParamsDeadline returns the time by which the lane must answer the Attach message with its servers' parameters. A client that logs in
// waits no longer for a server than a client with a query does.
func (st *Login) ServerParamsDeadline() time.Time {
	if by := st.Route.CheckoutDeadline(st.Now()).ToTime(); !by.IsZero() && (st.deadline.IsZero() || by.Before(st.deadline)) {
		return by
	}
	return st.deadline
}

// AttachErrorForClient returns the error to send to the client when the lane has refused its Attach with e.
func (st *Login) AttachErrorForClient(e *pgerr.Error) *pgerr.Error {
	if e.Code == pgerr.CannotConnectNow && !st.deadline.IsZero() && !st.Loop.Now().Before(st.deadline) {
		return e.AtLoginTimeout()
	}
	return e
}

// readParameters records the settings of the startup packet. A setting that cannot be honoured is refused, and is dropped only if
// ignore_startup_parameters says so.
func (st *Login) readParameters(s *wire.Startup) *pgerr.Error {
	replicates, err := s.WantsReplication()
	if err != nil {
		return pgerr.As(err)
	}
	st.wantsReplication = replicates
	if replicates && shared.ConsoleDatabases[st.Database] {
		return pgerr.FeatureNotSupported("the console takes no replication connections")
	}
	ignored := st.Settings.IgnoredParams
	// As in PostgreSQL, a parameter of the packet overrides the same setting in "options", so the options are applied first.
	options, err := wire.ParseOptions(s.Options)
	if err != nil && !ignored["options"] {
		return pgerr.As(err)
	}
	for _, p := range options {
		if ignored["options"] && !st.tracksParameter(p.Name) && !client.IsRoutingOption(p.Name) {
			continue
		}
		if e := st.applyStartupParameter(p); e != nil {
			return e
		}
	}
	for _, p := range s.Params {
		if e := st.applyStartupParameter(p); e != nil {
			return e
		}
	}
	if st.Settings.AppNameAddHost {
		return st.addStartupSetting(client.ApplicationNameParam, appendHostToName(cmp.Or(s.ApplicationName, st.Application, "app"), st.Conn.RemoteAddr()))
	}
	if s.ApplicationName != "" { // As in PgBouncer, ignore_startup_parameters does not apply to this one.
		return st.addStartupSetting(client.ApplicationNameParam, s.ApplicationName)
	}
	return nil
}

// applyStartupParameter records one parameter of the startup packet as a routing option or a setting, unless it is to be ignored.
func (st *Login) applyStartupParameter(p wire.Param) *pgerr.Error {
	if taken, e := st.ApplyRoutingOption(p.Name, p.Value); taken {
		return e
	}
	if st.ignoresParameter(p.Name) {
		return nil
	}
	return st.addStartupSetting(p.Name, p.Value)
}

// trackedByPgBouncer are the parameters that PgBouncer 1.26 applies even if track_extra_parameters lacks them.
var trackedByPgBouncer = serversession.TrackedParamNames{"IntervalStyle", "search_path", "default_transaction_read_only", "scram_iterations"}

// tracksParameter reports whether a parameter is tracked, which means that Fencepost copies its value from a client to its backend. A
// tracked parameter is applied even if ignore_startup_parameters lists "options", or lists the parameter in another letter case.
func (st *Login) tracksParameter(name string) bool {
	return st.Deps.TrackedParams.Tracks(name) || st.Settings.LikePgBouncer && trackedByPgBouncer.Tracks(name)
}

// ignoresParameter reports whether a startup parameter is dropped because of ignore_startup_parameters. A tracked parameter, whose value
// Fencepost copies from a client to its backend, is dropped only with like_pgbouncer. Even then it must be spelled exactly as in the list,
// so "TimeZone" in the list lets libpq's "timezone" pass.
func (st *Login) ignoresParameter(name string) bool {
	if st.tracksParameter(name) {
		return st.Settings.LikePgBouncer && st.Settings.IgnoredParamsExactCase[name]
	}
	return st.Settings.IgnoredParams[strings.ToLower(name)]
}

// appendHostToName returns the application_name that application_name_add_host asks for. It truncates the name as a server would, which
// saves a query to the server at each login.
func appendHostToName(name string, from netip.AddrPort) string {
	name += " - " + string(client.AppendAddr(nil, from))
	return strings.ToValidUTF8(name[:min(len(name), wire.MaxName)], "")
}

// appendKeyDataAndReady appends the last messages of a login.
func appendKeyDataAndReady(out []byte, key wire.CancelKey, st *shared.Settings) []byte {
	out = wire.AppendBackendKeyData(out, key.PID, key.Secret)
	if st.LoginNotice != "" {
		out = wire.AppendNotice(out, &pgerr.Error{Code: pgerr.SuccessfulCompletion, Message: st.LoginNotice})
	}
	return wire.AppendReadyForQuery(out, wire.TxIdle)
}

// LoopCache holds the caches and the buffer that the logins of one event loop share. The zero value is ready to use.
type LoopCache struct {
	// acceptedSettings caches the answers to Login.SettingsSQL, and privileges the answers to SettingsPrivilegeQuery.
	acceptedSettings client.SizedCache[settingsCacheKey, *client.AcceptedStartupSettings]
	privileges       client.SizedCache[settingsCacheKey, client.PrivilegeRequirement]
	responses        client.SizedCache[responseCacheKey, *client.LoginResponse]
	// WriteBuffer is scratch memory for the messages of a login. Its contents are valid only until they are written.
	WriteBuffer []byte
}

// New returns the Login for a client whose connection has just been accepted.
func New(c *client.Client, m *shared.AcceptedClient, memory *LoopCache) *Login {
	return &Login{Client: c, Accepted: m, cache: memory, Settings: c.Deps.Settings.Load()}
}

// NewAttachMessage returns the message that asks the client's lane for the parameters that its servers report. It also stops the login
// timer. From then on the lane enforces the deadline, because only the lane knows why the client waits.
func (st *Login) NewAttachMessage(req uint64, since time.Time) *lane.Attach {
	st.Loop.StopTimer(&st.timer)
	route := st.Route
	st.attach = lane.Attach{Req: req, From: st.Self, Pool: route.Pool, Spec: route.Spec, Target: st.Target, Deadline: st.ServerParamsDeadline(), Since: since}
	st.attach.IsServerUser = st.User == route.Pool.ServerUser
	if keys := st.exchange.Keys(); keys != nil && route.LearnSCRAMKeys != nil {
		st.attach.Learnt = route.LearnSCRAMKeys(keys)
	}
	return &st.attach
}

// SendLoginResponse ends the login. It registers a new cancel key, sends the client the given login response and that key, and returns the
// key's short form.
func (st *Login) SendLoginResponse(response []byte) cancelkey.ShortKey {
	key := st.Deps.ProcessIDs.NewKey(uint16(st.Deps.PeerID.Load()), st.Accepted.Startup.NegotiatedVersion())
	st.registerKey = cancelkey.Register{Key: key, PID: st.Self}
	st.Root.Send(st.Deps.CancelRegistry, &st.registerKey)
	if st.Settings.LogConnections {
		st.InfoLog().Str("tls", st.Conn.TLS().String()).Bool("replication", st.wantsReplication).Msg(client.LogMsgLoggedIn)
	}
	out := append(append(st.cache.WriteBuffer[:0], st.scramFinalMessage...), response...)
	st.cache.WriteBuffer = appendKeyDataAndReady(out, key, st.Settings)
	st.Conn.Write(st.cache.WriteBuffer)
	return cancelkey.ShortKeyOf(key)
}
