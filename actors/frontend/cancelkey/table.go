package cancelkey

import (
	"crypto/subtle"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/cluster"
	"fencepost/internal/wire"
)

// Keys is what a Table knows; it outlives a failure of the actor.
type Keys struct {
	// IDs counts the process IDs of the keys. It may be nil.
	IDs *IDs

	Pids    map[Head]*actor.PID
	tails   map[Head][]byte   // the rest of long secrets
	waiting map[Head][]func() // Done of the last cancels passed on: a session that ends may not read them any more
}

// maxWaiting bounds Keys.waiting for one key.
const maxWaiting = 16

// NewKeys makes an empty set.
func NewKeys() *Keys {
	return &Keys{Pids: map[Head]*actor.PID{}, tails: map[Head][]byte{}, waiting: map[Head][]func(){}}
}

// Table is the cancel actor: it knows which frontend has which key.
type Table struct {
	Log  zerolog.Logger
	Keys *Keys
	// PeerID is the number with which this process started; 0: it has none.
	PeerID uint16
	// Forward passes a request on to the process that issued its key, and calls done once when that is over or cannot be
	// done. It does not block. nil: there is nobody else.
	Forward func(peer uint16, key wire.CancelKey, done func())
	// PassBack is Forward for an unknown key, which the process before a restart may have issued. If there is no such process, it
	// returns false and does not call done. It may be nil.
	PassBack func(key wire.CancelKey, done func()) bool
	// ToFleet and ToPredecessor pass a Signal on to the other processes that may have issued its ID. Either may be nil.
	ToFleet, ToPredecessor Courier
}

// Receive implements actor.Actor.
func (t *Table) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *Bind:
		if k := t.find(HeadOf(m.Key)); t.Keys.Pids[k] == nil { // else chance has drawn it twice, and it stays the first session's
			t.Keys.Pids[k] = m.PID
			t.Keys.IDs.add(k.Pid, 1)
			if len(m.Key.Secret) > shortSecret {
				t.Keys.tails[k] = m.Key.Secret[shortSecret:]
			}
		}
	case *Unbind:
		k := t.find(m.Head)
		if t.Keys.Pids[k] != m.Pid {
			return
		}
		delete(t.Keys.Pids, k)
		t.Keys.IDs.add(k.Pid, -1)
		delete(t.Keys.tails, k)
		for _, done := range t.Keys.waiting[k] {
			done() // a second call does no harm
		}
		delete(t.Keys.waiting, k)
	case *cluster.CancelFor: // from another member
		if key, ok := keyOf(m.Key); ok {
			ctx.Send(ctx.Self(), &CancelRequest{Key: key, Done: m.Done, Forwarded: true})
		} else {
			t.signalArrived(ctx, m)
		}
	case *SignalRequest:
		t.signal(ctx, m, t.ToPredecessor, t.ToFleet)
	case *CancelRequest:
		t.cancel(ctx, m)
	case *actor.Started, *actor.Stopping, *actor.Stopped, *actor.Restarting:
	default:
		t.Log.Error().Type("message_type", m).Msg("cancel: unhandled message")
	}
}

// find is a key as the table has it: one that was passed on is the one that was issued.
func (t *Table) find(k Head) Head {
	if t.PeerID != 0 {
		k.secret[hopsAt] |= maxHops
	}
	return k
}

func (t *Table) cancel(ctx actor.Context, m *CancelRequest) {
	k := t.find(HeadOf(m.Key))
	pid := t.Keys.Pids[k]
	if pid == nil || subtle.ConstantTimeCompare(t.Keys.tails[k], m.Key.Secret[shortSecret:]) == 0 {
		t.elsewhere(m)
		return
	}
	w := append(t.Keys.waiting[k], m.Done)
	t.Keys.waiting[k] = w[max(0, len(w)-maxWaiting):]
	ctx.Send(pid, &CancelQuery{Done: m.Done})
}

// elsewhere passes a request on whose key is not one of ours, if it may be. The count ends what would go in circles: processes
// that take each other for the one that has issued the key, or a balancer in front of several.
func (t *Table) elsewhere(m *CancelRequest) {
	peer := Peer(m.Key)
	mayForward := t.PeerID != 0 && peer != 0 && t.Forward != nil && !m.Forwarded
	mayBeOfPredecessor := !mayForward || peer == t.PeerID
	if mayBeOfPredecessor && t.PassBack != nil && t.PassBack(m.Key, m.Done) {
		return
	}
	switch left := hops(m.Key); {
	case !mayForward:
		t.Log.Debug().Msg("cancel request with an unknown key")
	case left == 0:
		t.Log.Debug().Uint16("peer_id", peer).Msg("cancel request was passed on too often")
	default: // This includes keys with our own number, which another member of a fleet may have chosen too.
		t.Forward(peer, withHops(m.Key, left-1), m.Done)
		return
	}
	m.Done()
}
