package supervisor

import (
	"errors"
	"time"

	"fencepost/internal/eventloop"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// This file has a greeter's handling of the PROXY header that a load balancer sends. Decision 0056.

// proxyHeaderState says whether a connection's PROXY header is expected, and what has arrived.
type proxyHeaderState uint8

const (
	headerNotExpected   proxyHeaderState = iota // the client's address is known: it connected directly, or a header gave it
	headerAwaited                               // the connection is from proxy_protocol_networks, and its header is incomplete
	headerMissing                               // it is from there, but has no header: a peer's cancel is allowed, a login is not
	headerWithoutClient                         // the balancer's own connection, such as a health check
)

// proxyHeaderTimeout is how long a PROXY header may take to arrive. A balancer sends it at once, but the protocol asks for at least three
// seconds, to allow for a retransmission.
const proxyHeaderTimeout = 5 * time.Second

// proxyHeaderFault is a reason to refuse a connection because of its PROXY header. Each reason has its own rate limit in the log, so that a
// scanner does not hide a misconfigured balancer.
type proxyHeaderFault uint8

const (
	faultHeaderMissing proxyHeaderFault = iota
	faultHeaderUnexpected
	faultHeaderInvalid
	numHeaderFaults
)

// enterLobbyAndSetTimer puts the connection in a lobby, a bounded set of connections that have not logged in, and sets its timeout.
// Connections that still await their PROXY header have a separate lobby. They all have the balancer's address, so they would be the first
// to be evicted from a full common lobby.
func (g *greeter) enterLobbyAndSetTimer() {
	l := g.l
	lobby, left := &l.silent, g.limit-l.loop.Now().Sub(g.since)
	if g.header == headerAwaited {
		lobby = &l.unnamed
		if g.limit == 0 || left > proxyHeaderTimeout {
			left = proxyHeaderTimeout
		}
	}
	g.guest.Leave()
	lobby.Enter(&g.guest, g.conn.RemoteAddr().Addr(), maxSilent+l.s.config.Load().Fencepost.MaxClientConn, g.turnOut)
	if g.limit > 0 || g.header == headerAwaited {
		l.loop.SetTimer(&g.timer, left)
	} else {
		l.loop.StopTimer(&g.timer)
	}
}

// readProxyHeader consumes the PROXY header at the start of b, if there is one, and returns the remaining bytes, which belong to
// PostgreSQL's protocol. It returns nil if the header is incomplete, or if it is invalid and the connection was refused.
func (g *greeter) readProxyHeader(b []byte) (rest []byte) {
	client, n, err := wire.ParseProxyHeader(b)
	switch {
	case errors.Is(err, wire.ErrNoProxyHeader):
		g.header = headerMissing // The refusal waits for the startup packet, because drivers do not show an error that answers their request for TLS.
	case err != nil:
		g.refuse(g.logRefusedProxyHeader(faultHeaderInvalid, pgerr.ProxyHeaderInvalid(err.Error())))
		return nil
	case n == 0:
		g.conn.Stash(b)
		return nil
	case client.IsValid():
		g.header = headerNotExpected
		eventloop.SetRemoteAddr(g.conn, client)
	default:
		g.header = headerWithoutClient
	}
	g.enterLobbyAndSetTimer()
	return b[n:]
}

// badStartupError returns the error for a client whose bytes b are not a startup packet. err is the parser's error, which is used unless an
// unexpected or a missing PROXY header explains the bytes.
func (g *greeter) badStartupError(b []byte, err error) *pgerr.Error {
	switch {
	case wire.MayBeProxyHeader(b):
		return g.logRefusedProxyHeader(faultHeaderUnexpected, pgerr.ProxyHeaderUnexpected())
	case g.header == headerMissing:
		return g.logRefusedProxyHeader(faultHeaderMissing, pgerr.ProxyHeaderMissing())
	}
	return pgerr.As(err)
}

// logRefusedProxyHeader logs e at most once a minute for each fault, if log_pooler_errors is on. It returns e.
func (g *greeter) logRefusedProxyHeader(fault proxyHeaderFault, e *pgerr.Error) *pgerr.Error {
	l := g.l
	if count, due := l.headerLines[fault].ShouldLog(l.loop.Now()); due && l.s.config.Load().Fencepost.LogPoolerErrors {
		from := "unix"
		if !g.conn.IsUnix() {
			from = g.conn.RemoteAddr().String()
		}
		l.s.log.Warn().Str("addr", from).Str("reason", e.Message).Str("hint", e.Hint).Int("count", count).Msg("PROXY protocol: connection refused")
	}
	return e
}
