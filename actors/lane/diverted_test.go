package lane

import (
	"testing"
	"time"

	"fencepost/actors/barrier/catchup"
	"fencepost/actors/lane/pool"
	"fencepost/actors/shard"
	"fencepost/internal/mono"
	"fencepost/internal/reads"
	"fencepost/internal/role"
)

// askWith puts the probe in a standby's queue.
func (p *probe) askWith(clearance *catchup.Clearance) {
	p.req++
	p.checkout = &Checkout{From: p.pid, Target: Standby, Clearance: clearance}
	p.checkout.Req, p.checkout.Enqueued = p.req, mono.Now()
	p.r.system.Root.Send(p.lane, p.checkout)
}

// A read with a clearance gets a connection that the clearance admits, or hears why not.
func TestClearanceIsWeighedAtTheGrant(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(r *roles, clearance *catchup.Clearance)
		why       reads.Reason
		moved     string
	}{
		"nothing happens":        {meanwhile: func(*roles, *catchup.Clearance) {}},
		"the primary is deposed": {meanwhile: func(r *roles, _ *catchup.Clearance) { r.promote(hostB) }, why: reads.NoPrimary},
		"writes are paused":      {meanwhile: func(r *roles, _ *catchup.Clearance) { r.elect("") }, why: reads.NoPrimary},
		"the primary is doubted": {meanwhile: func(r *roles, _ *catchup.Clearance) { r.shard.Doubted(true, time.Now()) }, why: reads.NoPrimary},
		"the standby leaves": {meanwhile: func(r *roles, _ *catchup.Clearance) { r.publish(func(v *shard.View) { v.Standbys = []string{hostB} }) },
			why: reads.NoStandby},
		"the connection is newer than the position": {meanwhile: func(r *roles, _ *catchup.Clearance) { r.control(0, Reconnect) }, why: reads.NoPosition},
		"the address leads to another server": {meanwhile: func(_ *roles, clearance *catchup.Clearance) { clearance.Standbys[0].Server.Started = time.Unix(1, 0) },
			why: reads.NoPosition, moved: hostC},
		"the pool stands still": {meanwhile: func(r *roles, _ *catchup.Clearance) {
			r.publish(func(v *shard.View) { v.Standbys = []string{hostC} })
			for range 4 {
				r.holding(Standby)
			}
		}, why: reads.NoConnection},
	} {
		t.Run(name, func(t *testing.T) {
			inRoles(t, 1, func(r *roles) {
				r.publish(func(v *shard.View) { v.Standbys = []string{hostC, hostB} })
				p, b := r.holding(Standby)
				server := &role.Proof{Identity: b.Login().Proof.Identity}
				p.give(b, pool.Clean)
				r.settle()
				clearance := &catchup.Clearance{Primary: hostA, Epoch: r.view.Epoch, Asked: time.Now(), End: 1 << 60,
					Standbys: []catchup.Standby{{Host: hostC, Server: server, Asked: time.Now()}}}
				c.meanwhile(r, clearance)
				r.settle()
				p.askWith(clearance)
				if c.why == 0 {
					if got := p.take(); got != b {
						t.Errorf("granted a connection to %s", got.Host())
					}
				} else if got := get(r.rig, p.declined); got.Why != c.why || got.Moved != c.moved || got.Req != p.req {
					t.Errorf("declined for %v, moved %q", got.Why, got.Moved)
				}
				r.settle()
				r.quiet(p)
			})
		})
	}
}
