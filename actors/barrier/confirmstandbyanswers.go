package barrier

import (
	"slices"
	"time"

	"fencepost/actors/barrier/catchup"
	"fencepost/actors/barrier/commitvisibility"
	"fencepost/internal/reads"
	"fencepost/internal/role"
)

// Under synchronous replication a standby's answer is held until every commit that it can reflect is also visible on the primary. This file
// carries out the decisions of the commitvisibility.Machine. That machine's queries have separate connections (snapshotquery.go), so that
// they do not delay new reads.

// syncRepGracePeriod is how long the standbys' answers are still checked for commits that the primary does not show yet, after
// synchronous_standby_names was cleared. Waiting commits are released by the server's checkpointer, which may read the new setting later
// than our session.
const syncRepGracePeriod = 5 * time.Second

// confirmationState is the part of a shardBarrier that confirms the standbys' answers to reads. An answer is confirmed once every commit
// that the read can have seen is also visible on the primary.
type confirmationState struct {
	machine commitvisibility.Machine
	// primary and epoch are the values that the machine was last given.
	primary string
	epoch   uint64
	// failedHosts are the hosts whose failure has not been reported to the machine yet.
	failedHosts []string
	// lastSynchronous is when the primary last reported that synchronous_standby_names is set.
	lastSynchronous time.Time
}

func (g *shardBarrier) onConfirmAnswer(m *ConfirmStandbyAnswer) {
	if g.spec == nil { // The read has taken so long that its shardBarrier was shut down, and g is new.
		g.spec = m.Spec
	}
	now := time.Now()
	g.lastUsed = g.Loop.Now()
	g.syncView(now)
	m.Owner = m
	g.stepConfirmations(now, &commitvisibility.Event{Kind: commitvisibility.AnswerHeld, Waiter: &m.HeldAnswer})
	g.armTimer(now)
}

// setConfirmingPrimary sets the primary whose snapshots confirm a standby's answer, by showing that the commits which the read can have
// seen are visible there too. If primary is "", no answer can be confirmed.
func (g *shardBarrier) setConfirmingPrimary(now time.Time, primary string, epoch uint64) {
	c := &g.confirmations
	if c.primary == primary && c.epoch == epoch {
		return
	}
	c.primary = primary
	c.epoch = epoch
	c.failedHosts = nil
	for _, l := range g.conns {
		if l.isForConfirmation {
			l.close()
		}
	}
	g.stepConfirmations(now, &commitvisibility.Event{Kind: commitvisibility.ViewChanged, Host: primary, Epoch: epoch})
}

// usePositionSnapshot handles the transaction snapshot that the primary has returned with its WAL position, and passes it to the
// commitvisibility machine. It also updates the shard's HidesCommits, which says whether a commit may be visible on a standby before it is
// on the primary. It must run before the reads that wait for the position are released.
func (g *shardBarrier) usePositionSnapshot(l *hostConn) {
	c := &g.confirmations
	now := g.Loop.Now()
	if l.answer.Position.HasSyncStandbyNames {
		c.lastSynchronous = now
	}
	g.shard.HidesCommits.Store(now.Sub(c.lastSynchronous) < syncRepGracePeriod)
	if g.isPrimary(l.login.Proof) {
		g.stepConfirmations(time.Now(), &commitvisibility.Event{Kind: commitvisibility.UnrequestedSnapshot, Snapshot: l.snapshot})
	}
}

// isPrimary reports whether a login to the primary's address has reached the server that the view regards as the primary.
func (g *shardBarrier) isPrimary(server *role.Proof) bool {
	isOfOtherCluster := g.view.SystemID != 0 && server.SystemID != 0 && server.SystemID != g.view.SystemID
	return !server.InRecovery && server.Timeline == g.view.Floor && !isOfOtherCluster
}

// dropUnconfirmableStandbys removes from eligible.Standbys those whose answers would probably not be confirmed in time, that is, shown to
// have only commits that are visible on the primary too. It returns a reason if no standby is left.
func (g *shardBarrier) dropUnconfirmableStandbys(now time.Time, eligible *catchup.EligibleStandbys) (why reads.ServedByPrimaryReason) {
	eligible.Standbys = slices.DeleteFunc(eligible.Standbys, func(s catchup.CaughtUpStandby) bool {
		why = g.confirmations.machine.WhyAvoidStandby(now, s.Host)
		return why != 0
	})
	if len(eligible.Standbys) > 0 {
		return 0
	}
	return why
}

func (g *shardBarrier) tickConfirmations() {
	for _, l := range g.conns {
		isOpen := l.isForConfirmation && l.conn != nil
		if !isOpen || l.queriesPrimary || slices.Contains(g.view.Standbys, l.host) {
			continue
		}
		if l.querySentAt.IsZero() { // the standby serves no new reads, and its shutdown may wait for our connection
			l.close()
		}
	}
	g.stepConfirmations(time.Now(), &commitvisibility.Event{Kind: commitvisibility.Tick})
}

func (g *shardBarrier) stepConfirmations(now time.Time, ev *commitvisibility.Event) {
	g.reportFailedConfirmations(now)
	g.executeConfirmations(now, g.confirmations.machine.Step(now, ev))
	g.reportFailedConfirmations(now)
}

func (g *shardBarrier) reportFailedConfirmations(now time.Time) {
	c := &g.confirmations
	for len(c.failedHosts) > 0 {
		host := c.failedHosts[0]
		c.failedHosts = slices.Delete(c.failedHosts, 0, 1)
		g.executeConfirmations(now, c.machine.Step(now, &commitvisibility.Event{Kind: commitvisibility.ConnFailed, Host: host}))
	}
}

func (g *shardBarrier) executeConfirmations(now time.Time, effects []commitvisibility.Effect) {
	for _, e := range effects {
		switch e.Kind {
		case commitvisibility.ReleaseAnswer:
			m := e.Waiter.Owner.(*ConfirmStandbyAnswer)
			if e.FailureReason == reads.StandbyConnectionLost { // Our connection may lead to the host's former server.
				g.findConn(m.Host, true).fail(nil)
			}
			g.noteAnswered(m)
			m.answer = ConfirmResult{Request: m, FailureReason: e.FailureReason}
			g.root.Send(m.From, &m.answer)
		case commitvisibility.AskPrimary, commitvisibility.AskStandby:
			// If the connection's failure has not been reported yet, the answer to a new query would arrive after the machine has given
			// that query up.
			if !slices.Contains(g.confirmations.failedHosts, e.Host) {
				g.findConn(e.Host, true).querySnapshot(now, &e)
			}
		}
	}
}
