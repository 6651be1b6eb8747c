package hold

import (
	"cmp"
	"slices"
	"time"

	"fencepost/internal/role"
)

// ReportTTL outlasts the pause between two unchanged reports of a member, which repeats each with its first probe after 2 s.
const ReportTTL = 5 * time.Second

// Report is another member's Verdict.Told about a server that it saw writable at a time.
type Report struct {
	Member    string
	Host      role.Host
	Timeline  uint32
	Objection role.Objection
	At        time.Time
}

// NoteReport keeps a report in place of that member's last one about the host.
func (c *Contest) NoteReport(sh *Shard, r Report) {
	c.peers = slices.DeleteFunc(c.peers, func(last Report) bool { return last.Member == r.Member && last.Host == r.Host })
	if r.Objection == role.NoObjection {
		return
	}
	c.peers = append(c.peers, r)
	if r.Objection == role.ContestedAndStale {
		c.markStale(sh.Servers.Find(r.Host), r.Timeline, r.At, true)
	}
}

// isCurrent reports whether a report is a recent one about the latest promotion.
func (sh *Shard) isCurrent(r Report) bool {
	return r.Timeline == sh.Timeline && sh.Now.Sub(r.At) < ReportTTL
}

// holdingPeer is Facts.HoldingPeer.
func (c *Contest) holdingPeer(sh *Shard, s *Server) string {
	for _, r := range c.peers {
		if sh.isCurrent(r) && (r.Objection == role.Contested || c.isStale(s)) {
			return r.Member
		}
	}
	return ""
}

// awaitedPeer is Facts.AwaitedPeer. A member that is cut off from the old primary would otherwise elect the promoted server for the whole fleet.
func (c *Contest) awaitedPeer(sh *Shard) string {
	theirs := sh.PeerPrimary
	old := cmp.Or(sh.Servers.Find(theirs.Host), sh.Servers.Find(sh.OwnPrimary.Host))
	if old == nil || old.AwaySince.IsZero() || sh.Now.Sub(c.since) >= probeTimeout {
		return ""
	}
	if c.isReplaced(sh, theirs.Timeline) && theirs.Seen.After(old.AwaySince) && c.since.Sub(theirs.Seen) < ReportTTL {
		return theirs.Member
	}
	return ""
}
