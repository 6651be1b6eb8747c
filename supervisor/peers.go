package supervisor

import (
	"cmp"
	"net"
	"sync/atomic"
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/cancelkey"
	"fencepost/cluster"
	"fencepost/internal/config"
	"fencepost/internal/guard"
	"fencepost/internal/loglimit"
	"fencepost/internal/tlsconf"
	"fencepost/internal/wire"
)

// firstPeerID is the number in the first cancel keys of this process. It is 0 if there is neither a fleet nor a peer_id.
func (s *Fencepost) firstPeerID() uint16 {
	return cmp.Or(uint16(s.sockets.fleet.PeerID), uint16(s.Config().Fencepost.PeerID))
}

// forwardCancel passes a cancel on to the process that issued its key: to a [peers] section's, as PgBouncer does, else over
// the fleet. A request for an unknown number is dropped silently, as one with an unknown key is.
func (s *Fencepost) forwardCancel(peer uint16, key wire.CancelKey, done func()) {
	cfg := s.config.Load()
	p := cfg.Peers[int(peer)]
	if p == nil && s.inFleet(&cluster.CancelFor{PeerID: uint32(peer), Key: cancelkey.Encode(key), Done: done}) {
		return
	}
	secured := s.serverTLS.ofPeers()[int(peer)] // nil for a moment during the reload that adds the peer
	if p == nil || secured == nil {
		s.log.Debug().Uint16("peer_id", peer).Msg("cancel request for an unknown peer")
		done()
		return
	}
	s.cancels.Add(1)
	stored, _ := s.toPeers.LoadOrStore(peer, &toPeer{})
	to, share := stored.(*toPeer), max(minPeerShare, maxCancelling/len(cfg.Peers))
	started := to.start(share, func() { done(); s.cancels.Add(-1) }, func() {
		name, _, _ := net.SplitHostPort(p.Addr)
		if err := secured.Login(func(mode tlsconf.Mode) error {
			return backend.SendCancel(backend.CancelTarget{Addr: peerAddr(p.Addr), TLS: secured, Mode: mode, Name: name}, key, cfg.Fencepost.CancelAckTimeout).Err
		}); err != nil {
			s.log.Warn().Err(err).Int("peer_id", p.ID).Str("addr", p.Addr).Msg("cancel request could not be passed on")
		}
	})
	if started {
		return
	}
	if _, due := to.drops.ShouldLog(time.Now()); due {
		s.log.Warn().Int("peer_id", p.ID).Str("addr", p.Addr).Int("limit", share).Msg("cancel requests are dropped: too many wait for this peer")
	}
}

// minPeerShare is how many cancel requests may wait for one peer, however many peers divide maxCancelling.
const minPeerShare = 16

// toPeer counts the cancel requests for one peer.
type toPeer struct {
	passing
	drops loglimit.SyncLimiter
}

// passing bounds the cancel requests on their way to other processes. They need no valid key, and the listener's budget does not
// bound them: a canceller that hangs up returns its share at once.
type passing struct{ running atomic.Int32 }

// start runs pass on a goroutine, or drops it beyond limit and returns false. It calls done at the end of either.
func (p *passing) start(limit int, done, pass func()) bool {
	end := func() { p.running.Add(-1); done() }
	if int(p.running.Add(1)) > limit {
		end()
		return false
	}
	guard.Go(guard.LogOnly, func() {
		defer end()
		pass()
	})
	return true
}

// peerAddr is a peer's address as the settings have it, which may be a name.
type peerAddr string

func (a peerAddr) Network() string {
	network, _ := config.Host{Addr: string(a)}.DialAddress()
	return network
}

func (a peerAddr) String() string {
	_, addr := config.Host{Addr: string(a)}.DialAddress()
	return addr
}
