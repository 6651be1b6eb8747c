//go:build !linux

package supervisor

import (
	"errors"
	"net"
	"syscall"

	"fencepost/internal/config"
	"fencepost/internal/eventloop"
)

func control(syscall.RawConn, *config.Fencepost) error { return nil }

func tune(*config.Fencepost) func(syscall.RawConn) { return nil }

func tuneClient(eventloop.Socket, *config.Fencepost) {}

func (*sockets) tuneListeners(*config.Fencepost) {}

func setBacklog(net.Listener, int) error { return nil }

func ignoreConnects([]int) error { return errors.ErrUnsupported }

// sameUser cannot tell here, so no sockets are handed over.
func sameUser(*net.UnixConn) bool { return false }

const knowsPeers = false
