// Package membership tracks which processes belong to a fleet, and so may be writing. It is pure.
//
// A run is one process of a member, from its start to its exit, and is identified by its Boot. The roster has an entry for each run. A run
// that has not left is alive for the members that are in contact with it, and missing for the other members.
//
//	unknown --a member is in contact with it--> present
//	present --it says goodbye, an operator dismisses it, or another run answers at its address--> left
//	present --the servers do not show its liveness lock--> left, and presumed dead
//	left    --it answers again, or it was presumed dead and its liveness lock comes back--> present
//	any     --nobody has been in contact with it or seen its liveness lock for an hour--> unknown
//
// Members always exchange the whole roster. So whoever learns that a member has left also learns who had joined through that member.
package membership

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"net/netip"
	"slices"
	"sort"
	"time"

	"fencepost/cluster/evidence"
)

const (
	// EntryTTL is how long a run stays on the roster after the last contact.
	EntryTTL = time.Hour
	// MaxDepartedEntries bounds the entries of runs that have left. An entry that is dropped early can only come back as missing, which is
	// safe.
	MaxDepartedEntries = 256
	// MaxPresentEntries bounds the entries of runs that have not left. It is twice the largest fleet_size.
	MaxPresentEntries = 2000
	// lateAnswerWindow is how long a process may still answer after its goodbye.
	lateAnswerWindow = 10 * time.Second
)

// Entry is the roster's record of one run, that is, of one process from its start to its exit.
type Entry struct {
	Boot evidence.Boot
	Name string
	Addr netip.AddrPort
	// PresenceChanges counts how often the run has left or returned, so it is odd while the run has left. Of two entries for one run, the
	// entry with the higher count is the newer.
	PresenceChanges uint32
	// UpdatedAt is when the run left. If it has not left, UpdatedAt is when some member was last in contact with it. UndoPresumeDead and
	// PostponeExpiry also move it forward, because the run's liveness lock was seen.
	UpdatedAt time.Time
	LockUse   LivenessLockUse
}

// LivenessLockUse says whether a member's process can be taken to have ended when its liveness lock is absent. That is the advisory lock by
// which it shows that it is connected to a server. The numeric values are sent between members.
type LivenessLockUse uint8

const (
	// LockUseUnknown is the value of an entry from a state file of version 0.5, which lacks the field.
	LockUseUnknown LivenessLockUse = iota
	// UsesLivenessLocks means that the run holds its liveness lock on all its servers. If such a run has left, it is presumed dead because
	// its lock disappeared.
	UsesLivenessLocks
	// NoLivenessLocks means that the run could not take its lock, or has left without being presumed dead.
	NoLivenessLocks
)

// HasLeft reports whether the entry's process has left the fleet, or is presumed dead, and so is taken to write no more.
func (e Entry) HasLeft() bool { return e.PresenceChanges%2 == 1 }

// Snapshot is a copy of a roster, in the form that members exchange.
type Snapshot struct {
	// IsComplete is true if the roster names the whole fleet, so that no further members are expected because of fleet_size.
	IsComplete bool
	Entries    []Entry
}

// Roster is one member's list of the fleet's processes, with an entry for each run (one process from its start to its exit). It is not safe
// for concurrent use.
type Roster struct {
	self       evidence.Boot
	began      time.Time
	entries    []*Entry // sorted by Boot
	isComplete bool
	isLeaving  bool // This member itself has said goodbye.
}

// NewRoster returns the empty roster of a process that is starting.
func NewRoster(now time.Time, self evidence.Boot) *Roster {
	return &Roster{self: self, began: now}
}

// RecordAlive notes that the process identified by boot counts as alive. That information may be stale, so it does not bring back a process
// that has left the fleet.
func (r *Roster) RecordAlive(now time.Time, boot evidence.Boot, name string, addr netip.AddrPort, lockUse LivenessLockUse) {
	e := r.find(boot)
	if e == nil {
		r.add(Entry{Boot: boot, Name: name, Addr: addr, UpdatedAt: now, LockUse: lockUse})
	} else if !e.HasLeft() {
		e.UpdatedAt = now
		e.LockUse = lockUse
	}
}

// RecordDirectAnswer notes that the process identified by boot has itself just answered. If it had left the fleet, it counts as present
// again. The exception is a process other than this one that left within lateAnswerWindow.
//
// Only one process can listen on an address, so any other process at the same address is recorded as having left. The result is true if any
// process has left or returned because of this call.
func (r *Roster) RecordDirectAnswer(now time.Time, boot evidence.Boot) (isChanged bool) {
	e := r.find(boot)
	if e == nil || r.isLeaving {
		return false
	}
	if e.HasLeft() {
		if boot != r.self && now.Sub(e.UpdatedAt) < lateAnswerWindow {
			return false
		}
		e.PresenceChanges++
		isChanged = true
	}
	e.UpdatedAt = now
	for _, other := range r.entries {
		if other != e && other.Addr == e.Addr && !other.HasLeft() {
			r.RecordDeparture(now, other.Boot)
			isChanged = true
		}
	}
	return isChanged
}

// RecordDeparture notes that the process identified by boot has left the fleet, and writes no more.
func (r *Roster) RecordDeparture(now time.Time, boot evidence.Boot) {
	if e := r.find(boot); e != nil && !e.HasLeft() {
		e.PresenceChanges++
		e.UpdatedAt = now
		e.LockUse = NoLivenessLocks
	}
}

// PresumeDeadAfterLockLoss records that a process has left the fleet, because the servers no longer show its liveness lock (an advisory lock). Unlike a
// dismissal by an operator, this is reversed by UndoPresumeDead if the lock comes back.
func (r *Roster) PresumeDeadAfterLockLoss(now time.Time, boot evidence.Boot) {
	if e := r.find(boot); e != nil && !e.HasLeft() {
		e.PresenceChanges++
		e.UpdatedAt = now
	}
}

// UndoPresumeDead makes a process that was presumed dead count as missing again: still in the fleet, but out of contact.
func (r *Roster) UndoPresumeDead(now time.Time, boot evidence.Boot) {
	if e := r.find(boot); e != nil && e.HasLeft() {
		e.PresenceChanges++
		e.UpdatedAt = now
	}
}

// PostponeExpiry keeps the entry of a process that is out of contact from expiring while a server still shows its liveness lock. It leaves
// UpdatedAt well in the past, so that the entry does not look like a newcomer's.
func (r *Roster) PostponeExpiry(now time.Time, boot evidence.Boot) {
	if e := r.find(boot); e != nil && now.Sub(e.UpdatedAt) > EntryTTL/2 {
		e.UpdatedAt = now.Add(-EntryTTL / 4)
	}
}

// RecordOwnDeparture notes that this member has left the fleet, after its last client has gone.
func (r *Roster) RecordOwnDeparture(now time.Time) {
	r.RecordDeparture(now, r.self)
	r.isLeaving = true
}

// DismissNeverSeenMember stops expecting one of the members that CountNeverSeenMembers counts. To do so, it adds an entry with the given
// name, and marks that entry as having left.
func (r *Roster) DismissNeverSeenMember(now time.Time, name string) {
	digest := sha256.Sum256([]byte(name))
	boot := evidence.Boot(digest[:])
	r.RecordAlive(now, boot, name, netip.AddrPort{}, NoLivenessLocks)
	r.RecordDeparture(now, boot)
}

// Merge merges another member's roster into r. As long as no size limit is reached, the order and the number of merges make no difference.
// It reports whether this member had to correct its own entry, or another entry at its address. The caller should then send the roster to
// the other members at once.
func (r *Roster) Merge(now time.Time, other Snapshot) (isCorrected bool) {
	r.isComplete = r.isComplete || other.IsComplete
	for _, e := range other.Entries {
		own := r.find(e.Boot)
		switch {
		case own == nil && now.Sub(e.UpdatedAt) < EntryTTL:
			r.add(e)
		case own != nil:
			*own = newerEntry(*own, e)
		}
	}
	isCorrected = r.RecordDirectAnswer(now, r.self)
	r.trim()
	return isCorrected
}

// newerEntry returns the newer of two entries for one process.
func newerEntry(a, b Entry) Entry {
	if cmp.Or(cmp.Compare(b.PresenceChanges, a.PresenceChanges), b.UpdatedAt.Compare(a.UpdatedAt)) > 0 {
		return b
	}
	return a
}

// MarkCompleteIfSizeReached stops expecting further members once the roster has size different names. size is fleet_size.
func (r *Roster) MarkCompleteIfSizeReached(size int) {
	r.isComplete = r.CountNeverSeenMembers(size) == 0
}

// CountNeverSeenMembers returns how many members a fleet_size of size still expects, beyond the names on the roster. It returns 0 once the
// roster is complete.
func (r *Roster) CountNeverSeenMembers(size int) int {
	if r.isComplete {
		return 0
	}
	names := map[string]bool{}
	for _, e := range r.entries {
		names[e.Name] = true
	}
	return max(0, size-len(names))
}

// DropExpired removes the entries that have not been updated for EntryTTL. Once this process has run for EntryTTL, it also stops expecting
// the members that it has never seen.
func (r *Roster) DropExpired(now time.Time) {
	r.isComplete = r.isComplete || now.Sub(r.began) >= EntryTTL
	r.entries = slices.DeleteFunc(r.entries, func(e *Entry) bool { return now.Sub(e.UpdatedAt) >= EntryTTL })
	r.trim()
}

func (r *Roster) trim() {
	if len(r.entries) <= MaxDepartedEntries {
		return
	}
	var left, present []*Entry
	for _, e := range r.entries {
		if e.HasLeft() {
			left = append(left, e)
		} else {
			present = append(present, e)
		}
	}
	r.keepLatest(left, MaxDepartedEntries)
	r.keepLatest(present, MaxPresentEntries)
}

func (r *Roster) keepLatest(entries []*Entry, limit int) {
	if len(entries) <= limit {
		return
	}
	slices.SortFunc(entries, func(a, b *Entry) int {
		return cmp.Or(b.UpdatedAt.Compare(a.UpdatedAt), bytes.Compare(a.Boot[:], b.Boot[:]))
	})
	for _, e := range entries[limit:] {
		i, _ := r.search(e.Boot)
		r.entries = slices.Delete(r.entries, i, i+1)
	}
}

func (r *Roster) search(boot evidence.Boot) (index int, isFound bool) {
	return sort.Find(len(r.entries), func(i int) int { return bytes.Compare(boot[:], r.entries[i].Boot[:]) })
}

func (r *Roster) find(boot evidence.Boot) *Entry {
	if i, ok := r.search(boot); ok {
		return r.entries[i]
	}
	return nil
}

func (r *Roster) add(e Entry) {
	i, _ := r.search(e.Boot)
	r.entries = slices.Insert(r.entries, i, &e)
}

// Get returns the entry of the process identified by boot.
func (r *Roster) Get(boot evidence.Boot) (Entry, bool) {
	if e := r.find(boot); e != nil {
		return *e, true
	}
	return Entry{}, false
}

// Snapshot returns all entries, in the order of their boot identifiers.
func (r *Roster) Snapshot() Snapshot {
	c := Snapshot{IsComplete: r.isComplete, Entries: make([]Entry, 0, len(r.entries))}
	for _, e := range r.entries {
		c.Entries = append(c.Entries, *e)
	}
	return c
}

// MissingMembers returns the processes that have not left the fleet and are out of contact, and so may be writing unseen.
func (r *Roster) MissingMembers(isInContact func(evidence.Boot) bool) []Entry {
	return slices.DeleteFunc(r.Snapshot().Entries, func(e Entry) bool { return e.HasLeft() || isInContact(e.Boot) })
}

// PresentMembersDigest returns a digest of the processes that have not left the fleet, so that two rosters can be compared. Boot
// identifiers are random, so their sum will do.
func (r *Roster) PresentMembersDigest() (sum uint64) {
	for _, e := range r.entries {
		if !e.HasLeft() {
			sum += binary.BigEndian.Uint64(e.Boot[:])
		}
	}
	return sum
}
