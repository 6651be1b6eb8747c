package supervisor

import (
	"cmp"
	"errors"
	"time"

	"fencepost/actors/frontend/cancelkey"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/eventloop"
	"fencepost/internal/pgerr"
	"fencepost/internal/senterrors"
	"fencepost/internal/tlsconf"
	"fencepost/internal/wire"
)

// greeter is a connection whose startup packet is not complete. It is not an actor: most that is odd about clients
// (health checks, scanners, half-open sockets) ends here.
type greeter struct {
	l         *listener
	conn      *eventloop.Conn
	timer     eventloop.Timer
	guest     shared.Guest
	turnOut   func() // close
	since     time.Time
	limit     time.Duration
	header    proxyHeaderState
	who       senterrors.Recipient // empty until the startup packet is complete
	askedTLS  bool
	askedGSS  bool
	cancelled bool // a CancelRequest is being dealt with
	shaking   bool // hands, for TLS
}

// Bounds on connections that are not sessions: cancel requests being dealt with, whose budget is their own so that a flood
// of them takes nothing from logins, and connections that have not said yet what they want, beside max_client_conn.
const (
	maxCancelling = 512
	maxSilent     = 1024
)

// errNoALPN refuses a TLS handshake that came without a request and for no protocol.
var errNoALPN = errors.New("a direct TLS connection must name its protocol (ALPN postgresql)")

// errorFlush is how long a refused client has to take its error.
const errorFlush = 2 * time.Second

// lastSilent is how many connections that have not said what they want are kept when no client can be served any more. They are
// among the process's own files.
const lastSilent = 16

// spare is how many clients can be served beside those that are there.
func (l *listener) spare() int {
	return l.s.files.Load().spare(int(l.s.clients.Load()), l.s.budgets.TotalUsed)
}

// greet takes a new connection.
func (l *listener) greet(s eventloop.Socket) {
	tuneClient(s, &l.s.config.Load().Fencepost)
	g := l.unused
	if l.unused = nil; g == nil {
		g = &greeter{l: l}
		g.timer.Fire, g.turnOut = g.late, g.close
	}
	g.since, g.limit = l.loop.Now(), l.s.config.Load().Fencepost.ClientLoginTimeout
	silent := len(l.greeting) - l.cancelling
	c, err := l.loop.Adopt(s, g, nil)
	if err != nil {
		return
	}
	g.conn = c
	if silent >= lastSilent && silent >= lastSilent+l.spare() { // no file is left for one that takes its time
		g.refuse(pgerr.TooManyFiles())
		return
	}
	l.greeting[g] = struct{}{}
	if l.s.config.Load().ExpectsProxyHeaderFrom(c.RemoteAddr().Addr()) {
		g.header = headerAwaited
	}
	g.enterLobbyAndSetTimer()
}

// late ends a client that has not said in time what it wants.
func (g *greeter) late() {
	if g.header == headerAwaited {
		g.refuse(g.logRefusedProxyHeader(faultHeaderInvalid, pgerr.ProxyHeaderInvalid("it was not complete in time")))
		return
	}
	if g.shaking {
		g.l.s.clientTLS.Done(tlsconf.Timeout)
	} else if !g.cancelled && g.l.s.config.Load().Fencepost.LikePgBouncer {
		g.refuse(pgerr.LoginTimeout())
		return
	}
	g.close()
}

func (g *greeter) close() {
	g.forget()
	g.conn.Close()
}

func (g *greeter) forget() {
	if _, here := g.l.greeting[g]; here && g.cancelled {
		g.l.cancelling--
	}
	delete(g.l.greeting, g)
	g.guest.Leave()
	g.l.loop.StopTimer(&g.timer)
}

// OnData implements eventloop.Handler.
func (g *greeter) OnData(c *eventloop.Conn, b []byte) {
	if g.cancelled {
		return
	}
	if g.header == headerAwaited {
		if b = g.readProxyHeader(b); len(b) == 0 {
			return
		}
	}
	if wire.Terminates(b) {
		g.close()
		return
	}
	s, n, err := wire.ParseStartup(b)
	if err != nil {
		if s.Kind == wire.DirectTLS && g.secure(b, true) {
			return
		}
		if s.Kind == wire.DirectTLS {
			g.NoteError(pgerr.As(err))
		}
		if s.Kind == wire.DirectTLS || s.Kind == wire.CancelRequest { // neither reads an answer
			g.close()
			return
		}
		g.refuse(g.badStartupError(b, err))
		return
	}
	if n == 0 {
		c.Stash(b)
		return
	}
	switch s.Kind {
	case wire.SSLRequest, wire.GSSENCRequest:
		g.encryption(s.Kind, b[n:])
	case wire.CancelRequest:
		g.cancel(s.CancelKey)
	case wire.StartupMessage:
		g.admit(s, b[n:])
	}
}

// encryption answers a request for TLS or GSSAPI, of which it has the first. Bytes that were sent behind the request could be taken for
// encrypted ones later: refused, as PostgreSQL does.
func (g *greeter) encryption(kind wire.Kind, rest []byte) {
	asked := &g.askedTLS
	if kind == wire.GSSENCRequest {
		asked = &g.askedGSS
	}
	switch {
	case wire.Terminates(rest):
		g.close()
	case len(rest) > 0:
		g.refuse(pgerr.UnencryptedData(kind.String()))
	case *asked:
		g.refuse(pgerr.ProtocolViolation("repeated " + kind.String()))
	default:
		*asked = true
		if kind != wire.SSLRequest || !g.secure(nil, false) {
			g.conn.Write([]byte{wire.EncryptionRefused})
		}
	}
}

// secure begins TLS; false if we do not speak it here. ahead is the beginning of a client's handshake that came unasked (direct): then
// it must name the protocol, so that nobody can lead a client of another one here.
func (g *greeter) secure(ahead []byte, direct bool) bool {
	cfg := g.l.s.clientTLS.Config()
	if cfg == nil || g.conn.IsUnix() || g.conn.TLS() != nil {
		return false
	}
	if g.askedTLS = true; !direct {
		g.conn.Write([]byte{wire.EncryptionAccepted})
	}
	g.shaking = true
	g.conn.StartTLS(cfg, ahead, func(err error) {
		g.shaking = false
		if err == nil && direct && g.conn.TLS().NegotiatedProtocol != tlsconf.ALPN {
			err = errNoALPN
		}
		if err != nil {
			if g.header != headerWithoutClient { // a health check hangs up when it has seen enough
				g.l.handshakeFailed(g.conn.RemoteAddr(), err)
			}
			if reason := tlsconf.ReasonOf(err); reason != tlsconf.Closed && reason != tlsconf.Timeout {
				g.noteFailedHandshake(err)
			}
			g.close()
			return
		}
		g.l.s.clientTLS.Done(tlsconf.None)
	})
	return true
}

// cancel passes the request on and keeps the connection until it has been dealt with: clients wait for its close.
func (g *greeter) cancel(key wire.CancelKey) {
	if g.header == headerMissing && g.l.s.firstPeerID() == 0 { // peers forward cancels without a header
		g.logRefusedProxyHeader(faultHeaderMissing, pgerr.ProxyHeaderMissing()) //nolint:errcheck // a canceller reads no answer
		g.close()
		return
	}
	if g.l.cancelling >= maxCancelling {
		g.close()
		return
	}
	g.cancelled = true
	g.guest.Leave()
	g.l.cancelling++
	loop := g.l.loop
	done := func() { loop.Post(g.close) }
	g.l.s.system.Root.Send(g.l.s.tree.cancel, &cancelkey.CancelRequest{Key: key, Done: done})
}

func (g *greeter) admit(s wire.Startup, rest []byte) {
	g.who = senterrors.Recipient{User: s.User, Database: cmp.Or(s.Database, s.User)}
	if g.header == headerMissing {
		g.refuse(g.logRefusedProxyHeader(faultHeaderMissing, pgerr.ProxyHeaderMissing()))
		return
	}
	if e := g.unsafe(s.User); e != nil {
		if g.l.s.settings.Load().LogErrors {
			g.l.s.log.Info().Str("user", s.User).Str("database", g.who.Database).Stringer("addr", g.conn.RemoteAddr()).Err(e).Msg("login refused")
		}
		g.refuse(e)
		return
	}
	if g.l.s.closed.Load() && !g.isAdmin(s) {
		g.refuse(pgerr.ShutdownLogin())
		return
	}
	if !shared.ConsoleDatabases[g.who.Database] && g.l.spare() <= 0 {
		g.refuse(pgerr.TooManyFiles())
		return
	}
	early := append([]byte(nil), rest...)
	g.conn.Unstash()
	at := g.l.place(g.who.Database, s.User)
	socket, err := g.conn.Pass(g.l.s.group.Loop(at))
	if err != nil {
		g.close()
		return
	}
	g.forget()
	timeout := g.limit
	if timeout > 0 {
		timeout = max(timeout-g.l.loop.Now().Sub(g.since), time.Millisecond)
	}
	g.l.s.tree.loads[at].admitted++
	g.l.s.system.Root.Send(g.l.s.tree.sessions[at], &shared.AcceptedClient{Socket: socket, Startup: s, EarlyBytes: early, AcceptedAt: g.since, LoginTimeout: timeout})
	// A connection that was passed on calls its old handler no more, so the next one can have this greeter.
	*g = greeter{l: g.l, timer: eventloop.Timer{Fire: g.timer.Fire}, turnOut: g.turnOut}
	g.l.unused = g
}

// unsafe says what client_tls_sslmode asks for and the client has not done.
func (g *greeter) unsafe(user string) *pgerr.Error {
	mode := tlsconf.Mode(g.l.s.config.Load().Fencepost.ClientTLSMode)
	switch {
	case g.conn.IsUnix():
	case mode.Requires() && g.conn.TLS() == nil:
		return pgerr.TLSRequired()
	case mode.Verifies() && g.conn.TLS().Verified() == nil:
		return pgerr.CertificateFailed(user, true)
	}
	return nil
}

// isAdmin reports whether an admin asks for the console on the Unix socket, who is served while the process drains.
func (g *greeter) isAdmin(s wire.Startup) bool {
	wantsConsoleOnSocket := shared.ConsoleDatabases[s.Database] && !g.conn.RemoteAddr().IsValid()
	return wantsConsoleOnSocket && (g.l.s.settings.Load().AdminUsers[s.User] || shared.ConsoleDatabases[s.User])
}

// NoteError counts a refusal for the status page and the metrics.
func (g *greeter) NoteError(e *pgerr.Error) {
	g.l.s.sentErrors.Add(g.who, e)
	g.l.s.sentErrors.CountRefusedLogin(e)
}

// noteFailedHandshake names an expired certificate, because the alert of a client that rejects it often cannot be read.
func (g *greeter) noteFailedHandshake(err error) {
	if g.showsSelfSigned() { // No login was refused, because libpq goes on without TLS.
		g.l.s.sentErrors.Add(g.who, pgerr.SelfSignedHandshakeFailed(err.Error()))
		return
	}
	failure := pgerr.HandshakeFailed(err.Error())
	if expiry := g.l.s.clientTLS.Expires(); !expiry.IsZero() && expiry.Before(time.Now()) {
		failure = pgerr.HandshakeFailed("Fencepost's certificate expired on " + expiry.UTC().Format(time.DateOnly)).
			WithHint("Renew the certificate in client_tls_cert_file on this machine, and run RELOAD; on the admin console. Connected clients stay connected.")
	}
	g.NoteError(failure)
}

// showsSelfSigned reports whether a client that has begun TLS sees the self-signed certificate, which names no host.
func (g *greeter) showsSelfSigned() bool { return g.l.s.config.Load().Fencepost.AllowsSelfSigned() }

// noteLackingName is for a client that hangs up before its startup packet. libpq does so after a good handshake, if our certificate lacks
// the host's name. A client that uses an IP address names no host, like most probes. It counts only if it names its protocol, as libpq 17
// does. No login was refused, so the metric of those does not count it.
func (g *greeter) noteLackingName() {
	agreed := g.conn.TLS()
	if agreed == nil || agreed.Own == nil || g.showsSelfSigned() {
		return
	}
	host := agreed.ServerName
	if host == "" && agreed.NegotiatedProtocol == tlsconf.ALPN {
		host = g.conn.LocalAddr().Addr().Unmap().String()
	}
	if host != "" && !tlsconf.MatchesHost(agreed.Own, host) {
		g.l.s.sentErrors.Add(g.who, pgerr.CertificateLacksName(host))
	}
}

func (g *greeter) refuse(e *pgerr.Error) {
	g.forget()
	g.NoteError(e)
	g.conn.Write(wire.AppendError(nil, e))
	g.conn.CloseFlushed(errorFlush)
}

// OnDrained implements eventloop.Handler.
func (g *greeter) OnDrained(*eventloop.Conn) {}

// OnClosed implements eventloop.Handler. A canceller that closes at once has still asked.
func (g *greeter) OnClosed(*eventloop.Conn, error) {
	if _, isGreeting := g.l.greeting[g]; isGreeting && !g.cancelled && g.header != headerWithoutClient {
		g.noteLackingName()
	}
	g.close()
}
