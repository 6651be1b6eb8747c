package cluster

import (
	"encoding/binary"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"fencepost/cluster/evidence"
	"fencepost/cluster/fleetorders"
	"fencepost/cluster/membership"
	"fencepost/internal/config"
)

// This file keeps the roster current, and exchanges the roster and the fleet orders with the other members.

// newMemberGrace is how long a newcomer that has joined through another member may take to come into contact with this member, before it
// counts as missing. It is shorter than PauseLease, so a switchover notices the missing newcomer before the newcomer's writes resume.
const newMemberGrace = time.Second

func (f *fleet) isInContact(boot evidence.Boot) bool {
	m := f.roster.byBoot[boot]
	return boot == f.cfg.Boot || m != nil && m.state == Alive
}

// missingMembers returns the members that are out of contact without having left. unknown is the number of further members that fleet_size
// expects and that were never seen.
func (f *fleet) missingMembers() (missing []membership.Entry, unknown int) {
	f.store.withRoll(func(r *membership.Roster) {
		missing, unknown = r.MissingMembers(f.isInContact), r.CountNeverSeenMembers(f.cfg.Size)
	})
	return missing, unknown
}

// silentMembers returns the members that have fallen silent without leaving, the most recent first. Members that have left are excluded,
// because their addresses may soon belong to another fleet.
func (f *fleet) silentMembers() []*member {
	missing, _ := f.missingMembers()
	var all []*member
	for _, e := range missing {
		if m := f.roster.byBoot[e.Boot]; m != nil {
			all = append(all, m)
		}
	}
	slices.SortStableFunc(all, func(a, b *member) int { return b.since.Compare(a.since) })
	return all
}

// effectiveFleetSize returns an upper bound on the fleet's size, given the number of members that are in contact. Beyond fleet_size, a
// missing member counts only until a new member replaces it. Otherwise the entries of a series of crashes would outnumber a healthy fleet.
func (f *fleet) effectiveFleetSize(inContact int) int {
	return max(f.cfg.Size, inContact+len(f.roster.tooOldMembers())+f.roster.vacancies)
}

// quorum returns how many members, including this one, must be in contact for this member not to be isolated. That is half of the fleet,
// rounded up, and at least two. It returns 0 if isolation does not stop writes, or if the fleet is too small for that.
func (f *fleet) quorum() int {
	missing, unknown := f.missingMembers()
	inContact := 1 + len(f.roster.reached())
	size := inContact + len(missing)
	switch f.cfg.Isolated {
	case config.IsolatedFence:
		size = min(size+unknown, f.effectiveFleetSize(inContact))
		if size < 2 {
			return 0
		}
	case config.IsolatedAuto:
		// Members that were never seen do not count, because a blocked port or a wrong fleet_size must not stop writes. A process that has
		// not joined yet knows the missing members from a state file. Nobody has replaced those, so a restart does not lift the fence.
		if f.joined {
			size = min(size, f.effectiveFleetSize(inContact))
		}
		if size < 3 { // One of two members cannot tell whether it is cut off or the survivor.
			return 0
		}
	default:
		return 0
	}
	return max(2, (size+1)/2)
}

// countFormerPeers notes how many members were alive when a shard's state file was written last.
func (f *fleet) countFormerPeers(msg *Subscribe) {
	isOnRoster := func(addr netip.AddrPort) bool {
		return slices.ContainsFunc(msg.Missing, func(e membership.Entry) bool { return e.Addr == addr })
	}
	f.formerPeers = max(f.formerPeers, len(slices.DeleteFunc(slices.Clone(msg.Members), isOnRoster)))
}

// quorumAtStart is like quorum, but also counts the members that an earlier process knew as alive. A partition may have begun while this
// member was down. It returns 0 once this member has joined its fleet.
func (f *fleet) quorumAtStart() int {
	missing, _ := f.missingMembers()
	size := 1 + len(missing) + f.formerPeers
	if f.cfg.Isolated != config.IsolatedAuto || f.joined || size < 3 {
		return 0
	}
	return (size + 1) / 2
}

// recordLiveMembers records every live member in the membership.Roster.
func (f *fleet) recordLiveMembers(now time.Time) {
	f.store.withRoll(func(r *membership.Roster) {
		for _, m := range f.roster.byName {
			lockUse := membership.NoLivenessLocks
			if m.IsMarked {
				lockUse = membership.UsesLivenessLocks
			}
			if m.state == Alive || m.runsTooOld {
				r.RecordAlive(now, m.Boot, m.Member, m.node.addr, lockUse)
			}
		}
		r.MarkCompleteIfSizeReached(f.cfg.Size)
	})
}

func (f *fleet) maintainRoster(now time.Time) {
	f.recordLiveMembers(now)
	maps.DeleteFunc(f.arriving, func(_ evidence.Boot, until time.Time) bool { return now.After(until) })
	missing, _ := f.missingMembers()
	f.roster.vacancies = min(f.roster.vacancies, len(missing)) // A member that was dismissed or is presumed dead needs no replacement.
	// If an isolated member let the others' entries expire, it would take itself for the whole fleet and write again.
	if isIsolated := 1+len(f.roster.reached()) < f.quorum(); !isIsolated {
		f.store.withRoll(func(r *membership.Roster) { r.DropExpired(now) })
	}
}

// mergeRosterAndOrders merges another member's encoded roster and fleet orders into this member's.
func (f *fleet) mergeRosterAndOrders(now time.Time, encoded []byte) {
	if len(encoded) == 0 {
		return
	}
	a, err := decodeRosterAndOrders(encoded, now)
	if err != nil {
		f.counts.skipped++
		f.journal.note(zerolog.WarnLevel, "unreadable records were skipped: another version, or corrupt", err.Error())
		return
	}
	isCorrected := false
	f.store.withRoll(func(r *membership.Roster) {
		for _, e := range a.roster.Entries {
			if _, isKnown := r.Get(e.Boot); !isKnown && now.Sub(e.UpdatedAt) < PauseLease {
				f.arriving[e.Boot] = now.Add(newMemberGrace)
			}
		}
		isCorrected = r.Merge(now, a.roster)
		r.MarkCompleteIfSizeReached(f.cfg.Size)
	})
	f.store.orders.merge(now, a.orders)
	if isCorrected {
		f.sendRosterAndOrders(f.store.annex(now), f.roster.others()...)
	}
}

// sendRosterAndOrders sends an encoded rosterAndOrders to the given members at once. If a message is lost, a later push/pull delivers the
// same data.
func (f *fleet) sendRosterAndOrders(encoded []byte, to ...*member) {
	if f.link == nil {
		return
	}
	message := evidence.AppendExtraPayload(append([]byte{evidenceMessage}, evidence.Header()...), encoded)
	for _, m := range to {
		f.link.write(m, 0, message)
	}
}

// sendOrdersToNewMember sends a newcomer the fleet orders that are in force or have just ended. The newcomer may have joined through a
// member that did not know them all.
func (f *fleet) sendOrdersToNewMember(now time.Time, m *member) {
	orders := slices.DeleteFunc(f.store.orders.all(), func(o fleetorders.Order) bool {
		return o.Stage != fleetorders.InForce && now.Sub(o.UpdatedAt) > relookup
	})
	if len(orders) > 0 {
		f.sendRosterAndOrders(rosterAndOrders{orders: orders}.encode(now), m)
	}
}

// rosterDigest returns the digest of this member's roster, which is appended to a request. A member with a different digest adds its roster
// to the answer, so the requester learns which members it has not asked.
func (f *fleet) rosterDigest() (digest []byte) {
	f.store.withRoll(func(r *membership.Roster) { digest = binary.BigEndian.AppendUint64(nil, r.PresentMembersDigest()) })
	return digest
}

// handleMemberLeaving handles the goodbye of a member whose last client has gone. It records the departure, and pending operations stop
// waiting for that member.
func (f *fleet) handleMemberLeaving(now time.Time, from *member) {
	from.farewell = true
	from.runsTooOld = false
	if from.state == Dead {
		from.state = Left
		f.logGone(from) // The goodbye arrived late, so the log has already called this member dead.
	}
	f.store.withRoll(func(r *membership.Roster) { r.RecordDeparture(now, from.Boot) })
	for _, id := range slices.Sorted(maps.Keys(f.requests)) {
		r := f.requests[id]
		if r.reply != nil {
			r.answers = slices.DeleteFunc(r.answers, func(a *Answer) bool { return a.Boot == from.Boot })
			delete(r.waits, from.Boot)
			f.finish(id)
		}
	}
}

// dismissMember records that the missing members with the given name are gone for good, and informs the other members. A member is missing
// if it is out of contact without having left. If none has that name, it instead dismisses one of the members that fleet_size expects and
// that were never seen, if there is any.
func (f *fleet) dismissMember(now time.Time, name string) {
	missing, unknown := f.missingMembers()
	missing = slices.DeleteFunc(missing, func(e membership.Entry) bool { return e.Name != name })
	f.store.withRoll(func(r *membership.Roster) {
		for _, e := range missing {
			r.RecordDeparture(now, e.Boot)
		}
		if len(missing) == 0 && unknown > 0 {
			r.DismissNeverSeenMember(now, name[:min(len(name), maxMemberName)])
		}
		r.MarkCompleteIfSizeReached(f.cfg.Size)
	})
	f.cfg.Log.Info().Str("member", name).Msg("fleet: member dismissed")
	f.sendRosterAndOrders(f.store.annex(now), f.roster.others()...)
}
