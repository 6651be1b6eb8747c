package cluster

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"
)

// callbacks is what memberlist calls, on its own goroutines and with its own locks held: everything here copies what it
// was given, tells the actor and returns. A panic must not reach memberlist. It restarts the actor, which may have missed a member.
type callbacks link

var (
	_ memberlist.Delegate         = (*callbacks)(nil)
	_ memberlist.EventDelegate    = (*callbacks)(nil)
	_ memberlist.PingDelegate     = (*callbacks)(nil)
	_ memberlist.ConflictDelegate = (*callbacks)(nil)
)

// NodeMeta implements memberlist.Delegate.
func (c *callbacks) NodeMeta(limit int) (meta []byte) {
	ownerOf(c.send).Run(func() { meta = *c.store.meta.Load() })
	return meta[:min(len(meta), limit)]
}

// NotifyMsg implements memberlist.Delegate.
func (c *callbacks) NotifyMsg(b []byte) {
	ownerOf(c.send).Run(func() {
		if len(b) == 0 || len(b) > maxMessage || !c.store.admit() {
			return
		}
		c.send(&received{slices.Clone(b), time.Now()})
	})
}

// GetBroadcasts implements memberlist.Delegate.
func (c *callbacks) GetBroadcasts(overhead, limit int) (messages [][]byte) {
	ownerOf(c.send).Run(func() {
		if b := c.store.gossip(time.Now(), limit-overhead); b != nil {
			messages = [][]byte{b}
		}
	})
	return messages
}

// LocalState implements memberlist.Delegate.
func (c *callbacks) LocalState(bool) (state []byte) {
	ownerOf(c.send).Run(func() { state = c.store.state(time.Now()) })
	return state
}

// MergeRemoteState implements memberlist.Delegate.
func (c *callbacks) MergeRemoteState(b []byte, _ bool) {
	ownerOf(c.send).Run(func() {
		if len(b) > maxState || !c.store.admit() {
			return
		}
		c.send(&receivedState{slices.Clone(b), time.Now()})
	})
}

// NotifyJoin implements memberlist.EventDelegate.
func (c *callbacks) NotifyJoin(n *memberlist.Node) {
	ownerOf(c.send).Run(func() { c.send(&nodeSeen{nodeOf(n), slices.Clone(n.Meta)}) })
}

// NotifyUpdate implements memberlist.EventDelegate.
func (c *callbacks) NotifyUpdate(n *memberlist.Node) { c.NotifyJoin(n) }

// NotifyLeave implements memberlist.EventDelegate.
func (c *callbacks) NotifyLeave(n *memberlist.Node) {
	ownerOf(c.send).Run(func() { c.send(&nodeGone{n.Name}) })
}

// NotifyConflict implements memberlist.ConflictDelegate. Names differ for every run, so only an address that was changed
// under a running process comes here; memberlist logs it.
func (c *callbacks) NotifyConflict(_, _ *memberlist.Node) {}

// AckPayload implements memberlist.PingDelegate.
func (c *callbacks) AckPayload() (load []byte) {
	ownerOf(c.send).Run(func() { load = binary.BigEndian.AppendUint64(nil, c.store.load.Load()) })
	return load
}

// NotifyPingComplete implements memberlist.PingDelegate.
func (c *callbacks) NotifyPingComplete(n *memberlist.Node, trip time.Duration, payload []byte) {
	ownerOf(c.send).Run(func() {
		in := &input{b: payload}
		clients, servers := in.u32(), in.u32()
		c.send(&pinged{n.Name, trip, clients, servers})
	})
}
