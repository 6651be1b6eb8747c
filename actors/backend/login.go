package backend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/actors/backend/serversession"
	"fencepost/internal/auth"
	"fencepost/internal/catalog"
	"fencepost/internal/catalog/catalogcache"
	"fencepost/internal/dns"
	"fencepost/internal/eventloop"
	"fencepost/internal/guard"
	"fencepost/internal/pgerr"
	"fencepost/internal/role"
	"fencepost/internal/sideconn"
	"fencepost/internal/state"
	"fencepost/internal/tlsconf"
	"fencepost/internal/wire"
)

// Target says where and as whom a backend logs in.
type Target struct {
	Host     string // "name:port", "1.2.3.4:port", or "/directory:port" for a unix socket
	Database string
	User     string
	Source   auth.Source
	Timeout  time.Duration // for connect and login together (server_connect_timeout)
	// PresentSource, if not nil, returns the Source that the pool has now, which a reload may have changed. It is called on the loop.
	PresentSource func() auth.Source
	// Refusals are those of the shard, or nil. Need says whether a password that is among them is sent.
	Refusals *auth.RefusedPasswords
	Need     auth.LoginPurpose
	// Identify: after the login the server is asked who it is, before the backend is handed over (Backend.Proof). The host
	// has a role.
	Identify bool
	// Dedicated says that no client will ever get the connection. With Identify, the session is then given ownsql.SessionSetupQuery.
	Dedicated bool
	// Lost, if not nil, raises doubt about the host in the moment an unexpected loss of an opened backend is seen, before
	// the message that says so; false: the host is not the primary. Doubt does the same for hints; it returns false also if there was
	// one lately, and then nothing is sent. Both are called on the loop and do not block.
	Lost  func(at time.Time) bool
	Doubt func(at time.Time) bool
	// StoodStill, if not nil, reports whether this process did not run for so long that another server may be the primary by now:
	// what a holder sends waits then until ResumeHeldTraffic. writes is Backend.Writes. Called on the loop before each Write.
	StoodStill func(writes bool) bool
	// Use, if not nil, is told when the connection begins to carry requests, before StoodStill is asked, and when it has none any more.
	Use func(on bool)
	// Synchronous, if not nil, reports whether the primary had synchronous_standby_names set when it was probed last. It does not block.
	Synchronous func() bool
	// HostState, if not nil, says what the shard knows of the host while it is not elected. It does not block. With nil, as for a host
	// without a role, no answer waits for an election.
	HostState func() UnelectedHostState
	// Tune sets socket options on a TCP socket, before it connects and again behind that; may be nil.
	Tune func(syscall.RawConn)
	// TLS is how the connection is secured, Name the host's in the settings, without port. nil: it stays plain.
	TLS  *tlsconf.Keeper
	Name string
	// Addr, if not empty, is the TCP address that is dialled for Host.
	Addr string
	// Hosts, if not nil, chooses Host and Name.
	Hosts *Rotation
	// Params go into the startup packet. Connect, if not nil, runs behind the login.
	Params  map[string]string
	Connect *ConnectQuery
	// ClientSettings go into the startup packet too, and override Params and the settings of Connect.
	ClientSettings state.Settings
	// Keepalives, if not nil, adds TCP keepalives to Params.
	Keepalives *ServerSideKeepaliveDialer
	// Catalog, if not nil, is that of the database: the login finds out its Origin and what is Triggered.
	Catalog *catalogcache.Watch
	// SamplesFunctions says that the pool's sessions use the catalog, so that the login should give it hints.
	SamplesFunctions bool
	// IsGuarded says that the pool's sessions use Backend.Guard, which the login must start.
	IsGuarded bool

	// triesIdentity asks for Login.identity. Unlike with Identify, the login succeeds without it.
	triesIdentity bool
}

// Login is a server connection that is logged in and at rest. The receiver owns Conn.
type Login struct {
	Conn   net.Conn
	Params map[string]string // as reported by ParameterStatus
	PID    uint32
	Secret []byte
	Proof  *Proof // if Target.Identify
	// Query is the identity query the server understood (package role), which a Fence sends again; "": it was not asked.
	Query string
	TLS   string // version and cipher, once a backend has adopted it; "" for none
	// Host and Name are the choice of Target.Hosts.
	Host, Name string
	// Warning is a failure that did not stop the login: of another host, or of connect_query.
	Warning   error
	Origin    catalog.LoginState
	Triggered StateLeftByLoginTriggers
	// Defaults are the values with which the session has begun.
	Defaults state.Defaults
	left     map[string]string // the settings that connect_query left
	identity *role.Identity    // see Target.triesIdentity; nil if the server has not told it

	// GuardRows are the rows of codeguard.LoginQuery, if Target.IsGuarded is set.
	GuardRows [][][]byte
	// IsBehindPgpool is the result of detectPgpool.
	IsBehindPgpool bool

	// ClientSettings are the clients' settings in the startup packet. They equal Target.ClientSettings, unless a proxy does not pass them on.
	ClientSettings state.Settings
	// Serializable says that the session's transactions were SERIALIZABLE by default at login, which a standby refuses.
	Serializable bool

	// These are the Target's TLS, Name and Timeout for the host that has accepted the login. Side needs them.
	keeper     *tlsconf.Keeper
	serverName string
	timeout    time.Duration
}

// discard closes the connection of a login that no backend has adopted; l may be nil.
func (l *Login) discard() {
	if l != nil && l.Conn != nil {
		l.Conn.Close()
	}
}

// terminate is discard for a connection that works. It spares the server's log a complaint.
func (l *Login) terminate() {
	_, _ = l.Conn.Write(terminate)
	l.discard()
}

// Proof is what a server said of itself on a connection, at login or in answer to a Fence.
type Proof = role.Proof

// Dialer opens server connections and sends cancels. Both methods block until they are done, failed, or their time is
// over; they are called on goroutines.
type Dialer interface {
	Dial(ctx context.Context, t Target) (*Login, error)
	Cancel(to CancelTarget, key wire.CancelKey, limit time.Duration) CancelResult
}

// CancelTarget is the very server that a backend is connected to.
type CancelTarget struct {
	Addr net.Addr
	// TLS is as the Target's for a backend that speaks TLS; nil: the cancel is sent in plain text.
	TLS  *tlsconf.Keeper
	Mode tlsconf.Mode // "": TLS is required
	Name string
}

// CancelResult is how a CancelRequest ended. Err is nil when the server closed the connection, which it does after it has
// sent the signal. Sent: a byte may have left.
type CancelResult struct {
	Sent, Timeout bool
	Err           error
}

// ServerDialer connects with pgconn, and has auth.Credentials answer what the server asks for.
type ServerDialer struct{}

// Dial implements Dialer.
func (d ServerDialer) Dial(ctx context.Context, t Target) (*Login, error) {
	switch {
	case t.Hosts != nil:
		return t.Hosts.dial(ctx, t, d)
	case t.Connect != nil:
		return t.Connect.dial(t, func(t Target) (*Login, error) { return dialWithClientSettings(ctx, t) })
	}
	return dialWithClientSettings(ctx, t)
}

func dialHost(ctx context.Context, t Target) (*Login, error) {
	if t.Keepalives != nil {
		return t.Keepalives.dial(ctx, t)
	}
	return logIn(ctx, t)
}

func logIn(ctx context.Context, t Target) (*Login, error) {
	t.TLS = t.TLS.For(t.Name, t.Host)
	c, err := connect(ctx, t)
	if err != nil {
		return nil, err
	}
	var login *Login
	if p := guard.CatchPanic(func() { login, err = prepare(ctx, c, t) }); p != nil {
		c.Conn().Close()
		panic(p)
	}
	return login, err
}

// loginHeadStart is how long a login runs alone before the next address of its host's name is tried beside it. A busy server can
// need a second, and should not get twice the logins for that.
const loginHeadStart = 2 * time.Second

// connect logs in at one of the addresses of t's host.
func connect(ctx context.Context, t Target) (*pgconn.PgConn, error) {
	address := cmp.Or(t.Addr, t.Host)
	if strings.HasPrefix(address, "/") {
		return authenticate(ctx, t, address)
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if t.Timeout > 0 { // The caller's limit may be meant for more than the login.
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, t.Timeout)
		defer stop()
	}
	connector := dns.Connector[*pgconn.PgConn]{
		Open: func(ctx context.Context, address string) (*pgconn.PgConn, error) {
			return authenticate(ctx, t, address)
		},
		Close:         func(c *pgconn.PgConn) { c.Conn().Close() },
		FallbackDelay: loginHeadStart,
		IsFatalError:  isDeniedEverywhere,
	}
	return connector.Connect(ctx, dns.DefaultCache, host, port)
}

// isDeniedEverywhere reports whether a login would fail at the other addresses of its host too. The rules of pg_hba.conf can differ
// between IPv4 and IPv6.
func isDeniedEverywhere(err error) bool {
	e, _ := loginError(err)
	return auth.IsPasswordRefused(err) || pgerr.LoginDenied(e.Code) && e.Code != pgerr.InvalidAuthorization
}

// authenticate logs in at an IP address or a unix socket, with each password and each TLS mode that is worth a try.
func authenticate(ctx context.Context, t Target, address string) (c *pgconn.PgConn, err error) {
	host, port, err := sideconn.SplitHostPort(t.Host)
	if err != nil {
		return nil, err
	}
	login := sideconn.LoginConfig{Address: address, Server: auth.Server{Host: cmp.Or(t.Name, host), Port: port},
		User: t.User, Database: t.Database, Params: t.Params, CredentialSource: t.Source, TLS: t.TLS, Refusals: t.Refusals, Purpose: t.Need}
	err = login.TryPasswordsAndTLSModes(ctx, func(cfg *pgconn.Config, mode tlsconf.Mode) (err error) {
		cfg.ConnectTimeout = t.Timeout
		cfg.DialFunc = t.dialFunc(mode)
		c, err = pgconn.ConnectConfig(ctx, cfg)
		return err
	})
	return c, err
}

// prepare runs the queries that follow a login, and takes the connection from the driver. It closes the connection if it fails.
func prepare(ctx context.Context, c *pgconn.PgConn, t Target) (*Login, error) {
	c.Frontend().SetMaxBodyLen(0) // the server speaks our protocol, and the rows of the next queries may be long
	inspected := false
	defer func() {
		if !inspected { // the analysis of the database's functions has panicked
			c.Close(ctx)
		}
	}()
	found, err := inspectLogin(ctx, c, t)
	inspected = true
	if err != nil {
		c.Close(ctx)
		return nil, err
	}
	if err := checkClientSettings(ctx, c, t.ClientSettings); err != nil {
		c.Close(ctx)
		return nil, err
	}
	var identity *role.Identity
	if t.triesIdentity && !isPoolerConsole(c) {
		if proof, _, err := identify(ctx, c, false); err == nil {
			identity = &proof.Identity
		} else if c.IsClosed() {
			return nil, err
		}
	}
	var left map[string]string
	var warning error
	if t.Connect != nil {
		user := c.ParameterStatus("session_authorization")
		if left, warning = t.Connect.run(ctx, c, t); warning != nil && c.IsClosed() {
			return nil, warning
		}
		// No startup packet can set this, so a reset would give the next client the rights of the login.
		if c.ParameterStatus("session_authorization") != user {
			found.triggerState.CannotBeReset = true
		}
		// In a startup packet they would be there before the triggers run.
		maps.DeleteFunc(left, func(name, _ string) bool {
			return serversession.LoginDefaults{SetByTriggers: found.triggerState.Settings}.IsSetByTrigger(name)
		})
	}
	guardRows, err := queryGuard(ctx, c, t)
	if err != nil {
		return nil, err
	}
	isBehindPgpool, err := detectPgpool(ctx, c, found.catalogInfo.ClientPort)
	if err != nil {
		c.Close(ctx)
		return nil, err
	}
	var proof *Proof
	var query string
	if t.Identify {
		if proof, query, err = identify(ctx, c, t.Dedicated); err != nil {
			c.Close(ctx)
			return nil, err
		}
	}
	// After the last query: a slow write starts a reader in pgconn, which would go on reading beside the loop.
	if err := c.SyncConn(ctx); err != nil {
		c.Close(ctx)
		return nil, fmt.Errorf("synchronise: %w", err)
	}
	h, err := c.Hijack()
	if err != nil {
		c.Close(ctx)
		return nil, err
	}
	if n := h.Frontend.ReadBufferLen(); n != 0 || h.TxStatus != wire.TxIdle {
		h.Conn.Close()
		return nil, fmt.Errorf("server is not idle after login (%d bytes unread, status %c)", n, h.TxStatus)
	}
	if err := h.Conn.SetDeadline(time.Time{}); err != nil {
		h.Conn.Close()
		return nil, err
	}
	return &Login{Conn: h.Conn, Params: h.ParameterStatuses, PID: h.PID, Secret: h.SecretKey, Proof: proof, Query: query, Warning: warning, left: left,
		Origin: found.catalogInfo, Triggered: found.triggerState, Serializable: found.catalogInfo.DefaultsToSerializable,
		Defaults: found.catalogInfo.DefaultsWith(t.Params), GuardRows: guardRows, IsBehindPgpool: isBehindPgpool,
		identity: identity, keeper: t.TLS, serverName: t.Name, timeout: t.Timeout}, nil
}

// dialFunc connects with t's socket options, and agrees on TLS.
func (t Target) dialFunc(mode tlsconf.Mode) pgconn.DialFunc {
	dial := (&net.Dialer{Control: func(network, _ string, raw syscall.RawConn) error {
		if t.Tune != nil && network != "unix" { // a buffer that shrinks behind the handshake stalls the connection
			t.Tune(raw)
		}
		return nil
	}}).DialContext
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		if tcp, ok := c.(*net.TCPConn); ok && t.Tune != nil {
			if raw, err := tcp.SyscallConn(); err == nil {
				t.Tune(raw) // package net has set its own keepalive meanwhile
			}
		}
		if mode == tlsconf.Disable {
			return c, nil
		}
		secured, err := t.TLS.Secure(ctx, eventloop.Carrier(c), t.Name, mode)
		if err != nil {
			c.Close()
		}
		return secured, err
	}
}

// loginError turns a failed Dial into what a client is told, and says whether the server itself answered.
func loginError(err error) (e *pgerr.Error, rejected bool) {
	var pe *pgconn.PgError
	if errors.As(err, &pe) {
		return pgerr.FromServer("FATAL", pe.Code, pe.Message, pe.Detail, pe.Hint), true
	}
	if errors.As(err, &e) { // it asks for a password that we do not have
		return e, true
	}
	var none *auth.UnavailableError
	if errors.As(err, &none) {
		return pgerr.NoCredentials(none.User, none.Err), true
	}
	return pgerr.CannotConnect(err), false
}
