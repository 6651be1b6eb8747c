package supervisor

import (
	"crypto/rand"
	"net"
	"strings"
	"testing"

	"fencepost/internal/config"
	"fencepost/soak/rig/try"
)

// A process of a version without a socket for the others stays known when those that took over from it have ended.
func TestLingererIsHandedOn(t *testing.T) {
	t.Parallel()
	addr := &net.UnixAddr{Name: "@" + rand.Text()}
	lingerer := try.Get(net.ListenUnix(passBackNetwork, addr))
	defer lingerer.Close()
	cfg := new(config.Config)
	cfg.Fencepost.UnixSocketDir = "@" + rand.Text()
	start := func() *Fencepost {
		s := new(Fencepost)
		s.config.Store(cfg)
		discoverPeerProcesses(s, cfg)
		go servePeerProcesses(s)
		t.Cleanup(s.peerProcesses.closeListeners)
		return s
	}
	s, p := start(), &predecessor{pid: 1}
	p.socket.Store(addr)
	s.peerProcesses.predecessor.Store(p)
	for range 2 {
		next := start()
		s.peerProcesses.closeListeners()
		if s = next; len(s.ContactPeerProcesses(t.Context(), "", nil)) != 1 {
			t.Fatalf("others: %v", s.ContactPeerProcesses(t.Context(), "", nil))
		}
	}
	lingerer.Close()
	if all := s.ContactPeerProcesses(t.Context(), "", nil); len(all) != 0 {
		t.Errorf("after its end: %v", all)
	}
}

// A predecessor that is exiting must not pass for one that takes no orders, because that aborts a switchover.
func TestExitingPredecessorIsNoLingerer(t *testing.T) {
	t.Parallel()
	old := &Fencepost{stopped: make(chan struct{})}
	defer close(old.stopped)
	old.config.Store(new(config.Config))
	var socket strings.Builder
	takeCancelsBack(old, &socket)
	successor := &peerProcesses{earlierPredecessors: []lingeringProcess{{PID: 1, Socket: socket.String()}}}
	if all := successor.ContactPeerProcesses(t.Context(), "", nil); len(all) != 1 {
		t.Fatalf("while it has clients: %v", all)
	}
	old.peerProcesses.closeListeners()
	if all := successor.ContactPeerProcesses(t.Context(), "", nil); len(all) != 0 {
		t.Errorf("after its last client: %v", all)
	}
}
