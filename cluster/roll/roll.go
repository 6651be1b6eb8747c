// Package roll says which processes belong to a fleet, and so may be writing. It is pure.
//
// The roll has an entry for each run of a process. A run that has not left is alive for the members that are in contact with it, and
// missing for the others.
//
//	unknown --a member is in contact with it--> present
//	present --it says goodbye, an operator dismisses it, or another run answers at its address--> left
//	present --the servers do not show its mark--> left, and written off
//	left    --it answers again, or it was written off and its mark comes back--> present
//	any     --nobody has been in contact with it or seen its mark for an hour--> unknown
//
// Members always exchange the whole roll. So whoever learns that a member has left also learns who had joined through that member.
package roll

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
	// Patience is how long a run stays on the roll after the last contact.
	Patience = time.Hour
	// MaxLeft bounds the entries that have left. One that is dropped early can only come back as missing, which is safe.
	MaxLeft = 256
	// MaxPresent bounds the others. It is twice the largest fleet_size.
	MaxPresent = 2000
	// lastAnswers is how long a process may still answer after its goodbye.
	lastAnswers = 10 * time.Second
)

// Entry is one run of one process.
type Entry struct {
	Boot evidence.Boot
	Name string
	Addr netip.AddrPort
	// Changes counts how often the run has left or returned. The entry with the higher count is the later one.
	Changes uint32
	// At is when it left, or else when some member was last in contact with it.
	At      time.Time
	Marking Marking
}

// Marking says whether the absence of a run's mark shows that it has ended. The values travel between members.
type Marking uint8

const (
	// MarkingUntold is that of an entry which a member of version 0.5 has passed on.
	MarkingUntold Marking = iota
	// Marked is a run that marks all its servers. If it has left, it was written off by that.
	Marked
	// Unmarked is an older release, a run that could not mark, or one that has left in another way.
	Unmarked
)

// HasLeft reports whether the run is known to write no more.
func (e Entry) HasLeft() bool { return e.Changes%2 == 1 }

// Copy is a roll as it travels between members.
type Copy struct {
	// IsLearnt says that the roll names the whole fleet, so that fleet_size no longer counts.
	IsLearnt bool
	Entries  []Entry
}

// Roll is what one member knows. It is not safe for concurrent use.
type Roll struct {
	self      evidence.Boot
	began     time.Time
	entries   []*Entry // sorted by Boot
	isLearnt  bool
	isLeaving bool // This member itself has said goodbye.
}

// New makes the empty roll of a process that starts.
func New(now time.Time, self evidence.Boot) *Roll {
	return &Roll{self: self, began: now}
}

// Seen notes that a run counts as alive. That may be old news, so it does not bring back a run that has left.
func (r *Roll) Seen(now time.Time, boot evidence.Boot, name string, addr netip.AddrPort, marking Marking) {
	e := r.find(boot)
	if e == nil {
		r.add(Entry{Boot: boot, Name: name, Addr: addr, At: now, Marking: marking})
	} else if !e.HasLeft() {
		e.At = now
		e.Marking = marking
	}
}

// Answered notes that a run itself has just answered. Only one process can listen on an address, so earlier runs there have ended.
// It reports whether a run has left or returned by that.
func (r *Roll) Answered(now time.Time, boot evidence.Boot) (isChanged bool) {
	e := r.find(boot)
	if e == nil || r.isLeaving {
		return false
	}
	if e.HasLeft() {
		if boot != r.self && now.Sub(e.At) < lastAnswers {
			return false
		}
		e.Changes++
		isChanged = true
	}
	e.At = now
	for _, other := range r.entries {
		if other != e && other.Addr == e.Addr && !other.HasLeft() {
			r.Leave(now, other.Boot)
			isChanged = true
		}
	}
	return isChanged
}

// Leave notes that another run writes no more.
func (r *Roll) Leave(now time.Time, boot evidence.Boot) {
	if e := r.find(boot); e != nil && !e.HasLeft() {
		e.Changes++
		e.At = now
		e.Marking = Unmarked
	}
}

// WriteOff is Leave for a run whose mark is gone. Unlike an operator's word, that holds only until Recall.
func (r *Roll) WriteOff(now time.Time, boot evidence.Boot) {
	if e := r.find(boot); e != nil && !e.HasLeft() {
		e.Changes++
		e.At = now
	}
}

// Recall makes a run that was written off missing again.
func (r *Roll) Recall(now time.Time, boot evidence.Boot) {
	if e := r.find(boot); e != nil && e.HasLeft() {
		e.Changes++
		e.At = now
	}
}

// Keep prevents the expiry of a missing run whose mark is still there. It does not make the entry look like that of a newcomer.
func (r *Roll) Keep(now time.Time, boot evidence.Boot) {
	if e := r.find(boot); e != nil && now.Sub(e.At) > Patience/2 {
		e.At = now.Add(-Patience / 4)
	}
}

// SayGoodbye notes that this member's last client has gone.
func (r *Roll) SayGoodbye(now time.Time) {
	r.Leave(now, r.self)
	r.isLeaving = true
}

// DismissUnknown enters one of the members that Unknown counts as having left.
func (r *Roll) DismissUnknown(now time.Time, name string) {
	digest := sha256.Sum256([]byte(name))
	boot := evidence.Boot(digest[:])
	r.Seen(now, boot, name, netip.AddrPort{}, Unmarked)
	r.Leave(now, boot)
}

// Merge takes in another member's roll. Within the bounds, the order and the number of merges make no difference.
// It reports whether this member has had to correct what the roll says of it or of its address. The others should learn that at once.
func (r *Roll) Merge(now time.Time, other Copy) (isCorrected bool) {
	r.isLearnt = r.isLearnt || other.IsLearnt
	for _, e := range other.Entries {
		own := r.find(e.Boot)
		switch {
		case own == nil && now.Sub(e.At) < Patience:
			r.add(e)
		case own != nil:
			*own = later(*own, e)
		}
	}
	isCorrected = r.Answered(now, r.self)
	r.trim()
	return isCorrected
}

// later returns the later of two entries of a run. It keeps a Marking that the way through an older member has lost.
func later(a, b Entry) Entry {
	if cmp.Or(cmp.Compare(b.Changes, a.Changes), b.At.Compare(a.At)) > 0 {
		a, b = b, a
	}
	if a.Changes == b.Changes {
		a.Marking = cmp.Or(a.Marking, b.Marking)
	}
	return a
}

// Expect ends the wait for fleet_size members, if that many are on the roll.
func (r *Roll) Expect(size int) { r.isLearnt = r.Unknown(size) == 0 }

// Unknown is how many members of fleet_size this one expects, and does not know by name.
func (r *Roll) Unknown(size int) int {
	if r.isLearnt {
		return 0
	}
	names := map[string]bool{}
	for _, e := range r.entries {
		names[e.Name] = true
	}
	return max(0, size-len(names))
}

// Expire writes off the members, known or not, with which nobody has been in contact for an hour.
func (r *Roll) Expire(now time.Time) {
	r.isLearnt = r.isLearnt || now.Sub(r.began) >= Patience
	r.entries = slices.DeleteFunc(r.entries, func(e *Entry) bool { return now.Sub(e.At) >= Patience })
	r.trim()
}

func (r *Roll) trim() {
	if len(r.entries) <= MaxLeft {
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
	r.keepLatest(left, MaxLeft)
	r.keepLatest(present, MaxPresent)
}

func (r *Roll) keepLatest(entries []*Entry, limit int) {
	if len(entries) <= limit {
		return
	}
	slices.SortFunc(entries, func(a, b *Entry) int { return cmp.Or(b.At.Compare(a.At), bytes.Compare(a.Boot[:], b.Boot[:])) })
	for _, e := range entries[limit:] {
		i, _ := r.search(e.Boot)
		r.entries = slices.Delete(r.entries, i, i+1)
	}
}

func (r *Roll) search(boot evidence.Boot) (index int, isFound bool) {
	return sort.Find(len(r.entries), func(i int) int { return bytes.Compare(boot[:], r.entries[i].Boot[:]) })
}

func (r *Roll) find(boot evidence.Boot) *Entry {
	if i, ok := r.search(boot); ok {
		return r.entries[i]
	}
	return nil
}

func (r *Roll) add(e Entry) {
	i, _ := r.search(e.Boot)
	r.entries = slices.Insert(r.entries, i, &e)
}

// Get returns the entry of a run.
func (r *Roll) Get(boot evidence.Boot) (Entry, bool) {
	if e := r.find(boot); e != nil {
		return *e, true
	}
	return Entry{}, false
}

// Copy returns all entries, in the order of their boot identifiers.
func (r *Roll) Copy() Copy {
	c := Copy{IsLearnt: r.isLearnt, Entries: make([]Entry, 0, len(r.entries))}
	for _, e := range r.entries {
		c.Entries = append(c.Entries, *e)
	}
	return c
}

// Missing returns the runs that may be writing unseen.
func (r *Roll) Missing(isInContact func(evidence.Boot) bool) []Entry {
	return slices.DeleteFunc(r.Copy().Entries, func(e Entry) bool { return e.HasLeft() || isInContact(e.Boot) })
}

// Digest is the same for two rolls on which the same runs are present. Boot identifiers are random, so their sum will do.
func (r *Roll) Digest() (sum uint64) {
	for _, e := range r.entries {
		if !e.HasLeft() {
			sum += binary.BigEndian.Uint64(e.Boot[:])
		}
	}
	return sum
}
