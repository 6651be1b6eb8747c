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

// skipProxyHeader removes the PROXY header from the start of a connection, and reports whether there was one. It blocks until the
// header is complete, the bytes turn out to be something else, or the connection's read deadline passes. It fails for a broken
// header, and for one from an address that is not listed. The reader's buffer must hold wire.MaxProxyHeader bytes.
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
		case !s.isBalancer(peer):
			return false, s.refuseHeader(peer, pgerr.ProxyHeaderUnexpected())
		case err != nil:
			return false, s.refuseHeader(peer, pgerr.ProxyHeaderInvalid(err.Error()))
		}
		_, err = reader.Discard(length)
		return true, err
	}
}

// isBalancer reads the present settings, so that a RELOAD applies to the next connection.
func (s *Server) isBalancer(peer net.Addr) bool {
	from, _ := netip.ParseAddrPort(peer.String()) // The zero address is in no network.
	return s.ops.Config().SendsProxyHeader(from.Addr())
}

// refuseHeader returns the reason and logs it, once a minute at most. A balancer shows only that its check has failed.
func (s *Server) refuseHeader(peer net.Addr, reason *pgerr.Error) error {
	count, due := s.refusedHeaders.Due(time.Now())
	if due && s.ops.Config().Fencepost.LogPoolerErrors {
		s.log.Warn().Stringer("addr", peer).Str("listener", "admin_http").Str("reason", reason.Message).Str("hint", reason.Hint).
			Int("count", count).Msg("PROXY protocol: connection refused")
	}
	return reason
}

// relayed reports whether a request's connection began with a PROXY header. Its sender may be anywhere, even if admin_http is a
// loopback address.
func relayed(r *http.Request) bool {
	c := connOf(r)
	return c != nil && c.relayed
}

// unlessRelayed hides a route from requests that a load balancer has relayed.
func unlessRelayed(route http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if relayed(r) {
			http.NotFound(w, r)
			return
		}
		route(w, r)
	}
}
