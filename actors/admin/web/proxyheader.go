package web

import (
	"bufio"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"time"

	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// Some load balancers send a PROXY header on their health checks, so this port accepts one from proxy_protocol_networks (decision 0056).
//
// The header is optional here. A client behind a balancer that sends none could therefore write its own, so the address in it is
// never used: a request keeps the address of its TCP peer.

// skipProxyHeader removes the PROXY header from the start of a connection, and reports whether there was one. It blocks until the header is
// complete, the bytes turn out to be something else, or the connection's read deadline passes. It fails for a broken header, and for one
// from an address outside proxy_protocol_networks. The reader's buffer must hold wire.MaxProxyHeader bytes.
func (s *Server) skipProxyHeader(reader *bufio.Reader, peer net.Addr) (found bool, err error) {
	for wanted := 1; ; wanted = reader.Buffered() + 1 {
		if _, err := reader.Peek(wanted); err != nil {
			return false, err
		}
		received, _ := reader.Peek(reader.Buffered()) // Buffered bytes can always be peeked at.
		_, length, err := wire.ParseProxyHeader(received)
		switch {
		case errors.Is(err, wire.ErrNoProxyHeader):
			return false, nil
		case err == nil && length == 0:
			continue
		case !s.isTrustedProxy(peer):
			return false, s.logRefusedProxyHeader(peer, pgerr.ProxyHeaderUnexpected())
		case err != nil:
			return false, s.logRefusedProxyHeader(peer, pgerr.ProxyHeaderInvalid(err.Error()))
		}
		_, err = reader.Discard(length)
		return true, err
	}
}

// isTrustedProxy reports whether peer is in proxy_protocol_networks. It reads the current settings, so that a RELOAD applies to the next
// connection.
func (s *Server) isTrustedProxy(peer net.Addr) bool {
	from, _ := netip.ParseAddrPort(peer.String()) // The zero address is in no network.
	return s.ops.Config().ExpectsProxyHeaderFrom(from.Addr())
}

// logRefusedProxyHeader logs why a PROXY header was refused, and returns the reason. It logs at most once a minute, and only with
// log_pooler_errors. The log line is needed because a load balancer shows only that its health check has failed.
func (s *Server) logRefusedProxyHeader(peer net.Addr, reason *pgerr.Error) error {
	count, due := s.refusedHeaders.ShouldLog(time.Now())
	if due && s.ops.Config().Fencepost.LogPoolerErrors {
		s.log.Warn().Stringer("addr", peer).Str("listener", "admin_http").Str("reason", reason.Message).Str("hint", reason.Hint).
			Int("count", count).Msg("PROXY protocol: connection refused")
	}
	return reason
}

// hasProxyHeader reports whether a request's connection began with a PROXY header. If so, the request's sender may be anywhere, even if
// admin_http is a loopback address.
func hasProxyHeader(r *http.Request) bool {
	c := connOf(r)
	return c != nil && c.relayed
}
