package supervisor

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"syscall"

	"github.com/rs/zerolog"

	"fencepost/internal/config"
)

// ListenAddresses returns the entries of listen_addr that the process listens on, as host:port.
func (s *Fencepost) ListenAddresses() []string { return slices.Clone(s.sockets.named) }

// listenTCP opens a socket for each address that listen_addr stands for. Like PgBouncer, it fails only if it can open none: a list often
// has a virtual IP that another machine holds, or an IPv6 address on a machine without IPv6.
func (b *sockets) listenTCP(f *config.Fencepost, from *Inherited, log zerolog.Logger) error {
	var failures []error
	tried := map[string]bool{}
	for _, entry := range f.ListenAddresses() {
		addrs, err := resolveListenAddress(entry, f.ListenPort)
		if err != nil {
			failures = append(failures, fmt.Errorf("listen_addr %s: %w", entry, err))
		}
		before := len(b.tcp)
		for _, addr := range addrs {
			if tried[addr.String()] {
				continue
			}
			tried[addr.String()] = true
			ln, err := openTCP(addr, f, from)
			if err != nil {
				failures = append(failures, fmt.Errorf("listen_addr %s: %w", entry, err))
				continue
			}
			b.tcp = append(b.tcp, ln)
			b.addrs = append(b.addrs, addr)
		}
		if len(b.tcp) > before {
			b.named = append(b.named, entry)
		}
	}
	if len(b.tcp) == 0 {
		return errors.Join(failures...)
	}
	for _, err := range failures {
		log.Warn().Err(err).Msg("cannot listen on an address")
	}
	return nil
}

// resolveListenAddress returns every address of the host in an entry of listen_addr. An empty host means all addresses of both IP families,
// and gives a single address without an IP.
func resolveListenAddress(entry string, port int) ([]*net.TCPAddr, error) {
	host, _, _ := net.SplitHostPort(entry) // ListenAddresses has built the entry, so it is valid.
	if host == "" {
		return []*net.TCPAddr{{Port: port}}, nil
	}
	ips, err := net.DefaultResolver.LookupIPAddr(context.Background(), host)
	var addrs []*net.TCPAddr
	for _, ip := range ips {
		addrs = append(addrs, &net.TCPAddr{IP: ip.IP, Zone: ip.Zone, Port: port})
	}
	return addrs, err
}

// openTCP returns the listener inherited from a predecessor for addr, or else opens a new listener.
func openTCP(addr *net.TCPAddr, f *config.Fencepost, from *Inherited) (net.Listener, error) {
	if ln, ok := from.take("tcp", addr.String()).(*net.TCPListener); ok {
		_ = setInheritedSocketOptions(ln, f) // An inherited socket may refuse an option. The process must listen on it anyway.
		return ln, nil
	}
	// With the network "tcp", package net would open both families for 0.0.0.0 and for ::.
	network := "tcp6"
	switch {
	case addr.IP == nil:
		network = "tcp"
	case addr.IP.To4() != nil:
		network = "tcp4"
	}
	lc := net.ListenConfig{KeepAlive: -1, Control: func(_, _ string, c syscall.RawConn) error { return control(c, f) }}
	lc.SetMultipathTCP(false) // Go's default kind of listener refuses socket filters.
	return lc.Listen(context.Background(), network, addr.String())
}

// setInheritedSocketOptions sets the options of a listening socket that another process has opened.
func setInheritedSocketOptions(ln *net.TCPListener, f *config.Fencepost) error {
	raw, err := ln.SyscallConn()
	if err != nil {
		return err
	}
	return control(raw, f)
}
