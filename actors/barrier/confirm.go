package barrier

import (
	"slices"
	"time"

	"fencepost/actors/barrier/catchup"
	"fencepost/actors/barrier/visible"
	"fencepost/internal/reads"
	"fencepost/internal/role"
)

// Under synchronous replication a standby's answer waits until the primary shows what it shows. This file executes what the machine of
// package visible decides about that. Its queries have connections of their own (confirmlink.go), so that they do not delay new reads.

// hidingLasts is how long answers are still checked after synchronous_standby_names was cleared. The commits that wait are released by
// the server's checkpointer, which may read the new setting later than our session.
const hidingLasts = 5 * time.Second

// confirmations is a gate's state for that.
type confirmations struct {
	machine visible.Machine
	// primary and epoch are what the machine was last told.
	primary string
	epoch   uint64
	// failed are hosts of whose failure the machine has not heard yet.
	failed []string
	// lastSynchronous is when the primary last named synchronous standbys.
	lastSynchronous time.Time
}

func (g *gate) confirm(m *Confirm) {
	if g.spec == nil { // the read has taken so long that its gate has ended
		g.spec = m.Spec
	}
	now := time.Now()
	g.used = g.Loop.Now()
	g.look(now)
	m.Owner = m
	g.stepConfirmations(now, &visible.Event{Kind: visible.Arrived, Waiter: &m.Waiter})
	g.arm(now)
}

// confirmBy makes a host the primary whose snapshots count. With "" none do.
func (g *gate) confirmBy(now time.Time, primary string, epoch uint64) {
	c := &g.confirmations
	if c.primary == primary && c.epoch == epoch {
		return
	}
	c.primary = primary
	c.epoch = epoch
	c.failed = nil
	for _, l := range g.links {
		if l.confirms {
			l.close()
		}
	}
	g.stepConfirmations(now, &visible.Event{Kind: visible.Viewed, Host: primary, Epoch: epoch})
}

// overhear takes the primary's answer to the query for its position, before the reads that wait for it are released.
func (g *gate) overhear(l *link) {
	c := &g.confirmations
	now := g.Loop.Now()
	if l.answer.Position.Synchronous {
		c.lastSynchronous = now
	}
	g.shard.HidesCommits.Store(now.Sub(c.lastSynchronous) < hidingLasts)
	if g.isPrimary(l.login.Proof) {
		g.stepConfirmations(time.Now(), &visible.Event{Kind: visible.Overheard, Snapshot: l.snapshot})
	}
}

// isPrimary reports whether a login to the primary's address has led to the server that the view means.
func (g *gate) isPrimary(server *role.Proof) bool {
	isOfOtherCluster := g.view.SystemID != 0 && server.SystemID != 0 && server.SystemID != g.view.SystemID
	return !server.InRecovery && server.Timeline == g.view.Floor && !isOfOtherCluster
}

// avoidFutileReads takes the standbys out of a clearance whose answers would wait in vain. It returns a reason if none is left.
func (g *gate) avoidFutileReads(now time.Time, clearance *catchup.Clearance) (why reads.Reason) {
	clearance.Standbys = slices.DeleteFunc(clearance.Standbys, func(s catchup.Standby) bool {
		why = g.confirmations.machine.Against(now, s.Host)
		return why != 0
	})
	if len(clearance.Standbys) > 0 {
		return 0
	}
	return why
}

func (g *gate) tickConfirmations() {
	for _, l := range g.links {
		isOpen := l.confirms && l.conn != nil
		if !isOpen || l.primary || slices.Contains(g.view.Standbys, l.host) {
			continue
		}
		if l.asked.IsZero() { // the standby serves no new reads, and its shutdown may wait for our connection
			l.close()
		}
	}
	g.stepConfirmations(time.Now(), &visible.Event{Kind: visible.Tick})
}

func (g *gate) stepConfirmations(now time.Time, ev *visible.Event) {
	g.reportFailedConfirmations(now)
	g.executeConfirmations(now, g.confirmations.machine.Step(now, ev))
	g.reportFailedConfirmations(now)
}

func (g *gate) reportFailedConfirmations(now time.Time) {
	c := &g.confirmations
	for len(c.failed) > 0 {
		host := c.failed[0]
		c.failed = slices.Delete(c.failed, 0, 1)
		g.executeConfirmations(now, c.machine.Step(now, &visible.Event{Kind: visible.Failed, Host: host}))
	}
}

func (g *gate) executeConfirmations(now time.Time, effects []visible.Effect) {
	for _, e := range effects {
		switch e.Kind {
		case visible.Release:
			m := e.Waiter.Owner.(*Confirm)
			if e.Why == reads.Lost { // our connection may lead to the host's former server
				g.findLink(m.Host, true).fail(nil)
			}
			g.noteAnswered(m)
			m.answer = Confirmed{Of: m, Why: e.Why}
			g.root.Send(m.From, &m.answer)
		case visible.AskPrimary, visible.AskStandby:
			// A query on a link whose failure is still to be reported would be answered after the machine has given it up.
			if !slices.Contains(g.confirmations.failed, e.Host) {
				g.findLink(e.Host, true).askForSnapshot(now, &e)
			}
		}
	}
}
