package election

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"fencepost/internal/role"
)

// HostRow is what is known about a host, for people. It is a copy.
type HostRow struct {
	Host     role.Host
	Name     string   // as configured
	Role     HostRole // as configured
	Elected  bool
	Strength role.Strength
	// Last answer, whatever it said; Asked is zero if there was none. Evidence is the last writable one.
	Last, Evidence role.Observation
	Age            time.Duration // of Last, since it was asked for; 0 without it
	Cause          role.Cause    // of the demotion, if Strength is Demoted
	Why            string        // why Strength is not Proven, as "it ..."; "" if it is
	Objection      string        // what else speaks against it, as "its ..." or "it ..."; "" for nothing
	Failure        role.Fact     // the last loss, failed connect or senseless answer
	Heard          time.Time     // when it sent something last; zero: never
	Foreign        bool          // of another cluster: not to be used for reads either
	AddressGone    bool
	Outranked      bool // it is not elected, and the fleet has another server as the primary of its timeline
	Withheld       bool // it is kept from the writes because its promotion is contested, or because it is a copy that has lost
	Pending        bool // it has neither answered nor failed yet
	Only           bool // the shard has no other server
	// Tolerated: it counts as writable although it is read-only by its own settings. Reader: it does not, and nothing else speaks against it.
	Tolerated, Reader bool
	// WhyNotTolerated says why a Reader is not elected, as a clause that can follow "because". It may be "" until the host's next answer.
	WhyNotTolerated string
}

// Hosts are all hosts in the order of the list.
func (m *Machine) Hosts(now time.Time) []HostRow {
	rows := make([]HostRow, 0, len(m.hosts))
	for _, h := range m.hosts {
		last := h.rec.Last()
		row := HostRow{
			Host: h.Host, Name: h.Name, Role: h.Role, Elected: h == m.elected, Strength: h.rec.Strength(now, m.cfg.TTL),
			Last: last, Evidence: h.rec.Evidence(), Why: h.rec.Why(now, m.cfg.TTL),
			Objection: cmp.Or(m.objection(h), m.holdVerdict(h).Why), Failure: h.rec.Failure(), Heard: h.rec.Heard(), Foreign: h.isForeign, AddressGone: h.leftDNS,
			Pending: !h.wasProbed, Outranked: h != m.elected && m.seats.bars(now, m.cfg.SeatTTL(), h),
			Only: m.hosts.isOnlyServer(h), Tolerated: m.toleratesReadOnly(h, last), Reader: isReadOnlyCandidate(m, h),
		}
		row.Withheld = h != m.elected && m.holdVerdict(h).FleetObjection != role.NoObjection
		row.WhyNotTolerated = m.whyReadOnlyCandidateRefused(h)
		if !last.Asked.IsZero() {
			row.Age = now.Sub(last.Asked)
		}
		if row.Objection == row.Why {
			row.Objection = ""
		}
		if row.Strength == role.Demoted {
			_, row.Cause, _ = h.rec.Demotion()
		}
		rows = append(rows, row)
	}
	return rows
}

// Last is the latest answer of a host, whatever it said; Asked is zero if there was none.
func (m *Machine) Last(name role.Host) role.Observation {
	if h := m.findHost(name); h != nil {
		return h.rec.Last()
	}
	return role.Observation{}
}

// Explain says what is known about each host that could be the primary, for the error of who waits for one.
func (m *Machine) Explain(now time.Time) (facts role.Facts) {
	for _, h := range m.hosts {
		if !h.canRaiseFloor() {
			continue
		}
		f := h.rec.Against(now, m.cfg.TTL)
		switch objection := cmp.Or(m.objection(h), m.holdVerdict(h).Why); {
		case !m.hosts.roleAllowsElection(h):
			f = role.Fact{Why: objection}
		case objection != "" && objection != f.Why: // to what it said of itself
			f = role.Fact{At: h.rec.Evidence().Asked, Why: objection}
		case f.Why == "":
			f = role.Fact{At: h.rec.Evidence().Asked, Why: "it is writable"}
		}
		f.Why = fmt.Sprintf("%s: %s", h.Host, f.Why)
		f.IsRestated = true
		facts = append(facts, f)
		if why := m.whyReadOnlyCandidateRefused(h); why != "" {
			facts = append(facts, role.Fact{Why: fmt.Sprintf("clients are not sent to the read-only primary %s, because %s", h.Host, why)})
		}
	}
	if o, ok := LatestObservation(m.FloorObservations()); ok && m.elected == nil && o.Verdict == role.InRecovery {
		facts = append(facts, role.Fact{At: o.Asked, Why: describePromotion(o)})
	}
	if why := m.WhyFirstElectionWaits(); why != "" {
		facts = append(facts, role.Fact{Why: why})
	}
	if len(m.conflict.Hosts) > 0 {
		facts = append(facts, role.Fact{Why: "several servers are writable on one timeline (on_two_writers)"})
	}
	if m.elected == nil && m.seats.rules(m.now, m.cfg.SeatTTL()) {
		facts = append(facts, role.Fact{Why: m.seats.why()})
	}
	if m.elected == nil && m.isReadingFleetBacklog() {
		facts = append(facts, role.Fact{Why: "this member was stalled, and must first read the messages that the others sent in the meantime"})
	}
	if m.elected == nil && m.standing.isAwaitingFleetReport(now) {
		facts = append(facts, role.Fact{Why: "this member was absent when FORGET was run, and waits to learn which cluster the others serve"})
	}
	if m.dissent != "" {
		facts = append(facts, role.Fact{Why: "the hosts belong to different clusters: " + m.dissent})
	}
	if facts == nil {
		return role.Facts{{Why: "no host of the shard could be its primary"}}
	}
	return facts
}

// Disagreement names two hosts that belong to different clusters while the shard's is not known; "" for none.
func (m *Machine) Disagreement() string { return m.dissent }

// Outnumbered reports whether the shard's identifier rests on one server, and several hosts belong to another cluster.
func (m *Machine) Outnumbered() bool { return m.outnumberingSystemID() != 0 }

// BehindFloor reports whether nobody is elected although a host says that it is writable, because its timeline is below
// the floor, it was overtaken, or it belongs to another cluster: what FORGET is for. What a host said before it failed does not count.
func (m *Machine) BehindFloor() bool {
	if m.elected != nil {
		return false
	}
	return slices.ContainsFunc(m.hosts, func(h *host) bool {
		last := h.rec.Last()
		return m.hosts.roleAllowsElection(h) && last.Verdict == role.Writable && h.rec.Failure().At.Before(last.Asked) &&
			(h.isForeign || last.Timeline < m.effectiveFloor() || h.isOvertaken(m.now) || m.lineage.isUnrelatedClone(h))
	})
}

// FindsAnotherCluster reports whether all hosts have answered as servers of another cluster, and one of them is writable. That is how
// a database looks that was made anew. A silent host may be the known cluster's primary. An identifier from the settings may never
// have been right, so it does not count.
func (m *Machine) FindsAnotherCluster() bool {
	mayBeOfKnownCluster := func(h *host) bool { return !h.isForeign }
	fleetHasPrimary := m.seats.rules(m.now, m.cfg.SeatTTL())
	mayStillExist := fleetHasPrimary || slices.ContainsFunc(m.hosts.roleChecked(), mayBeOfKnownCluster)
	return m.cfg.SystemID == 0 && m.BehindFloor() && !mayStillExist
}
