package walhistory

import "fencepost/internal/role"

// A promoted server is out of date only if it lacks acknowledged commits. Package synccommit distinguishes these commits from the rest of
// the primary's WAL.

// AddHostToCommitTracking makes a host known to the tracking of synchronous commits, even if it has not answered a probe yet. It is for
// every host whose role (primary or standby) is checked.
func (t *History) AddHostToCommitTracking(h role.Host) { t.syncCommits.RegisterHost(h) }

// MarkMonitorDisconnected records that a host's monitor has lost its connection.
func (t *History) MarkMonitorDisconnected(h role.Host) { t.syncCommits.MarkMonitorDisconnected(h) }

// TrackSyncCommits passes any host's answer to a probe to the tracking of synchronous commits. Call it before LacksOldCommits is called
// with the same answer.
func (t *History) TrackSyncCommits(o role.Observation) {
	t.syncCommits.Observe(o)
	followed := primaryWAL{last: t.syncCommits.LastPrimaryProbe()}
	isPrimary := t.primary.isSameWriter(o)
	if t.primary.last.Host == "" { // A process that starts during a hold has elected nobody. The old primary has the lower timeline.
		isPrimary = followed.last.Host == "" || followed.isSameWriter(o) || o.Timeline < followed.last.Timeline
	}
	if !isPrimary || !hasWriterPosition(o) {
		return
	}
	if !followed.isSameWriter(o) {
		t.syncCommits.ResetForNewPrimary()
	}
	t.syncCommits.ObservePrimary(o)
	if t.restored.SystemID == o.SystemID && t.restored.Timeline == o.Timeline {
		t.syncCommits.AdoptOtherProcessBound(t.restored.LSN, t.restored.seen)
	}
}

// LosslessPromotions lists the promoted servers that have every commit that the synchronous standbys can have confirmed to the primary.
// timeline is that primary's timeline. The results are zero if the primary was never seen with synchronous replication.
func (t *History) LosslessPromotions() (timeline uint32, hosts []role.Host) {
	bound, isKnown := t.syncCommits.AcknowledgedBound()
	if !isKnown {
		return 0, nil
	}
	for _, p := range t.syncCommits.PromotedServers() {
		if hasReplayedUpTo(p.ForkLSN, p.ReceivedLSN, bound.LSN) {
			hosts = append(hosts, p.Host)
		}
	}
	return t.syncCommits.LastPrimaryProbe().Timeline, hosts
}
