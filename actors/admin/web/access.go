package web

import (
	"bufio"
	"crypto/tls"
	"hash/maphash"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"time"

	"fencepost/internal/guard"
	"fencepost/internal/wire"
)

// guard decides which requests need a login, and marks those that have one.
func (s *Server) guard(next http.Handler) http.Handler {
	tries := &attempts{seed: maphash.MakeSeed()}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		if s.ignoresLogin(r) {
			next.ServeHTTP(w, r)
			return
		}
		switch status := tries.limit(r, s.checkLogin); {
		case status == http.StatusOK:
			next.ServeHTTP(w, markLoggedIn(r))
		case s.servesWithoutLogin(r): // A wrong password does no harm here, so a scraper with an old one still gets its metrics.
			next.ServeHTTP(w, r)
		default:
			s.refuse(w, status)
		}
	})
}

// ignoresLogin reports whether a request is a health check, which has no credentials, or for the webhook, which has its own secret.
func (s *Server) ignoresLogin(r *http.Request) bool {
	if r.Method == http.MethodPost && strings.HasPrefix(r.URL.Path, "/sources/") {
		f := &s.ops.Config().Fencepost
		return !hasOwnLogin(f) || !lacksRequiredTLS(f, r)
	}
	return r.URL.Path == "/healthz" || r.URL.Path == "/readyz"
}

// servesWithoutLogin reports whether a request without a login gets a redacted answer instead of a refusal.
func (s *Server) servesWithoutLogin(r *http.Request) bool {
	switch path := r.URL.Path; {
	case hasOwnLogin(&s.ops.Config().Fencepost), path == "/login", strings.HasPrefix(path, "/debug/"):
		return false
	case path == "/metrics":
		return true
	}
	return s.loopback && !hasProxyHeader(r) && namesLoopback(r.Host)
}

// namesLoopback reports whether a Host header is a loopback address or localhost. Any other name belongs to a proxy in front of this port,
// or to a foreign web page that has pointed its DNS here.
func namesLoopback(hostHeader string) bool {
	host := (&url.URL{Host: hostHeader}).Hostname()
	addr, _ := netip.ParseAddr(host) // A host name gives the zero address, which is not loopback.
	return addr.IsLoopback() || strings.EqualFold(host, "localhost")
}

// refuse answers a request that lacks a login, and says how to log in.
func (s *Server) refuse(w http.ResponseWriter, status int) {
	var advice string
	switch isOwn := hasOwnLogin(&s.ops.Config().Fencepost); {
	case status == http.StatusTooManyRequests:
		w.Header().Set("Retry-After", "1")
		advice = "Too many wrong passwords came from this address."
	case status == http.StatusUnauthorized && isOwn:
		advice = "Give admin_http_password, with any user name."
	case status == http.StatusUnauthorized:
		advice = "Log in as a user of admin_users or stats_users whose password is in Fencepost's settings, or set admin_http_password."
	case isOwn:
		advice = "Use https://, with the password or client certificate that the settings ask for."
	default:
		advice = "Use https://, and log in as a user of admin_users or stats_users. If Fencepost has no TLS for clients, set admin_http_password."
	}
	if status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", `Basic realm="Fencepost", charset="UTF-8"`)
	}
	plain(w, status, advice+"\n")
}

// attempts counts wrong passwords by address, for IPv6 by network. Addresses share a fixed number of quotas, which bounds the memory.
type attempts struct {
	seed  maphash.Seed
	wrong [1024]quota
	// checking is held while a password is checked. Parallel guesses therefore cannot exceed a quota, or keep more than one CPU busy.
	checking sync.Mutex
}

// limit returns the result of check, or 429 without calling it. A spent quota refuses the right password too, or guessing would go on.
func (a *attempts) limit(r *http.Request, check func(*http.Request) int) (status int) {
	if _, _, given := r.BasicAuth(); !given {
		return check(r)
	}
	from, _ := netip.ParseAddrPort(r.RemoteAddr) // net/http wrote it
	addr := from.Addr().Unmap()
	network, _ := addr.Prefix(min(addr.BitLen(), 64)) // the length fits
	wrong := &a.wrong[maphash.Comparable(a.seed, network)%uint64(len(a.wrong))]
	a.checking.Lock()
	defer a.checking.Unlock()
	if !wrong.hasRoom(wrongPerSecond, time.Second, false) {
		return http.StatusTooManyRequests
	}
	status = check(r)
	if status == http.StatusUnauthorized {
		wrong.allow(wrongPerSecond, time.Second)
	}
	return status
}

// eitherListener serves HTTP and HTTPS on one port, so that probes stay plain and a RELOAD can turn TLS on.
type eitherListener struct {
	net.Listener
	server *Server
}

// Accept drops a connection that causes a panic, because package http would close the port.
func (l eitherListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		var either *eitherConn
		if guard.CatchPanic(func() { either = l.wrap(c) }) == nil {
			return either, nil
		}
		c.Close()
	}
}

func (l eitherListener) wrap(c net.Conn) *eitherConn {
	reader := bufio.NewReaderSize(c, wire.MaxProxyHeader)
	return &eitherConn{peeked: peeked{c, reader}, server: l.server, config: l.server.TLS.Config()}
}

type peeked struct {
	net.Conn
	reader *bufio.Reader
}

func (p peeked) Read(b []byte) (int, error) { return p.reader.Read(b) }

// eitherConn finds out from its first bytes whether it has a PROXY header, and whether it speaks TLS. It does so in the first Read,
// which runs on the connection's own goroutine and under net/http's deadline. In Accept or RemoteAddr a silent peer would block others.
type eitherConn struct {
	peeked
	server  *Server
	config  *tls.Config // of clients; nil: no TLS
	decided bool
	failure error // why the first bytes could not be read or were refused; every Read returns it
	relayed bool  // the connection began with a PROXY header
	secure  *tls.Conn
}

func (c *eitherConn) decide() error {
	const handshakeRecord = 0x16
	relayed, err := c.server.skipProxyHeader(c.reader, c.RemoteAddr())
	if err != nil {
		return err
	}
	c.relayed = relayed
	first, err := c.reader.Peek(1)
	if err != nil {
		return err
	}
	if first[0] == handshakeRecord && c.config != nil {
		c.secure = tls.Server(c.peeked, forHTTP(c.config))
	}
	return nil
}

func (c *eitherConn) Read(b []byte) (int, error) {
	if !c.decided {
		c.decided = true
		c.failure = c.decide()
	}
	if c.failure != nil {
		return 0, c.failure
	}
	if c.secure != nil {
		return c.secure.Read(b)
	}
	return c.peeked.Read(b)
}

func (c *eitherConn) Write(b []byte) (int, error) {
	if c.secure != nil {
		return c.secure.Write(b)
	}
	return c.peeked.Write(b)
}

// forHTTP is the clients' configuration for another protocol. Without tickets no session crosses from one port to the other.
func forHTTP(clients *tls.Config) *tls.Config {
	c := clients.Clone()
	c.NextProtos, c.SessionTicketsDisabled = []string{"http/1.1"}, true
	if byName := clients.GetConfigForClient; byName != nil {
		c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			chosen, err := byName(hello)
			if err != nil {
				return nil, err
			}
			return forHTTP(chosen), nil
		}
	}
	return c
}

type connKey struct{}

// connOf is a request's connection; nil if it came by none.
func connOf(r *http.Request) *eitherConn {
	c, _ := r.Context().Value(connKey{}).(*eitherConn)
	return c
}
