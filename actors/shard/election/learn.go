package election

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"fencepost/actors/shard/known"
	"fencepost/internal/role"
)

// The election holds the shard's known.Record and changes it in place. This file is the one way by which knowledge enters it from
// elsewhere.

// Record is all that the shard must not forget, as of the last Step.
func (m *Machine) Record() known.Record { return m.record }

// primary is the server that was elected last, by this process or another one. It is zero after FORGET.
func (m *Machine) primary() Copy { return m.record.Primary.Value.Copy }

func primaryOf(o role.Observation) known.Primary {
	p := known.Primary{Copy: copyOf(o)}
	if !o.Started.IsZero() {
		p.StartedMicros = o.Started.UnixMicro()
	}
	return p
}

// learn adds a record to this one, and draws the conclusions from whatever has changed.
func (m *Machine) learn(e Learnt) {
	before := m.record
	m.record = m.joined(e)
	r := &m.record
	if r.ForgetAt.After(before.ForgetAt) {
		m.claim = FloorClaim{}
		m.standbysSinceWithdrawal = nil
	}
	if r.SystemID != 0 {
		m.dissent = ""
	}
	isAnotherCluster := before.SystemID != 0 && r.SystemID != before.SystemID
	isForgotten := r.HasLaterForget(before) && r.ForgetAt.After(m.started) && !m.seen.After(r.ForgetAt)
	if isAnotherCluster || isForgotten || r.Floor.Timeline < before.Floor.Timeline {
		m.restart(fmt.Sprintf("the state file or another process knows better, and has %s", r.OwnFloor()))
		before.Cluster = known.Cluster{}
	}
	if r.Floor.Timeline > before.Floor.Timeline {
		m.floorHost = r.Floor.Host
		m.seen = known.Past(m.now, r.Floor.Seen)
		m.reason("the state file or another process has %s", r.OwnFloor())
	}
	m.learnBars(before.Bars.Values(), e)
	if !e.IsEarlier {
		m.giveWayInDoubt(e.Record.Primary.Value.Copy)
	}
	if m.elected == nil && m.primary() != before.Primary.Value.Copy {
		m.learnPrimary()
	}
	if e.IsEarlier {
		m.learnStanding()
	}
	m.contest.Served = max(m.contest.Served, r.Settled)
	if r.Promotion != before.Promotion || r.Cascaded.Value != before.Cascaded.Value {
		m.contest.Recall(m.shard(), r.Promotion, r.Cascaded.Value)
	}
	m.sources.recall(m)
}

// joined returns both records as one. Where they name different clusters, the settings decide, and then whoever was first.
func (m *Machine) joined(e Learnt) (r known.Record) {
	switch {
	case m.cfg.SystemID != 0:
		r = known.Learn(m.record, e.Record.Only(m.cfg.SystemID))
		r.SystemID = m.cfg.SystemID
	case e.IsEarlier:
		r = known.Learn(e.Record, m.record)
	case m.record.SystemID == 0:
		// After the FORGET of a cutover, a process that lingers with the old hosts must not name the cluster.
		r = known.Learn(m.record, e.Record.Only(0))
	default:
		r = known.Learn(m.record, e.Record)
	}
	return r
}

// learnBars acts on the bars that were added or lifted elsewhere.
func (m *Machine) learnBars(before []known.Bar, e Learnt) {
	for _, bar := range before {
		if m.barOf(bar.Copy) == nil {
			m.emit(Pardoned{bar.Host, "another process has lifted the bar"})
		}
	}
	for _, bar := range m.record.Bars.Values() {
		if slices.ContainsFunc(before, func(b known.Bar) bool { return b.Copy == bar.Copy }) {
			continue
		}
		if !e.IsEarlier {
			m.emit(Barred{bar.Host, bar.Why})
		}
		m.hosts.dropWithdrawn(bar)
		// Having been elected speaks for a barred server, but not if it was elected in ignorance of the bar.
		theirs := e.Record.Only(m.record.SystemID).Primary.Value
		isElected := m.elected != nil && copyOf(m.elected.rec.Evidence()) == bar.Copy
		// Two processes may each have barred the other's primary. The first bar counts, or they would swap primaries for ever.
		first := m.record.Bars.Oldest(func(b known.Bar) bool { return b.Copy == bar.Copy || b.Copy == theirs.Copy })
		if isElected && first.Copy != theirs.Copy {
			m.unseat(bar.Why)
			m.record.Primary.Set(m.now, theirs)
		}
	}
}

// giveWayInDoubt settles two processes that have elected different servers on one timeline. As a rule the first bar does that, but
// a bar needs answers of both servers. Without this, a server that hangs could come back and bar the one that took writes meanwhile.
func (m *Machine) giveWayInDoubt(theirs Copy) {
	if m.elected == nil || !m.doubted(m.elected) {
		return
	}
	for _, h := range m.notWithheld(m.proven(m.elected)) {
		if copyOf(h.rec.Evidence()) == theirs && !sameServer(h, m.elected) {
			m.unseat(fmt.Sprintf("it is in doubt, and another process has elected %s", h.Host))
			m.seat(h)
			return
		}
	}
}

// learnPrimary takes another process's last primary for this one's. By its start time that server is never taken for a barred one,
// not even at a barred one's address. If it has several addresses, it stays at the one where the open transactions are.
func (m *Machine) learnPrimary() {
	m.last = ""
	m.route = route{}
	if p := m.record.Primary.Value; p.StartedMicros != 0 {
		m.route.last = role.Observation{Host: p.Host, SystemID: p.SystemID, Started: time.UnixMicro(p.StartedMicros)}
	}
}

// learnStanding takes over how well founded an earlier choice of the cluster was.
func (m *Machine) learnStanding() {
	earlier := m.record.Standing.Value
	m.standing.missedForget = earlier.MissedForget
	m.standing.fleetCluster = earlier.FleetCluster
	if hasElectedNobody := m.primary().Host == ""; earlier.MissedForget && hasElectedNobody {
		m.fellBehind()
	}
	if earlier.Unconfirmed && m.cfg.SystemID == 0 {
		m.standing.learnFromOneServer(m.hosts)
	}
	// The record does not say it for a shard with one host, and a restart must not give that member a better claim than its fleet has.
	if len(m.hosts) == 1 && m.record.SystemID != 0 && m.cfg.SystemID == 0 {
		m.standing.unconfirmed = true
	}
}

// remember ends a step. It copies into the record what the contest, the standing and the sources have come to.
func (m *Machine) remember() {
	r := &m.record
	promotion, cascaded := m.contest.Unsettled(m.shard())
	r.Settled = m.contest.Served
	r.Promotion = promotion
	r.Cascaded.Set(m.now, cascaded)
	r.Standing.Set(m.now, known.Standing{Unconfirmed: m.standing.unconfirmed && len(m.hosts) > 1,
		MissedForget: m.standing.missedForget, FleetCluster: m.standing.fleetCluster})
	r.Notice = cmp.Or(m.sources.changedNotice(m), r.Notice)
}
