package lane

import (
	"testing"

	"fencepost/actors/shard"
	"fencepost/wire"
)

// Views coalesce: a lane may see the same view before and after a standstill, and none in between.
func TestHeldWriteGoesOnAfterAnUnseenStandstill(t *testing.T) {
	inRoles(t, 1, func(r *roles) {
		_, b := r.holding(ReadWrite)
		r.publish(func(v *shard.View) { v.Elected = "" })
		r.publishQuietly(func(v *shard.View) { v.StoodStill = true })
		r.on(0, func() {
			b.Tracker.Sent(wire.MsgQuery)
			b.Write(wire.AppendQuery(nil, "SELECT 1"))
			if b.Proceed(); b.Queued() == 0 { // as by a view that the shard's actor made before the standstill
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
