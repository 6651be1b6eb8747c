package supervisor

import (
	"errors"
	"time"

	"fencepost/internal/eventloop"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// What a greeter does about the PROXY header of a load balancer. Decision 0056.

// proxyHeader is where a connection stands with its header.
type proxyHeader uint8

const (
	headerNotDue   proxyHeader = iota // the address is the client's: it came directly, or a header has named it
	headerAwaited                     // from proxy_protocol_networks, and not complete
	headerMissing                     // from there, and it began with something else: good for a peer's cancel, and never for a login
	headerNoClient                    // the balancer's own connection, such as a health check
)

// headerLimit is how long a header may take. A balancer sends it at once; the protocol asks for three seconds, for a retransmission.
const headerLimit = 5 * time.Second

// headerFault is a reason for a refusal. Each has its own line in the log, so that a scanner does not hide a balancer that is set up wrongly.
type headerFault uint8

const (
	faultMissing headerFault = iota
	faultUnexpected
	faultInvalid
	headerFaults
)

// wait gives a connection its place and its time limit. Before its header it has the address that all of the balancer's clients share, and
// would be the first to go from a full lobby: those wait in another one.
func (g *greeter) wait() {
	l := g.l
	lobby, left := &l.silent, g.limit-l.loop.Now().Sub(g.since)
	if g.header == headerAwaited {
		if lobby = &l.unnamed; g.limit == 0 || left > headerLimit {
			left = headerLimit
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

// readHeader takes the header from b and returns what is left to read as PostgreSQL's protocol.
func (g *greeter) readHeader(b []byte) (rest []byte) {
	client, n, err := wire.ParseProxyHeader(b)
	switch {
	case errors.Is(err, wire.ErrNoProxyHeader):
		g.header = headerMissing // refused at its startup packet: drivers do not show an error that answers their request for TLS
	case err != nil:
		g.refuse(g.headerRefused(faultInvalid, pgerr.ProxyHeaderInvalid(err.Error())))
		return nil
	case n == 0:
		g.conn.Stash(b)
		return nil
	case client.IsValid():
		g.header = headerNotDue
		eventloop.SetRemoteAddr(g.conn, client)
	default:
		g.header = headerNoClient
	}
	g.wait()
	return b[n:]
}

// notStartup is the error for bytes that are no startup packet, as err says.
func (g *greeter) notStartup(b []byte, err error) *pgerr.Error {
	switch {
	case wire.LikeProxyHeader(b):
		return g.headerRefused(faultUnexpected, pgerr.ProxyHeaderUnexpected())
	case g.header == headerMissing:
		return g.headerRefused(faultMissing, pgerr.ProxyHeaderMissing())
	}
	return pgerr.As(err)
}

// headerRefused logs e, once a minute for each fault, and returns it.
func (g *greeter) headerRefused(fault headerFault, e *pgerr.Error) *pgerr.Error {
	l := g.l
	if count, due := l.headerLines[fault].Due(l.loop.Now()); due && l.s.config.Load().Fencepost.LogPoolerErrors {
		from := "unix"
		if !g.conn.IsUnix() {
			from = g.conn.RemoteAddr().String()
		}
		l.s.log.Warn().Str("addr", from).Str("reason", e.Message).Str("hint", e.Hint).Int("count", count).Msg("PROXY protocol: connection refused")
	}
	return e
}
