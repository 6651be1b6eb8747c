package supervisor

import (
	"errors"
	"math"
	"net"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"fencepost/internal/config"
	"fencepost/internal/eventloop"
)

// socketOption is a call of setsockopt that the settings may ask for.
type socketOption struct {
	isWanted           bool
	level, name, value int
}

// bufferOptions must be set before the handshake, so a client's socket inherits them from the listener.
func bufferOptions(f *config.Fencepost) []socketOption {
	return []socketOption{
		{f.TCPSocketBuffer > 0, unix.SOL_SOCKET, unix.SO_SNDBUF, f.TCPSocketBuffer},
		{f.TCPSocketBuffer > 0, unix.SOL_SOCKET, unix.SO_RCVBUF, f.TCPSocketBuffer},
	}
}

// livenessOptions can change at a reload. An array costs a login no allocation.
func livenessOptions(f *config.Fencepost) [5]socketOption {
	return [...]socketOption{
		{f.TCPKeepalive, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1},
		{f.TCPKeepalive && f.TCPKeepIdle > 0, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, int(f.TCPKeepIdle / time.Second)},
		{f.TCPKeepalive && f.TCPKeepIntvl > 0, unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, int(f.TCPKeepIntvl / time.Second)},
		{f.TCPKeepalive && f.TCPKeepCnt > 0, unix.IPPROTO_TCP, unix.TCP_KEEPCNT, f.TCPKeepCnt},
		{f.TCPUserTimeout > 0, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(f.TCPUserTimeout / time.Millisecond)},
	}
}

// control sets the options of a listening socket.
func control(c syscall.RawConn, f *config.Fencepost) error {
	const deferSeconds = 45
	defersAccept := f.TCPDeferAccept && !f.SoReuseport // stopAccepting cannot see a deferred connection.
	return setOptions(c, append(bufferOptions(f),
		socketOption{f.SoReuseport, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1},
		socketOption{defersAccept, unix.IPPROTO_TCP, unix.TCP_DEFER_ACCEPT, deferSeconds},
	))
}

func setOptions(c syscall.RawConn, options []socketOption) (err error) {
	closed := c.Control(func(fd uintptr) {
		for _, o := range options {
			if o.isWanted && err == nil {
				err = unix.SetsockoptInt(int(fd), o.level, o.name, o.value)
			}
		}
	})
	return errors.Join(closed, err)
}

// tune sets the options of a connection to a server.
func tune(f *config.Fencepost) func(syscall.RawConn) {
	return func(c syscall.RawConn) {
		liveness := livenessOptions(f)
		options := append(bufferOptions(f), liveness[:]...)
		// Package net turns keepalives on when it connects.
		options = append(options, socketOption{!f.TCPKeepalive, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 0})
		_ = setOptions(c, options) // Without its options the connection serves all the same.
	}
}

// tuneClient sets the options of a client's connection, which may have arrived before the listener had them.
func tuneClient(s eventloop.Socket, f *config.Fencepost) {
	for _, o := range livenessOptions(f) {
		if o.isWanted && !s.IsUnix() {
			_ = s.SetOption(o.level, o.name, o.value) // Without its options the connection serves all the same.
		}
	}
}

// tuneListeners brings the livenessOptions of the listeners up to date. Clients would inherit outdated ones. Like tuneClient,
// it goes on after an error.
func (b *sockets) tuneListeners(f *config.Fencepost) {
	untouched, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return
	}
	defer func() { _ = unix.Close(untouched) }()
	b.copies.use(func(fds []int) {
		for _, o := range livenessOptions(f) {
			if !o.isWanted { // Linux has no value that means the system's default.
				o.value, _ = unix.GetsockoptInt(untouched, o.level, o.name)
			}
			for _, fd := range fds[:min(len(b.tcp), len(fds))] {
				o.setIfDifferent(fd)
			}
		}
	})
}

// setIfDifferent leaves a matching option alone, because a socket follows later changes of the system's default only until it is set.
func (o socketOption) setIfDifferent(fd int) {
	if present, _ := unix.GetsockoptInt(fd, o.level, o.name); present != o.value {
		_ = unix.SetsockoptInt(fd, o.level, o.name, o.value)
	}
}

// setBacklog repeats listen with the configured backlog: package net always asks for the system's.
func setBacklog(ln net.Listener, backlog int) error {
	sc, ok := ln.(syscall.Conn)
	if !ok {
		return nil
	}
	rc, err := sc.SyscallConn()
	if err != nil {
		return err
	}
	if cerr := rc.Control(func(fd uintptr) { err = unix.Listen(int(fd), backlog) }); cerr != nil {
		return cerr
	}
	return err
}

// ignoreConnects makes listening sockets drop SYN packets. A client repeats its SYN after a second, and reaches another process then.
func ignoreConnects(fds []int) (err error) {
	const flagsAt, syn = 13, 2 // in the TCP header
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: flagsAt},
		{Code: unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K, K: syn, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K},
		{Code: unix.BPF_RET | unix.BPF_K, K: math.MaxUint32},
	}
	for _, fd := range fds {
		err = errors.Join(err, unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}))
	}
	return err
}

// sameUser reports whether the process at the other end runs as our user.
func sameUser(c *net.UnixConn) (same bool) {
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			peer, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
			same = err == nil && int(peer.Uid) == os.Geteuid()
		})
	}
	return same
}

// knowsPeers: sameUser can tell.
const knowsPeers = true
