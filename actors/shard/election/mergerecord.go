package election

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"fencepost/actors/shard/shardstate"
	"fencepost/internal/role"
)

// The election holds the shard's shardstate.Record and changes it in place. This file is the only way by which facts from other records,
// such as a state file's or another process's, enter it.

// Record returns the state that the shard must keep across restarts, as of the last Step.
func (m *Machine) Record() shardstate.Record { return m.record }

// lastElectedID is the server that was elected last, by this process or another one. It is zero if none is known, as after a FORGET that
// has cleared the floor.
func (m *Machine) lastElectedID() WritableServerID { return m.record.Primary.Value.WritableServerID }

func primaryOf(o role.Observation) shardstate.ElectedPrimary {
	p := shardstate.ElectedPrimary{WritableServerID: serverIDOf(o)}
	if !o.Started.IsZero() {
		p.StartedMicros = o.Started.UnixMicro()
	}
	return p
}

// mergeRecord merges a shardstate.Record from a state file, an earlier shard or another process into the election's own. It updates the
// election's state for whatever has changed.
func (m *Machine) mergeRecord(e Learnt) {
	before := m.record
	m.record = m.mergedRecord(e)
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
		m.resetEvidence(fmt.Sprintf("the state file or another process knows better, and has %s", r.FloorWithoutPeerClaims()))
		before.ClusterState = shardstate.ClusterState{}
	}
	if r.Floor.Timeline > before.Floor.Timeline {
		m.floorHost = r.Floor.Host
		m.seen = shardstate.ToProcessClock(m.now, r.Floor.Seen)
		m.reason("the state file or another process has %s", r.FloorWithoutPeerClaims())
	}
	m.applyMergedBans(before.Bans.Values(), e)
	if !e.IsEarlier {
		m.yieldToOtherProcess(e.Record.Primary.Value.WritableServerID)
	}
	if m.elected == nil && m.lastElectedID() != before.Primary.Value.WritableServerID {
		m.adoptRecordedPrimary()
	}
	if e.IsEarlier {
		m.adoptRecordedConfidence()
	}
	m.contest.LastPrimaryTimeline = max(m.contest.LastPrimaryTimeline, r.SettledTimeline)
	if r.Promotion != before.Promotion || r.CascadedStandbys.Value != before.CascadedStandbys.Value {
		m.contest.RestoreFromRecord(m.holdSnapshot(), r.Promotion, r.CascadedStandbys.Value)
	}
	m.sources.restoreNotice(m)
}

// mergedRecord returns the election's record merged with e.Record. If they name different clusters, the cluster in the settings wins. If
// the settings name none, e.Record's cluster wins if that record is from before this election began (e.IsEarlier), and otherwise the
// election keeps its own. Either way, a record with a later FORGET takes precedence (shardstate.Reconcile).
//
// An election without a cluster learns one only from a record from before it began.
func (m *Machine) mergedRecord(e Learnt) (r shardstate.Record) {
	switch {
	case m.cfg.SystemID != 0:
		r = shardstate.Reconcile(m.record, e.Record.RestrictToCluster(m.cfg.SystemID))
		r.SystemID = m.cfg.SystemID
	case e.IsEarlier:
		r = shardstate.Reconcile(e.Record, m.record)
	case m.record.SystemID == 0:
		// After the FORGET of a cutover, a process that lingers with the old hosts must not decide which cluster is the shard's.
		r = shardstate.Reconcile(m.record, e.Record.RestrictToCluster(0))
	default:
		r = shardstate.Reconcile(m.record, e.Record)
	}
	return r
}

// applyMergedBans acts on the bans that a merged record has added or lifted.
func (m *Machine) applyMergedBans(before []shardstate.ElectionBan, e Learnt) {
	for _, ban := range before {
		if m.findBan(ban.WritableServerID) == nil {
			m.emit(Pardoned{ban.Host, "another process has lifted the bar"})
		}
	}
	for _, ban := range m.record.Bans.Values() {
		if slices.ContainsFunc(before, func(b shardstate.ElectionBan) bool { return b.WritableServerID == ban.WritableServerID }) {
			continue
		}
		if !e.IsEarlier {
			m.emit(Barred{ban.Host, ban.Why})
		}
		m.hosts.dropWithdrawnPromotions(ban)
		// Having been elected is a reason to lift a server's ban, but not if it was elected in ignorance of the ban.
		theirs := e.Record.RestrictToCluster(m.record.SystemID).Primary.Value
		isElected := m.elected != nil && serverIDOf(m.elected.rec.Evidence()) == ban.WritableServerID
		// Two processes may each have banned the other's primary. The older ban counts, or they would swap primaries for ever.
		first := m.record.Bans.Oldest(func(b shardstate.ElectionBan) bool {
			return b.WritableServerID == ban.WritableServerID || b.WritableServerID == theirs.WritableServerID
		})
		if isElected && first.WritableServerID != theirs.WritableServerID {
			m.unseat(ban.Why)
			m.record.Primary.Set(m.now, theirs)
		}
	}
}

// yieldToOtherProcess resolves the case that two processes have elected different servers on one timeline. If this process's primary is in
// doubt and the other server is proven, it elects the other server.
//
// Usually one of the two servers is banned from the election, which resolves the case, but a ban needs answers from both. Without this
// rule, a server that hangs could come back and cause a ban of the other server, which took writes meanwhile.
func (m *Machine) yieldToOtherProcess(theirs WritableServerID) {
	if m.elected == nil || !m.doubted(m.elected) {
		return
	}
	for _, h := range m.withoutHeldHosts(m.proven(m.elected)) {
		if serverIDOf(h.rec.Evidence()) == theirs && !sameServer(h, m.elected) {
			m.unseat(fmt.Sprintf("it is in doubt, and another process has elected %s", h.Host))
			m.seat(h)
			return
		}
	}
}

// adoptRecordedPrimary makes the record's primary, which another process elected, this process's last primary. It notes the server's start
// time, so that the server is not mistaken for a banned one, even at a banned server's address. If the server has several addresses, the
// election stays with the address that has the open transactions.
func (m *Machine) adoptRecordedPrimary() {
	m.last = ""
	m.route = stickyAddress{}
	if p := m.record.Primary.Value; p.StartedMicros != 0 {
		m.route.lastElected = role.Observation{Host: p.Host, SystemID: p.SystemID, Started: time.UnixMicro(p.StartedMicros)}
	}
}

// adoptRecordedConfidence restores how certain this process is that it serves the right PostgreSQL cluster, for example whether it has
// missed a FORGET. It is for a record from before this election began.
func (m *Machine) adoptRecordedConfidence() {
	earlier := m.record.IdentityConfidence.Value
	m.standing.missedForget = earlier.MissedForget
	m.standing.fleetSystemID = earlier.FleetSystemID
	m.standing.yieldedTo = earlier.YieldedTo
	if hasElectedNobody := m.lastElectedID().Host == ""; earlier.MissedForget && hasElectedNobody {
		m.markMissedForget()
	}
	if earlier.Unconfirmed && m.cfg.SystemID == 0 {
		m.standing.markUnconfirmed(m.hosts)
	}
	// The record never says Unconfirmed for a shard with one host. A restart must not make such a member more confident than its fleet.
	if len(m.hosts) == 1 && m.record.SystemID != 0 && m.cfg.SystemID == 0 {
		m.standing.unconfirmed = true
	}
}

// updateRecord runs at the end of a step. It copies the state of the pending promotion, the identity confidence and the sources into the
// record.
func (m *Machine) updateRecord() {
	r := &m.record
	promotion, cascaded := m.contest.ToRecord(m.holdSnapshot())
	r.SettledTimeline = m.contest.LastPrimaryTimeline
	r.Promotion = promotion
	r.CascadedStandbys.Set(m.now, cascaded)
	r.IdentityConfidence.Set(m.now, shardstate.IdentityConfidence{Unconfirmed: m.standing.unconfirmed && len(m.hosts) > 1,
		MissedForget: m.standing.missedForget, FleetSystemID: m.standing.fleetSystemID, YieldedTo: m.standing.yieldedTo})
	r.WebhookNotice = cmp.Or(m.sources.noticeToRecord(m), r.WebhookNotice)
}
