package cluster

import (
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"fencepost/cluster/evidence"
	"fencepost/cluster/roll"
	"fencepost/cluster/standing"
)

// This file keeps the roll current, and exchanges it and the standing orders with the other members.

// arrivalTime is how long a member that has just joined another one may take to come into contact with this one. It is shorter than
// PauseLease, so a switchover misses the newcomer before that one's writes resume.
const arrivalTime = time.Second

func (f *fleet) isInContact(boot evidence.Boot) bool {
	m := f.roster.byBoot[boot]
	return boot == f.cfg.Boot || m != nil && m.state == Alive
}

// absent returns the missing members, and how many more are expected and not known by name.
func (f *fleet) absent() (missing []roll.Entry, unknown int) {
	f.store.withRoll(func(r *roll.Roll) { missing, unknown = r.Missing(f.isInContact), r.Unknown(f.cfg.Size) })
	return missing, unknown
}

// unheard are the members that have fallen silent and have not left, the latest first. The address of one that has left may soon belong
// to another fleet.
func (f *fleet) unheard() []*member {
	missing, _ := f.absent()
	var all []*member
	for _, e := range missing {
		if m := f.roster.byBoot[e.Boot]; m != nil {
			all = append(all, m)
		}
	}
	slices.SortStableFunc(all, func(a, b *member) int { return b.since.Compare(a.since) })
	return all
}

// fullSize is the most members that count, given how many are heard. Beyond fleet_size, a missing member counts only until another takes
// its place. Otherwise a series of crashes would outnumber a healthy fleet.
func (f *fleet) fullSize(heard int) int { return max(f.cfg.Size, heard+f.roster.vacancies) }

// quorum is how many members have to be heard, this one included: half of them, and another one; 0 if that does not matter.
func (f *fleet) quorum() int {
	if !f.cfg.Fence {
		return 0
	}
	missing, unknown := f.absent()
	heard := 1 + len(f.roster.reached())
	size := min(f.fullSize(heard), heard+len(missing)+unknown)
	if size < 2 {
		return 0
	}
	return max(2, (size+1)/2)
}

// noteContacts enters the members that are alive.
func (f *fleet) noteContacts(now time.Time) {
	f.store.withRoll(func(r *roll.Roll) {
		for _, m := range f.roster.byName {
			marking := roll.Unmarked
			if m.IsMarked {
				marking = roll.Marked
			}
			if m.state == Alive {
				r.Seen(now, m.Boot, m.Member, m.node.addr, marking)
			}
		}
		r.Expect(f.cfg.Size)
	})
}

func (f *fleet) tickRoll(now time.Time) {
	f.noteContacts(now)
	maps.DeleteFunc(f.arriving, func(_ evidence.Boot, until time.Time) bool { return now.After(until) })
	missing, _ := f.absent()
	f.roster.vacancies = min(f.roster.vacancies, len(missing)) // A member that was dismissed or written off needs no replacement.
	// An isolated member that wrote the others off would take itself for the whole fleet, and write again.
	if isIsolated := 1+len(f.roster.reached()) < f.quorum(); !isIsolated {
		f.store.withRoll(func(r *roll.Roll) { r.Expire(now) })
	}
}

// heardAnnex merges another member's roll and orders. It reports false if there are none that it can read.
func (f *fleet) heardAnnex(now time.Time, encoded []byte) bool {
	if len(encoded) == 0 {
		return false
	}
	a, err := decodeAnnex(encoded, now)
	if err != nil {
		f.counts.skipped++
		f.journal.note(zerolog.WarnLevel, "unreadable records were skipped: another version, or corrupt", err.Error())
		return false
	}
	isCorrected := false
	f.store.withRoll(func(r *roll.Roll) {
		for _, e := range a.roll.Entries {
			if _, isKnown := r.Get(e.Boot); !isKnown && now.Sub(e.At) < PauseLease {
				f.arriving[e.Boot] = now.Add(arrivalTime)
			}
		}
		isCorrected = r.Merge(now, a.roll)
		r.Expect(f.cfg.Size)
	})
	f.store.orders.merge(now, a.orders)
	if isCorrected {
		f.sendAnnex(f.store.annex(now), f.roster.others()...)
	}
	return true
}

// sendAnnex sends an annex at once. What is lost comes with a later push/pull.
func (f *fleet) sendAnnex(encoded []byte, to ...*member) {
	if f.link == nil {
		return
	}
	message := evidence.AppendAnnex(append([]byte{evidenceMessage}, evidence.Header()...), encoded)
	for _, m := range to {
		f.link.write(m, 0, message)
	}
}

// welcome tells a newcomer of the pauses that are in force or have just ended. It may have joined through a member that knew less.
func (f *fleet) welcome(now time.Time, m *member) {
	orders := slices.DeleteFunc(f.store.orders.all(), func(o standing.Order) bool {
		return o.Stage != standing.InForce && now.Sub(o.At) > relookup
	})
	if len(orders) > 0 {
		f.sendAnnex(annex{orders: orders}.encode(now), m)
	}
}

// rollDigest follows a request. A member with another digest adds its roll to the answer, so the asker learns whom it has not asked.
func (f *fleet) rollDigest() (digest []byte) {
	f.store.withRoll(func(r *roll.Roll) { digest = binary.BigEndian.AppendUint64(nil, r.Digest()) })
	return digest
}

// farewellArrived stops waiting for a member whose last client has gone.
func (f *fleet) farewellArrived(now time.Time, from *member) {
	from.farewell = true
	if from.state == Dead {
		from.state = Left
		f.logGone(from) // The goodbye was overtaken, so the log has called this member dead.
	}
	f.store.withRoll(func(r *roll.Roll) { r.Leave(now, from.Boot) })
	for _, id := range slices.Sorted(maps.Keys(f.requests)) {
		r := f.requests[id]
		if r.reply != nil {
			r.answers = slices.DeleteFunc(r.answers, func(a *Answer) bool { return a.Boot == from.Boot })
			delete(r.waits, from.Boot)
			f.finish(id)
		}
	}
}

func (f *fleet) dismiss(now time.Time, name string) {
	missing, unknown := f.absent()
	missing = slices.DeleteFunc(missing, func(e roll.Entry) bool { return e.Name != name })
	f.store.withRoll(func(r *roll.Roll) {
		for _, e := range missing {
			r.Leave(now, e.Boot)
		}
		if len(missing) == 0 && unknown > 0 {
			r.DismissUnknown(now, name[:min(len(name), maxMemberName)])
		}
		r.Expect(f.cfg.Size)
	})
	f.cfg.Log.Info().Str("member", name).Msg("fleet: member dismissed")
	f.sendAnnex(f.store.annex(now), f.roster.others()...)
}
