package monitor

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/auth"
	"fencepost/internal/guard"
	"fencepost/internal/pgerr"
	"fencepost/internal/sideconn"
	"fencepost/internal/tlsconf"
	"fencepost/internal/wire"
)

// past is a deadline that interrupts a Read at once.
var past = time.Unix(1, 0)

// link is a connection that is logged in. It belongs to one goroutine; only closing conn is allowed to others.
//
// It is no sideconn.Conn, because each message and each way in which the connection ends is evidence about the host, also between two
// queries. pgconn would skip a message that makes no sense, and would not read a server's last words after a failed write.
type link struct {
	conn    net.Conn
	fe      *pgproto3.Frontend
	pid     uint32
	secret  []byte
	query   string    // the identity query for this server
	better  string    // the one that it has refused; "": none
	refused time.Time // when it was
	parsed  string    // the query that the server holds as a statement; "": none
	proved  string    // the query that was answered last, if it may be prepared
	plain   bool      // statements do not last on this connection
	warned  string    // SQLSTATE of the last warning that announces an end
	limit   time.Duration
	release func() bool // stops the watch over the owner's life

	isHotStandby bool // by the server's last report of in_hot_standby

	isMarked, mayNotListMarks bool
}

// connect dials and logs in. It blocks until that is done or has failed, at the latest for Config.Limit and two queries. The end of life
// ends it, and later closes the link.
func connect(life context.Context, cfg *Config, lateness *slowLoginReporter) (*link, *failure) {
	l, f := authenticate(life, cfg, lateness)
	if f != nil {
		return nil, f
	}
	f = l.choose(cfg.Mark != 0)
	if f == nil && cfg.Mark != 0 {
		f = l.takeLivenessLock(cfg.Mark)
	}
	if f != nil {
		l.close()
		return nil, f
	}
	return l, nil
}

// authenticate logs in with each password and each TLS mode that is worth a try.
func authenticate(life context.Context, cfg *Config, lateness *slowLoginReporter) (*link, *failure) {
	ctx, cancel := context.WithTimeout(life, cfg.Limit)
	defer cancel()
	lateness.setFailureKind(Local) // The password may come from a program.
	defer lateness.reportAfter(cfg.Login).Stop()
	host, port, err := sideconn.SplitHostPort(string(cfg.Host))
	if err != nil {
		return nil, &failure{kind: Local, err: err}
	}
	var l *link
	var f *failure
	as := sideconn.LoginConfig{Address: string(cfg.Host), Server: auth.Server{Host: cmp.Or(cfg.ServerName, host), Port: port},
		User: cfg.User, Database: cfg.Database, CredentialSource: cfg.Source, TLS: cfg.TLS, Refusals: cfg.Refusals, Purpose: auth.ForMonitor,
		Params: map[string]string{"application_name": cmp.Or(cfg.application, "fencepost monitor")}}
	if cfg.isOptional {
		as.Purpose = auth.OptionalLogin
	}
	err = as.TryPasswordsAndTLSModes(ctx, func(pc *pgconn.Config, mode tlsconf.Mode) error {
		if l, f = login(ctx, life, cfg, pc, mode, lateness); f != nil {
			return f.err
		}
		return nil
	})
	if auth.IsPasswordRefused(err) { // Unlike f, err says when the next try is.
		refused := loginFailure(err, true)
		refused.isFromMemory = f == nil
		return nil, refused
	}
	if f != nil && f.code == pgerr.InvalidAuthorization && err != nil {
		f.err = err // After a fallback to the other TLS mode, the first error says more than the last.
	}
	if l == nil && f == nil { // there was nothing to log in with
		return nil, &failure{kind: Local, err: err}
	}
	return l, f
}

// login connects once, plain or with TLS.
func login(ctx, life context.Context, cfg *Config, pc *pgconn.Config, mode tlsconf.Mode, lateness *slowLoginReporter) (*link, *failure) {
	var conn *heardConn
	var dialError error
	pc.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		lateness.setFailureKind(Unreachable)
		defer lateness.reportAfter(cfg.Connect).Stop()
		raw, err := cfg.Dial(ctx, network, address)
		if dialError = err; err != nil {
			return nil, err
		}
		lateness.setFailureKind(Silent)
		conn = &heardConn{Conn: raw}
		secured, err := cfg.TLS.Secure(ctx, conn, cfg.ServerName, mode)
		if err != nil {
			conn.Close()
			return nil, err
		}
		conn.heard.Store(false) // agreeing on TLS is no word of the server's yet
		return secured, nil
	}
	c, err := pgconn.ConnectConfig(ctx, pc)
	switch {
	case dialError != nil:
		return nil, dialFailure(dialError)
	case err != nil:
		return nil, loginFailure(err, conn != nil && conn.heard.Load())
	}
	h, err := c.Hijack()
	if err != nil {
		conn.Close()
		return nil, &failure{kind: Local, err: err}
	}
	l := &link{conn: h.Conn, fe: h.Frontend, pid: h.PID, secret: h.SecretKey, limit: cfg.Unanswered}
	l.trackHotStandbyParam(inHotStandbyParam, h.ParameterStatuses[inHotStandbyParam])
	l.release = guard.AfterContextDone(life, guard.LogOnly, func() { l.conn.Close() })
	return l, nil
}

// heardConn remembers whether the peer has sent anything. Atomic, since pgconn drains what it gives up on a goroutine.
type heardConn struct {
	net.Conn
	heard atomic.Bool
}

// Read implements net.Conn.
func (c *heardConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.heard.Store(true)
	}
	return n, err
}

// terminate tells the server that the session ends, so that it does not count the session as abandoned.
func (l *link) terminate() {
	l.fe.Send(&pgproto3.Terminate{})
	_ = l.fe.Flush() // The connection is closed next in any case.
}

// close ends the link.
func (l *link) close() {
	l.release()
	l.conn.Close()
}

// cancel asks the server to give up a query that was not answered, as far as that is possible within Config.Limit: so that
// backends that hang (on a locked catalog, for one) do not pile up with every new connection of the monitor.
func (l *link) cancel(ctx context.Context, cfg *Config) {
	if l.pid == 0 {
		return
	}
	host, port, err := sideconn.SplitHostPort(string(cfg.Host))
	if err != nil {
		return
	}
	ctx, stop := context.WithTimeout(ctx, cfg.Limit)
	defer stop()
	number, _ := strconv.ParseUint(port, 10, 16)
	network, address := pgconn.NetworkAddress(host, uint16(number))
	conn, err := cfg.Dial(ctx, network, address)
	if err != nil {
		return
	}
	defer conn.Close()
	defer guard.AfterContextDone(ctx, guard.LogOnly, func() { conn.Close() })()
	packet := wire.AppendCancelRequest(nil, wire.CancelKey{PID: l.pid, Secret: l.secret})
	secured := conn
	if _, ok := l.conn.(*tls.Conn); ok {
		if secured, err = cfg.TLS.Secure(ctx, conn, cfg.ServerName, tlsconf.Require); err != nil {
			return
		}
	}
	if _, err := secured.Write(packet); err == nil {
		_, _ = secured.Read(packet) // the server closes when it has sent the signal
	}
}
