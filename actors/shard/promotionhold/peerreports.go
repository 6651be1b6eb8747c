package promotionhold

import (
	"cmp"
	"slices"
	"time"

	"fencepost/internal/role"
)

// PeerReportTTL is how long another member's report stays valid. It is longer than the interval between two unchanged reports, since a
// member repeats a report with its first probe after 2 s.
const PeerReportTTL = 5 * time.Second

// PeerObjectionReport says why another member objects to writes on a promoted server (its Verdict.FleetObjection). The member saw that server
// writable at the time At.
type PeerObjectionReport struct {
	Member    string
	Host      role.Host
	Timeline  uint32
	Objection role.WriteRefusalReason
	At        time.Time
}

// RecordPeerReport stores r in place of the same member's previous report about the host. A report with NoObjection only removes the
// previous report. A report with ContestedAndLacksCommits also marks the promotion as stale (the server lacks commits from well before it)
// and contested (the old primary still takes writes). That mark outlasts the report.
func (c *PendingPromotion) RecordPeerReport(sh *ShardSnapshot, r PeerObjectionReport) {
	c.peerReports = slices.DeleteFunc(c.peerReports, func(last PeerObjectionReport) bool { return last.Member == r.Member && last.Host == r.Host })
	if r.Objection == role.NoObjection {
		return
	}
	c.peerReports = append(c.peerReports, r)
	if r.Objection == role.ContestedAndLacksCommits {
		c.markStale(sh.Servers.Find(r.Host), r.Timeline, r.At, true)
	}
}

// isCurrentReport reports whether r is about the latest promotion, and is younger than PeerReportTTL.
func (sh *ShardSnapshot) isCurrentReport(r PeerObjectionReport) bool {
	return r.Timeline == sh.FloorTimeline && sh.Now.Sub(r.At) < PeerReportTTL
}

// holdingPeer returns another member that reports that it makes writes wait because of the promotion, or "". A report of a writable old
// primary always counts. Any other objection counts only if s is stale, which means that it lacks commits from well before its promotion.
// The result is ServerFacts.HoldingPeer.
func (c *PendingPromotion) holdingPeer(sh *ShardSnapshot, s *Server) string {
	for _, r := range c.peerReports {
		if sh.isCurrentReport(r) && (r.Objection == role.OldPrimaryStillWritable || c.ServerLacksOldCommits(s)) {
			return r.Member
		}
	}
	return ""
}

// awaitedPeer returns a member that reaches the old primary while this member does not, and that still has time to object, or "". Without
// this wait, a member that is cut off from the old primary would elect the promoted server for the whole fleet.
func (c *PendingPromotion) awaitedPeer(sh *ShardSnapshot) string {
	theirs := sh.PeerPrimary
	old := cmp.Or(sh.Servers.Find(theirs.Host), sh.Servers.Find(sh.OwnPrimary.Host))
	if old == nil || old.UnreachableSince.IsZero() || sh.Now.Sub(c.seenAt) >= oldPrimaryAnswerTimeout {
		return ""
	}
	if c.replacesTimeline(sh, theirs.Timeline) && theirs.SeenAt.After(old.UnreachableSince) && c.seenAt.Sub(theirs.SeenAt) < PeerReportTTL {
		return theirs.Member
	}
	return ""
}
