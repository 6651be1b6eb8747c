package monitor

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/auth"
	"fencepost/internal/role"
	"fencepost/internal/tlsconf"
	"fencepost/internal/wire"
)

// maxMessage bounds the body of one message of a server, in bytes.
const maxMessage = 1 << 20

// past is a deadline that interrupts a Read at once.
var past = time.Unix(1, 0)

// link is a connection that is logged in. It belongs to one goroutine; only closing conn is allowed to others.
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
}

// connect dials and logs in. It blocks until that is done or has failed, at the latest for Config.Limit and one query. The end of life
// ends it, and later closes the link.
func connect(life context.Context, cfg *Config, lateness *lateness) (*link, *failure) {
	l, f := authenticate(life, cfg, lateness)
	if f != nil || cfg.knocking {
		return l, f
	}
	if f := l.choose(); f != nil {
		l.close()
		return nil, f
	}
	return l, nil
}

// authenticate logs in with each password and each TLS mode that is worth a try.
func authenticate(life context.Context, cfg *Config, lateness *lateness) (*link, *failure) {
	ctx, cancel := context.WithTimeout(life, cfg.Limit)
	defer cancel()
	lateness.wouldBe(Local) // The password may come from a program.
	defer lateness.after(cfg.Login).Stop()
	host, port, err := splitHost(cfg.Host)
	if err != nil {
		return nil, &failure{kind: Local, err: err}
	}
	var l *link
	var f *failure
	err = cfg.Source.LogIn(ctx, auth.Server{Host: cmp.Or(cfg.ServerName, host), Port: port}, func(credentials *auth.Credentials) error {
		pc, err := pgconnConfig(cfg, credentials)
		if err != nil {
			f = &failure{kind: Local, err: err}
			return err
		}
		return cfg.TLS.Login(func(mode tlsconf.Mode) error {
			if l, f = login(ctx, life, cfg, pc, mode, lateness); f != nil {
				return f.err
			}
			return nil
		})
	})
	if l == nil && f == nil { // there was nothing to log in with
		return nil, &failure{kind: Local, err: err}
	}
	return l, f
}

// login connects once, plain or with TLS.
func login(ctx, life context.Context, cfg *Config, pc *pgconn.Config, mode tlsconf.Mode, lateness *lateness) (*link, *failure) {
	var conn *heardConn
	var dialError error
	pc.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		lateness.wouldBe(Unreachable)
		defer lateness.after(cfg.Connect).Stop()
		raw, err := cfg.Dial(ctx, network, address)
		if dialError = err; err != nil {
			return nil, err
		}
		lateness.wouldBe(Silent)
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
	l.release = context.AfterFunc(life, func() { l.conn.Close() })
	return l, nil
}

// pgconnConfig builds the configuration field by field: nothing of the process's environment or of password files may
// leak into a login.
func pgconnConfig(cfg *Config, credentials *auth.Credentials) (*pgconn.Config, error) {
	host, portText, err := splitHost(cfg.Host)
	if err != nil {
		return nil, err
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return nil, fmt.Errorf("port of %s: %w", cfg.Host, err)
	}
	pc, err := pgconn.ParseConfig("host=localhost port=5432 user=x dbname=x password=x sslmode=disable")
	if err != nil {
		return nil, err
	}
	pc.Host, pc.Port, pc.User, pc.Database, pc.Password = host, uint16(port), cfg.User, cfg.Database, ""
	pc.RuntimeParams = map[string]string{"application_name": "fencepost monitor"}
	pc.Fallbacks, pc.TLSConfig, pc.ValidateConnect = nil, nil, nil
	pc.MaxProtocolVersion = "3.0" // as libpq: proxies refuse a later version instead of negotiating
	pc.MaxProtocolMessageBodyLen = maxMessage
	pc.ConnectTimeout = 0 // the context bounds it
	pc.BuildFrontend = func(r io.Reader, w io.Writer) *pgproto3.Frontend {
		return pgproto3.NewFrontend(credentials.Login(r, cfg.TLS.Answers(w)), w)
	}
	pc.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
	return pc, nil
}

// splitHost splits a host into its address (or socket directory) and port.
func splitHost(h role.Host) (host, port string, err error) {
	if addr := string(h); strings.HasPrefix(addr, "/") {
		i := strings.LastIndexByte(addr, ':')
		if i < 0 {
			return addr, "5432", nil
		}
		return addr[:i], addr[i+1:], nil
	}
	return net.SplitHostPort(string(h))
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
	host, port, err := splitHost(cfg.Host)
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
	defer context.AfterFunc(ctx, func() { conn.Close() })()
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
