package web

import (
	"bufio"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"hash/maphash"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"fencepost/internal/guard"
	"fencepost/internal/tlsconf"
	"fencepost/internal/wire"
)

// guard asks for what the settings demand. Probes of health have no credentials, and learn nothing worth keeping from them.
func (s *Server) guard(next http.Handler) http.Handler {
	tries := &attempts{seed: maphash.MakeSeed()}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		switch status := s.access(r); {
		case r.URL.Path == "/healthz", r.URL.Path == "/readyz":
			next.ServeHTTP(w, r)
		case !tries.allow(r, status == http.StatusUnauthorized):
			w.Header().Set("Retry-After", "1")
			plain(w, http.StatusTooManyRequests, "Too many wrong passwords came from this address.\n")
		case status == http.StatusOK:
			next.ServeHTTP(w, r)
		case status == http.StatusUnauthorized:
			w.Header().Set("WWW-Authenticate", `Basic realm="Fencepost", charset="UTF-8"`)
			plain(w, status, "Give admin_http_password, with any user name.\n")
		default:
			plain(w, status, "Use https://, with the password or client certificate that the settings ask for.\n")
		}
	})
}

// attempts counts wrong passwords by address, for IPv6 by network. Addresses share a fixed number of quotas, which bounds the memory.
type attempts struct {
	seed  maphash.Seed
	wrong [1024]quota
}

// allow reports whether a request may learn if its password is right. A spent quota refuses the right one too, or guessing would go on.
func (a *attempts) allow(r *http.Request, wrong bool) bool {
	if _, _, given := r.BasicAuth(); !given {
		return true
	}
	from, _ := netip.ParseAddrPort(r.RemoteAddr) // net/http wrote it
	addr := from.Addr().Unmap()
	network, _ := addr.Prefix(min(addr.BitLen(), 64)) // the length fits
	return a.wrong[maphash.Comparable(a.seed, network)%uint64(len(a.wrong))].hasRoom(wrongPerSecond, time.Second, wrong)
}

// access is the status that a request deserves under the present settings.
func (s *Server) access(r *http.Request) int {
	f, c := &s.ops.Config().Fencepost, connOf(r)
	if !f.AdminHTTPCert && !f.AdminHTTPPassword.IsSet() {
		return http.StatusOK
	}
	secure := c != nil && c.secure != nil
	if r.Method == http.MethodPost && strings.HasPrefix(r.URL.Path, "/sources/") && (secure || !tlsconf.Mode(f.ClientTLSMode).Requires()) {
		return http.StatusOK // the webhook has a secret of its own in the same header
	}
	if secure && f.AdminHTTPCert {
		if c.config != s.TLS.Config() { // its certificate may be revoked by now: the client has to shake hands again
			c.Close()
			return http.StatusForbidden
		}
		for _, chain := range c.secure.ConnectionState().VerifiedChains {
			if name := tlsconf.CommonName(chain[0]); slices.Contains(f.AdminUsers, name) || slices.Contains(f.StatsUsers, name) {
				return http.StatusOK
			}
		}
	}
	if !f.AdminHTTPPassword.IsSet() || !secure && tlsconf.Mode(f.ClientTLSMode).Requires() { // no browser is to ask for a password then
		return http.StatusForbidden
	}
	_, password, _ := r.BasicAuth()
	given := sha256.Sum256([]byte(password))
	for _, valid := range []string{f.AdminHTTPPassword.Reveal(), f.AdminHTTPPassword.Old()} {
		if sum := sha256.Sum256([]byte(valid)); valid != "" && subtle.ConstantTimeCompare(sum[:], given[:]) == 1 {
			return http.StatusOK
		}
	}
	return http.StatusUnauthorized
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
