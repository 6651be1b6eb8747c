package lane

import (
	"sync/atomic"
	"testing"
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/lane/pool"
	"fencepost/actors/shard"
	"fencepost/internal/wire"
	"fencepost/test/kit/fakepg"
)

// Views coalesce: a lane may see the same view before and after a standstill, and none in between.
func TestHeldWriteGoesOnAfterAnUnseenStandstill(t *testing.T) {
	inRoles(t, 1, func(r *roles) {
		_, b := r.holding(ReadWrite)
		r.publish(func(v *shard.View) { v.Elected = "" })
		r.publishQuietly(func(v *shard.View) { v.StoodStill = true })
		r.on(0, func() {
			b.Conversation().NoteSent(wire.MsgQuery)
			b.Write(wire.AppendQuery(nil, "SELECT 1"))
			if b.ResumeHeldTraffic(); b.Queued() == 0 { // as by a view that the shard's actor made before the standstill
				t.Error("the write has left during the standstill")
			}
		})
		r.publish(func(v *shard.View) { v.StoodStill = false })
		r.on(0, func() {
			if n := b.Queued(); n > 0 {
				t.Errorf("%d bytes are still held", n)
			}
		})
	})
}

// Nobody holds the backend of a client that has left, so nobody can be told that its server is superseded.
func TestHeldWriteOfAClientThatLeft(t *testing.T) {
	const insert = "INSERT INTO t VALUES (1)"
	for _, c := range []struct {
		elected     string
		leavesFirst bool
	}{{hostA, true}, {hostB, true}, {hostB, false}} {
		inRoles(t, 1, func(r *roles) {
			var arrived atomic.Bool
			a := r.hosts[hostA].server
			watch := a.Watch
			a.Watch = func(e fakepg.Event) {
				arrived.CompareAndSwap(false, e.Text == insert)
				watch(e)
			}
			p, b := r.holding(ReadWrite)
			r.publish(func(v *shard.View) { v.Elected, v.StoodStill = "", true })
			r.on(0, func() {
				b.Conversation().NoteSent(wire.MsgQuery)
				b.Write(wire.AppendQuery(nil, insert))
				b.EndLease(backend.StateLeftByHolder{})
			})
			leave := &Checkin{Backend: b, Condition: pool.Dirty, Patient: true}
			if c.leavesFirst {
				r.system.Root.Send(p.lane, leave)
				r.settle()
			}
			r.publish(func(v *shard.View) {
				if v.Elected, v.StoodStill = c.elected, false; c.elected == hostB {
					r.hosts[hostB].server.SetIdentity(primary(2))
					v.Floor, v.Standbys = 2, nil
				}
			})
			if !c.leavesFirst {
				r.system.Root.Send(p.lane, leave)
			}
			r.sleep(5 * time.Second)
			if left := r.state(hostA, pool.Cleaning); arrived.Load() != (c.elected == hostA) || left > 0 {
				t.Errorf("%+v: the write has reached a: %v; %d backends wait there", c, arrived.Load(), left)
			}
		})
	}
}

// A standby may have been promoted and deposed during a standstill. Its readers wait for the hosts' answers, and not for a primary.
func TestReadWaitsUntilTheHostsWereAsked(t *testing.T) {
	inRoles(t, 1, func(r *roles) {
		_, b := r.holding(Standby)
		r.publish(func(v *shard.View) { v.Elected, v.StoodStill, v.Asking = "", true, true })
		r.on(0, func() {
			b.Conversation().NoteSent(wire.MsgQuery)
			if b.Write(wire.AppendQuery(nil, "SELECT 1")) {
				t.Error("the request has left while the hosts are asked")
			}
		})
		r.publish(func(v *shard.View) { v.Asking = false })
		r.settle()
		r.on(0, func() {
			if n := b.Queued(); n > 0 {
				t.Errorf("%d bytes are still held", n)
			}
		})
	})
}

// The shard's view can be withdrawn in the middle of the lane's turn, after the lane has looked for a new one.
func TestProofEndsWithTheViewThatAcceptedIt(t *testing.T) {
	inRoles(t, 1, func(r *roles) {
		_, b := r.holding(ReadWrite)
		r.on(0, func() {
			e := b.Owner().(*entry)
			if !e.isStillProven() {
				t.Error("the grant's proof is not remembered")
			}
			r.publishQuietly(func(v *shard.View) { v.Elected, v.StoodStill = "", true })
			if e.isStillProven() {
				t.Error("the proof outlasts its view")
			}
		})
	})
}
