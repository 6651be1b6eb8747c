package supervisor

import (
	"crypto/rand"
	"net"
	"strings"
	"testing"

	"fencepost/internal/config"
	"fencepost/soak/rig/try"
)

// A predecessor without a usable socket for requests would go on writing during a switchover.
func TestTakeOverNeedsASocketForRequests(t *testing.T) {
	t.Parallel()
	f := &config.Fencepost{UnixSocketDir: "@" + rand.Text()}
	listen := func(suffix string) {
		ln := try.Get(net.ListenUnix("unix", &net.UnixAddr{Name: offerPath(f) + suffix}))
		t.Cleanup(func() { ln.Close() })
	}
	for _, suffix := range []string{"", ".1-abcd"} {
		listen(suffix)
		if _, err := TakeOver(f); err == nil || !strings.Contains(err.Error(), "too old") {
			t.Errorf("with the socket %q: %v", suffix, err)
		}
	}
	others := &peerProcesses{socketPrefix: offerPath(f) + "."}
	if all := others.ContactPeerProcesses(t.Context(), "", nil); len(all) != 1 || all[0].RefusalReason == "" {
		t.Errorf("a process that takes no orders: %v", all)
	}
	listen(".2-abcd" + takesOrdersSocketSuffix)
	if err := checkPredecessorTakesRequests(f); err != nil {
		t.Error(err)
	}
}

// Version 0.7 aborts a switchover if it finds a predecessor's socket for cancel requests, but none for other requests.
func TestExitingPredecessorClosesItsSocketForCancels(t *testing.T) {
	t.Parallel()
	old := &Fencepost{stopped: make(chan struct{})}
	defer close(old.stopped)
	old.config.Store(new(config.Config))
	var socket strings.Builder
	takeCancelsBack(old, &socket)
	try.Get(net.Dial(passBackNetwork, socket.String())).Close()
	old.peerProcesses.closeListeners()
	if c, err := net.Dial(passBackNetwork, socket.String()); err == nil {
		c.Close()
		t.Error("the socket is open after its last client")
	}
}
