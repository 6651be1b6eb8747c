package cancelkey

import (
	"crypto/subtle"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/actors/backend/reportedpid"
	"fencepost/cluster"
	"fencepost/internal/wire"
)

// KeyTable holds the keys of a Registry. It outlives a failure of the actor.
type KeyTable struct {
	// ProcessIDs counts the process IDs of the keys. It may be nil.
	ProcessIDs *ProcessIDSet

	Sessions    map[ShortKey]*actor.PID
	secretTails map[ShortKey][]byte // the bytes of a long secret that its ShortKey lacks
	// pendingDone has the Done functions of the latest cancels that were sent to each session. Unregister calls them, because a session
	// that ends may never read those messages.
	pendingDone map[ShortKey][]func()
}

// maxPendingDone is how many Done functions of the latest cancels are kept for one key, to be called when its session ends
// (KeyTable.pendingDone).
const maxPendingDone = 16

// NewRegistryState returns a state without keys.
func NewRegistryState() *KeyTable {
	return &KeyTable{Sessions: map[ShortKey]*actor.PID{}, secretTails: map[ShortKey][]byte{}, pendingDone: map[ShortKey][]func(){}}
}

// Registry is the actor that routes cancel requests and signals to the session that has their key or process ID.
type Registry struct {
	Log   zerolog.Logger
	State *KeyTable
	// ReportedPIDs are the server processes whose ID a client has asked for.
	ReportedPIDs *reportedpid.Registry
	// PeerID is the peer_id with which this process started, or 0 if it has none.
	PeerID uint16
	// ForwardToPeer forwards a cancel request to the process that issued its key, and calls done once when that has finished or failed. It
	// does not block. It may be nil.
	ForwardToPeer func(peer uint16, key wire.CancelKey, done func())
	// ForwardToPredecessor is like ForwardToPeer, for an unknown key that the process before a restart may have issued. If there is no such
	// process, it returns false and does not call done. It may be nil.
	ForwardToPredecessor func(key wire.CancelKey, done func()) bool
	// SignalFleet and SignalPredecessor forward a Signal to the other processes that may have issued its process ID. Either may be nil.
	SignalFleet, SignalPredecessor SignalForwarder
}

// Receive implements actor.Actor.
func (t *Registry) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *Register:
		// If two sessions get the same key by chance, the first session keeps it.
		if k := t.normalizeKey(ShortKeyOf(m.Key)); t.State.Sessions[k] == nil {
			t.State.Sessions[k] = m.PID
			t.State.ProcessIDs.add(k.Pid, 1)
			if len(m.Key.Secret) > shortSecretSize {
				t.State.secretTails[k] = m.Key.Secret[shortSecretSize:]
			}
		}
	case *Unregister:
		k := t.normalizeKey(m.Key)
		if t.State.Sessions[k] != m.Pid {
			return
		}
		delete(t.State.Sessions, k)
		t.State.ProcessIDs.add(k.Pid, -1)
		delete(t.State.secretTails, k)
		for _, done := range t.State.pendingDone[k] {
			done() // a second call does no harm
		}
		delete(t.State.pendingDone, k)
	case *cluster.CancelFor: // from another member
		if key, ok := decodeKey(m.Key); ok {
			ctx.Send(ctx.Self(), &CancelRequest{Key: key, Done: m.Done, Forwarded: true})
		} else {
			t.onRemoteSignal(ctx, m)
		}
	case *SignalRequest:
		t.dispatchSignal(ctx, m, t.SignalPredecessor, t.SignalFleet)
	case *CancelRequest:
		t.cancel(ctx, m)
	case *actor.Started, *actor.Stopping, *actor.Stopped, *actor.Restarting:
	default:
		t.Log.Error().Type("message_type", m).Msg("cancel: unhandled message")
	}
}

// normalizeKey resets the hop count of a key, so that a forwarded key equals the key that was issued.
func (t *Registry) normalizeKey(k ShortKey) ShortKey {
	if t.PeerID != 0 {
		k.secret[hopsOffset] |= maxHops
	}
	return k
}

func (t *Registry) cancel(ctx actor.Context, m *CancelRequest) {
	k := t.normalizeKey(ShortKeyOf(m.Key))
	pid := t.State.Sessions[k]
	if pid == nil || subtle.ConstantTimeCompare(t.State.secretTails[k], m.Key.Secret[shortSecretSize:]) == 0 {
		t.forwardUnknownKey(m)
		return
	}
	w := append(t.State.pendingDone[k], m.Done)
	t.State.pendingDone[k] = w[max(0, len(w)-maxPendingDone):]
	ctx.Send(pid, &CancelQuery{Done: m.Done})
}

// forwardUnknownKey forwards a cancel request whose key is not registered here, if that is allowed. The hop count ends forwarding loops.
// These arise if processes take each other for the issuer of the key, or if a load balancer stands in front of several processes.
func (t *Registry) forwardUnknownKey(m *CancelRequest) {
	peer := PeerIDOf(m.Key)
	mayForward := t.PeerID != 0 && peer != 0 && t.ForwardToPeer != nil && !m.Forwarded
	mayBeOfPredecessor := !mayForward || peer == t.PeerID
	if mayBeOfPredecessor && t.ForwardToPredecessor != nil && t.ForwardToPredecessor(m.Key, m.Done) {
		return
	}
	switch left := hopsLeft(m.Key); {
	case !mayForward:
		t.Log.Debug().Msg("cancel request with an unknown key")
	case left == 0:
		t.Log.Debug().Uint16("peer_id", peer).Msg("cancel request was passed on too often")
	default: // This includes keys with our own peer_id, which another member of a fleet may have chosen too.
		t.ForwardToPeer(peer, withHops(m.Key, left-1), m.Done)
		return
	}
	m.Done()
}
