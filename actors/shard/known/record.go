// Package known is the record of what a shard must not forget. It is pure.
//
// The election holds the record. It is the same value in the state file, over a restart of the actor, over a reload, and between the
// processes of an upgrade. See docs/dev/decisions/0100-one-record.md.
//
// To remember one more fact, give Record a field with a JSON tag, and give Merge a line for it. If FORGET is to clear the fact, use
// Cluster and mergeCluster. The election sets the field in Machine.record, wherever it learns the fact.
package known

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"fencepost/actors/shard/lost"
	"fencepost/internal/role"
)

// Record is what a shard has concluded and cannot ask its hosts again. The zero value knows nothing. Its lists and its notice are
// replaced and never changed, so goroutines may share copies. An empty list is nil, and every time is a Stamp. Its JSON is stored, so
// keys may only be added.
type Record struct {
	// Generation counts the FORGETs of the fleet, including those that this member has missed. It takes nothing back.
	Generation uint64 `json:"generation"`
	// ForgetAt is the time of the last FORGET that was obeyed. Cluster is what has been learnt since.
	ForgetAt time.Time `json:"forget_at,omitzero"`
	Cluster

	Bars Set[Bar] `json:"bars,omitempty"`
	// Forgotten are the servers that were on the floor at the last FORGET, until the next election.
	Forgotten Set[Copy]        `json:"promoted_before_forget,omitempty"`
	Standing  Latest[Standing] `json:"standing,omitzero"`
	Forks     Set[Fork]        `json:"forks,omitempty"`
	// Members are the last addresses of the fleet's other members.
	Members Set[Member] `json:"members,omitempty"`
	// Missing are the members that may be writing unseen, and those that were written off lately.
	Missing Set[Absentee] `json:"missing_members,omitempty"`
	Notice  *Notice       `json:"notice,omitempty"`
	Lost    lost.List     `json:"lost,omitempty"`
}

// Cluster is the part of a Record that FORGET clears.
type Cluster struct {
	// SystemID is 0 until it is known. It is stored as text, because some readers of JSON round large numbers.
	SystemID uint64 `json:"system_identifier,string"`
	// Floor is as seen by this member, and Claims are what it has adopted from the others.
	Floor  Sighting `json:"floor,omitzero"`
	Claims []Claim  `json:"claims,omitempty"`
	// Primary is the server that was elected last.
	Primary Latest[Primary] `json:"primary,omitzero"`
	// Settled is the highest timeline whose server has been chosen. Promotion is a higher one, or zero.
	Settled   uint32    `json:"settled,omitempty"`
	Promotion Promotion `json:"promotion,omitzero"`
	// Cascaded is how many standbys may follow a promoted server by themselves, because they replicated from it before.
	Cascaded Latest[int] `json:"cascaded_standbys,omitzero"`
}

// Sighting says when and where a timeline was last seen. Early state files have only the timeline.
type Sighting struct {
	Timeline uint32    `json:"timeline"`
	Host     role.Host `json:"host,omitempty"`
	Seen     time.Time `json:"seen,omitzero"`
}

// Copy names a server that is out of recovery. It has no start time, because a restart does not give a copy what it lacks.
type Copy struct {
	Host     role.Host `json:"host"`
	SystemID uint64    `json:"system_identifier,string"`
	Timeline uint32    `json:"timeline"`
}

func (c Copy) key() string { return fmt.Sprintf("%s/%d/%d", c.Host, c.SystemID, c.Timeline) }

// Primary is an elected server, and how far it had come.
type Primary struct {
	Copy
	Progress
}

// Progress is how far a primary had come with its commits. A field is 0 if it is not known.
type Progress struct {
	// Position is a WAL position that a server must have reached to have those commits.
	Position uint64 `json:"position,string"`
	// Ended is a count of transactions (role.Writing.Ended) that such a server must have reached.
	Ended uint64 `json:"transactions,string"`
	// StartedMicros is the primary's start time in microseconds since 1970. It tells the running primary from a copy at any address.
	StartedMicros int64 `json:"started,string,omitempty"`
}

// Promotion is one whose server has not been chosen yet.
type Promotion struct {
	// Timeline is the one that the server was promoted to, and Served that of the last primary.
	Timeline uint32 `json:"timeline"`
	Served   uint32 `json:"old_timeline"`
	// OldPrimary has answered as writable since the promotion, or is "".
	OldPrimary role.Host `json:"old_primary,omitempty"`
	// Stale is set if the promoted server lacks commits from well before its promotion.
	Stale bool `json:"lacks_commits,omitempty"`
	// Contested is set if any member has seen the old primary take writes since that stale server was promoted.
	Contested bool `json:"contested,omitempty"`
}

// Bar keeps a server from being elected until it was seen as a standby, or until somebody who knows better says so.
type Bar struct {
	Copy
	// Withdrawn is set if FORGET has withdrawn the server's promotion. Such a server does not raise the floor either.
	Withdrawn bool `json:"withdrawn,omitempty"`
	// Why completes a sentence about the host, as in "it was writable at the same time as the primary".
	Why string `json:"reason,omitempty"`
	// StartedMicros is the start time that the server last showed, or 0. The running server is recognised by it at another address.
	StartedMicros int64 `json:"started,string,omitempty"`
}

// Objection is the kind of the bar.
func (b Bar) Objection() role.Objection {
	if b.Withdrawn {
		return role.Withdrawn
	}
	return role.LostConflict
}

// Standing is how well founded this member's choice of the cluster is.
type Standing struct {
	// Unconfirmed is set while only one of several hosts has shown the system identifier.
	Unconfirmed bool `json:"identifier_unconfirmed,omitempty"`
	// MissedForget is set from when this member learns that it was away during a FORGET until it agrees with its fleet.
	MissedForget bool `json:"missed_forget,omitempty"`
	// FleetCluster is the system identifier of the cluster to which this member gave way after it had missed a FORGET, or 0.
	FleetCluster uint64 `json:"fleet_system_identifier,string,omitempty"`
}

// Fork is a host that has WAL of another history than the primary's.
type Fork struct {
	Host     role.Host `json:"host"`
	SystemID uint64    `json:"system_identifier,string"`
	role.Fork
}

func (f Fork) key() string { return string(f.Host) }

// Member is the gossip address of a member.
type Member struct{ netip.AddrPort }

func (m Member) key() string { return m.String() }

// Notice is the last report of the webhook, which nobody will repeat. Its first fields are those of the request.
type Notice struct {
	Primary    string      `json:"primary"`
	Addresses  []role.Host `json:"addresses,omitempty"`
	Switchover bool        `json:"switchover,omitempty"`
	Generation uint64      `json:"generation"`
	SystemID   uint64      `json:"system_identifier,string,omitempty"`
	Posted     time.Time   `json:"posted"`
	// Fate is what has become of it, as of Changed.
	Fate
	Changed time.Time `json:"changed,omitzero"`
}

// Fate is what the election has made of a Notice.
type Fate struct {
	// Spent is set when the servers have moved on, or have overruled the notice. Only its generation still counts.
	Spent bool `json:"spent,omitempty"`
	// Vacated is set if it ended a vacancy.
	Vacated bool `json:"vacated,omitempty"`
	// Sitting is the primary at its time, and Started the start time of the server that a switchover leaves.
	Sitting role.Host `json:"sitting,omitempty"`
	Started time.Time `json:"started,omitzero"`
}

// OwnFloor is the floor without the claims of other members.
func (r Record) OwnFloor() role.Floor {
	return role.Floor{SystemID: r.SystemID, Generation: r.Generation, Timeline: r.Floor.Timeline}
}

// Equal reports whether two records know the same.
func Equal(a, b Record) bool { return reflect.DeepEqual(a, b) }

// SameButForPositions is Equal without what moves with every probe: WAL positions, and when and where the floor was last seen.
func SameButForPositions(a, b Record) bool { return Equal(a.withoutPositions(), b.withoutPositions()) }

func (r Record) withoutPositions() Record {
	r.Floor = Sighting{Timeline: r.Floor.Timeline}
	r.Primary.Since, r.Primary.Value.Position, r.Primary.Value.Ended = time.Time{}, 0, 0
	r.Forks = slices.Clone(r.Forks)
	for i := range r.Forks {
		r.Forks[i].Since, r.Forks[i].Value.Position = time.Time{}, 0
	}
	return r
}

// Stamp is a time as a Record has it: by the wall clock, so that it is equal to the same time from a file.
func Stamp(t time.Time) time.Time { return t.Round(0).UTC() }

// Past is a Stamp by this process's clock. One that has not come yet, because the clock was set back, is now.
func Past(now, stamp time.Time) time.Time {
	if stamp.IsZero() {
		return stamp
	}
	return now.Add(-max(0, now.Round(0).Sub(stamp)))
}

// StampAfter is the Stamp of now, or just after an earlier one if the clock was set back. A change so wins over what it replaces.
func StampAfter(now, earlier time.Time) time.Time {
	return later(Stamp(now), earlier.Add(time.Nanosecond))
}
