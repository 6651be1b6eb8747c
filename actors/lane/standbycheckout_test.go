package lane

import (
	"testing"
	"time"

	"fencepost/actors/barrier/catchup"
	"fencepost/actors/lane/pool"
	"fencepost/actors/shard"
	"fencepost/internal/monotime"
	"fencepost/internal/reads"
	"fencepost/internal/role"
)

// askWith puts the probe in a standby's queue.
func (p *probe) askWith(clearance *catchup.EligibleStandbys) {
	p.req++
	p.checkout = &Checkout{From: p.pid, Target: Standby, Clearance: clearance}
	p.checkout.Req, p.checkout.Enqueued = p.req, monotime.Now()
	p.r.system.Root.Send(p.lane, p.checkout)
}

// A read with a clearance gets a connection that the clearance admits, or hears why not.
func TestClearanceIsWeighedAtTheGrant(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(r *roles, clearance *catchup.EligibleStandbys)
		why       reads.ServedByPrimaryReason
		moved     string
	}{
		"nothing happens":        {meanwhile: func(*roles, *catchup.EligibleStandbys) {}},
		"the primary is deposed": {meanwhile: func(r *roles, _ *catchup.EligibleStandbys) { r.promote(hostB) }, why: reads.NoPrimary},
		"writes are paused":      {meanwhile: func(r *roles, _ *catchup.EligibleStandbys) { r.elect("") }, why: reads.NoPrimary},
		"the primary is doubted": {meanwhile: func(r *roles, _ *catchup.EligibleStandbys) { r.shard.Doubted(true, time.Now()) }, why: reads.NoPrimary},
		"the standby leaves": {meanwhile: func(r *roles, _ *catchup.EligibleStandbys) {
			r.publish(func(v *shard.View) { v.Standbys = []string{hostB} })
		},
			why: reads.NoStandby},
		"the connection is newer than the position": {meanwhile: func(r *roles, _ *catchup.EligibleStandbys) { r.control(0, Reconnect) }, why: reads.NoWALPosition},
		"the address leads to another server": {meanwhile: func(_ *roles, clearance *catchup.EligibleStandbys) {
			clearance.Standbys[0].Proof.Started = time.Unix(1, 0)
		},
			why: reads.NoWALPosition, moved: hostC},
		"the pool stands still": {meanwhile: func(r *roles, _ *catchup.EligibleStandbys) {
			r.publish(func(v *shard.View) { v.Standbys = []string{hostC} })
			for range 4 {
				r.holding(Standby)
			}
		}, why: reads.NoStandbyConnection},
	} {
		t.Run(name, func(t *testing.T) {
			inRoles(t, 1, func(r *roles) {
				r.publish(func(v *shard.View) { v.Standbys = []string{hostC, hostB} })
				p, b := r.holding(Standby)
				server := &role.Proof{Identity: b.Login().Proof.Identity}
				p.give(b, pool.Clean)
				r.settle()
				clearance := &catchup.EligibleStandbys{Primary: hostA, Epoch: r.view.Epoch, PrimaryAskedAt: time.Now(), TargetLSN: 1 << 60,
					Standbys: []catchup.CaughtUpStandby{{Host: hostC, Proof: server, AskedAt: time.Now()}}}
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
