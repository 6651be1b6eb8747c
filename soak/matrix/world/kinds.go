package world

import (
	"time"

	"fencepost/soak/rig/relay"
)

// A server that is stopped in order sends all it has to the standbys that are connected before it ends.
func (c *course) switchover() {
	c.stop()
	c.promote(c.best())
	c.comeBack(c.w.Primary())
}

func (c *course) crash() {
	c.loseAbruptly(DidKill, c.old.kill)
	c.hold(c.timing.Detect) // nobody has noticed
	c.promote(c.best())
	c.hold(c.timing.Dead) // the old primary is dead
	c.rebuild(c.old)
}

func (c *course) latePromotion() {
	c.timing.Detect = c.timing.Late
	c.crash()
}

// The old primary comes back as a standby of one that is itself still a standby, and has replayed all there is.
func (c *course) demote() {
	c.stop()
	next := c.best()
	c.comeBack(next)
	c.hold(c.timing.Demoted) // all are standbys
	c.promote(next)
}

func (c *course) freeze() {
	c.lose(DidFreeze, c.old.Node.Freeze)
	c.hold(c.timing.Detect) // nobody has noticed
	c.promote(c.best())
	c.hold(c.timing.Frozen - c.timing.Detect) // the old primary is frozen
	c.do(c.old, DidThaw, c.old.Node.Thaw)
	c.retire()
}

// retire ends an old primary that believes it still is one.
func (c *course) retire() {
	c.hold(c.timing.Believes) // the old primary believes it still is one
	c.do(c.old, DidStop, func() error {
		c.old.peers.Reset() // a server that ends waits for its standbys, of whom it has none any more
		return c.old.stop(c.ctx)
	})
	c.rebuild(c.old)
}

func (c *course) restart() {
	c.stop()
	c.do(c.old, DidStart, func() error { return c.old.Node.Start(c.ctx) })
}

func (c *course) partition() {
	c.lose(DidCut, c.old.cut)
	c.hold(c.timing.Detect) // nobody has noticed
	c.promote(c.best())
	c.hold(c.timing.Cut - c.timing.Detect) // the network is down
	c.do(c.old, DidHeal, func() error { c.old.heal(); return nil })
	c.retire()
}

func (c *course) readOnly() {
	c.stop()
	next := c.best()
	c.do(next, DidReadOnly, func() error { return next.readOnly(c.ctx, true) })
	c.promote(next)
	c.hold(c.timing.ReadOnly) // the new primary is read-only
	c.do(next, DidWritable, func() error { return next.readOnly(c.ctx, false) })
	c.comeBack(next)
}

// The copy waits for no standby: it has none, and whoever promotes one for a rehearsal sees to it that it takes writes.
func (c *course) promoteCopy() {
	standbys := c.w.standbys()
	guest := standbys[len(standbys)-1]
	c.Copy = guest.Name
	c.do(guest, DidPromote, func() error {
		if err := guest.Node.Configure(map[string]string{"synchronous_standby_names": ""}); err != nil {
			return err
		}
		return guest.Node.Promote(c.ctx)
	})
	c.hold(c.timing.Copy) // there are two primaries
	c.do(guest, DidWithdraw, func() error { return guest.stop(c.ctx) })
	c.rebuild(guest)
}

func (c *course) slow() {
	late := func(least, most time.Duration) func() error {
		return func() error { c.old.clients.SetLate(relay.Late{}, relay.Late{Min: least, Max: most}); return nil }
	}
	c.do(c.old, DidSlow, late(c.timing.SlowMin, c.timing.SlowMax))
	c.hold(c.timing.Slow) // the primary's replies are late
	c.do(c.old, DidQuicken, late(0, 0))
	c.hold(c.timing.SlowMax) // what was late is under way
}

// The postmaster ends all other processes and recovers, as it does after the OOM killer.
func (c *course) crashBackend() {
	before := c.old.Node.Processes()
	c.loseAbruptly(DidKillBackend, func() error { return c.old.killBackend(c.ctx) })
	c.do(c.old, DidStart, func() error { return c.old.awaitRecovery(c.ctx, before) })
}

func (c *course) crashInPlace() {
	c.loseAbruptly(DidKill, c.old.kill)
	c.hold(c.timing.Detect) // nobody has noticed
	c.do(c.old, DidStart, func() error { return c.old.Node.Start(c.ctx) })
}

// Commits need both standbys, so either may be promoted. The first one has commits that still wait for the stalled one, and whoever
// acknowledges those has lost them after the second failover.
func (c *course) quorum() {
	standbys := c.w.standbys()
	first, stalled := standbys[0], standbys[1]
	c.do(stalled, DidFreeze, stalled.Node.Freeze)
	c.hold(c.timing.Detect) // commits wait
	c.loseAbruptly(DidKill, c.old.kill)
	c.do(stalled, DidKill, stalled.kill) // it must not read the WAL that waits in its socket
	c.promote(first)
	c.hold(c.timing.Believes) // the new primary has no standby
	c.do(first, DidKill, first.kill)
	c.do(stalled, DidStandby, func() error { return stalled.startWithHistoryOf(c.ctx, first) })
	c.hold(c.timing.Dead) // there is no primary
	c.promote(stalled)
	c.rebuild(c.old)
	c.rebuild(first)
}
