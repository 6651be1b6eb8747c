package lane

import (
	"testing"
	"time"

	"fencepost/actors/shard"
)

func rests(r *roles, on bool) { r.publish(func(v *shard.View) { v.Resting = on }) }

// A checkout gets no backend by what was known during a rest, and keeps its turn.
func TestCheckoutsWaitForTheShardToWake(t *testing.T) {
	inRoles(t, 1, func(r *roles) {
		r.served(hostA, r.waits(ReadWrite, 1)...)
		rests(r, true)
		all := r.waits(ReadWrite, 2)
		r.system.Root.Send(all[0].lane, &Abandon{Checkout: all[0].checkout})
		r.settle()
		r.quiet(all[1])
		if len(toldOf[*shard.Wake](r)) == 0 {
			t.Error("the shard was not woken")
		}
		r.promote(hostB)
		rests(r, false)
		r.served(hostB, all[1])
		r.quiet(all[0])
	})
}

func TestHolderWaitsForTheShardToWake(t *testing.T) {
	inRoles(t, 1, func(r *roles) {
		p, b := r.holding(ReadWrite)
		p.query(b, "BEGIN")
		r.sleep(2 * time.Second)
		rests(r, true)
		p.query(b, "COMMIT")
		r.settle()
		queued := func() (n int) {
			r.on(0, func() { n = b.Queued() })
			return n
		}
		if queued() == 0 || len(toldOf[*shard.Wake](r)) != 1 {
			t.Errorf("%d bytes are held, and the shard was woken %d times", queued(), len(toldOf[*shard.Wake](r)))
		}
		if rests(r, false); queued() > 0 {
			t.Error("the request is still held")
		}
	})
}
