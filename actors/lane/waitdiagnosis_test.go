package lane

import (
	"testing"
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/lane/pool"
	"fencepost/actors/lane/priority"
)

func TestCancelsCountAsGivingUpOnlyInALastingQueue(t *testing.T) {
	several := len(recentGiveUps{})
	for name, c := range map[string]struct {
		leases, cancelsEach int
		hasQueue, want      bool
	}{
		"others wait behind each":   {leases: several, cancelsEach: 1, hasQueue: true, want: true},
		"the queue is gone":         {leases: several, cancelsEach: 1},
		"one wait and many cancels": {leases: 1, cancelsEach: several, hasQueue: true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 1, func(r *rig) {
				r.spec = r.newSpec(1)
				holder, next := r.login(0), r.login(0)
				holder.ask()
				b := holder.take()
				next.ask()
				for range c.leases {
					r.sleep(2 * priority.SlowThreshold)
					holder.give(b, pool.Clean)
					holder, next = next, holder
					b = holder.take()
					if c.hasQueue {
						next.ask()
					}
					holder.cancelTimes(b, c.cancelsEach)
					if !c.hasQueue {
						next.ask()
					}
				}
				if got := r.row(0, key).Stall.ClientsGiveUp; got != c.want {
					t.Errorf("clients give up: %t, want %t", got, c.want)
				}
			})
		})
	}
}

func (p *probe) cancelTimes(b *backend.Backend, times int) {
	for range times {
		p.r.system.Root.Send(p.lane, &CancelLease{Backend: b, Cancel: &backend.Cancel{Holder: p, Done: func() {}}})
		p.r.sleep(time.Millisecond)
	}
}
