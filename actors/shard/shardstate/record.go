// Package shardstate is the record of what a shard must not forget. It is pure.
//
// The election holds the record. The same type is stored in the state file, kept over a restart of the actor and over a reload, and passed
// between the processes of an upgrade. See docs/dev/decisions/0100-one-record.md.
//
// To remember one more fact, give Record a field with a JSON tag, and give Merge a line for it. If FORGET is to clear the fact, use
// ClusterState and mergeCluster instead. The election sets the field in Machine.record, wherever it learns the fact.
package shardstate

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"fencepost/actors/shard/lostcommits"
	"fencepost/internal/role"
)

// Record holds the conclusions of a shard that it cannot get from its hosts again. The zero value knows nothing. Its lists and its notice
// are replaced and never changed in place, so goroutines may share copies. An empty list is nil, and every time is normalized by WallTime.
// Its JSON is stored, so keys may only be added.
type Record struct {
	// Generation counts the FORGETs of the fleet, including those that this member has missed. A higher generation alone clears nothing.
	Generation uint64 `json:"generation"`
	// ForgetAt is the time of the last FORGET that was applied. ClusterState holds what has been learnt since.
	ForgetAt time.Time `json:"forget_at,omitzero"`
	ClusterState

	Bans MergeableSet[ElectionBan] `json:"bars,omitempty"`
	// PromotedBeforeForget are the promoted servers that were known at the last FORGET. The next election bans those that are on a later
	// timeline than the server it elects, and empties the set.
	PromotedBeforeForget MergeableSet[WritableServerID]  `json:"promoted_before_forget,omitempty"`
	IdentityConfidence   Timestamped[IdentityConfidence] `json:"standing,omitzero"`
	Forks                MergeableSet[ForkedHost]        `json:"forks,omitempty"`
	// MemberAddrs are the last addresses of the fleet's other members.
	MemberAddrs MergeableSet[MemberAddr] `json:"members,omitempty"`
	// MissingMembers are the members that may be writing unseen, and those that were written off lately.
	MissingMembers MergeableSet[MissingMember] `json:"missing_members,omitempty"`
	WebhookNotice  *WebhookNotice              `json:"notice,omitempty"`
	LostCommits    lostcommits.List            `json:"lost,omitempty"`
}

// ClusterState is the part of a Record that FORGET clears.
type ClusterState struct {
	// SystemID is 0 until it is known. It is stored as text, because some readers of JSON round large numbers.
	SystemID uint64 `json:"system_identifier,string"`
	// Floor is the floor that this member has seen itself. Claims are the floors that it has adopted from other members.
	Floor  TimelineSighting `json:"floor,omitzero"`
	Claims []FloorClaim     `json:"claims,omitempty"`
	// Primary is the server that was elected last.
	Primary Timestamped[ElectedPrimary] `json:"primary,omitzero"`
	// SettledTimeline is the highest timeline whose server has been chosen. Promotion is a promotion to a higher timeline, or zero.
	SettledTimeline uint32             `json:"settled,omitempty"`
	Promotion       UnelectedPromotion `json:"promotion,omitzero"`
	// CascadedStandbys is how many standbys may follow a promoted server without being reconfigured, because they replicated from it
	// before.
	CascadedStandbys Timestamped[int] `json:"cascaded_standbys,omitzero"`
	// ServedReadOnly is the timeline of the last primary if that has had clients while it was read-only, and otherwise 0.
	ServedReadOnly Timestamped[uint32] `json:"served_read_only,omitzero"`
	// Leaders has, for each cluster manager, the last leader that was also seen as the primary.
	Leaders MergeableSet[ManagerLeader] `json:"leaders,omitempty"`
}

// ManagerLeader is a cluster manager's name for the primary of a timeline.
type ManagerLeader struct {
	Manager  string `json:"manager"`
	Name     string `json:"name"`
	Timeline uint32 `json:"timeline"`
}

func (l ManagerLeader) key() string { return l.Manager }

// TimelineSighting says when and where a timeline was last seen. Early state files have only the timeline.
type TimelineSighting struct {
	Timeline uint32    `json:"timeline"`
	Host     role.Host `json:"host,omitempty"`
	Seen     time.Time `json:"seen,omitzero"`
}

// WritableServerID identifies a server that is out of recovery. It includes no start time, so that it stays the same when the server
// restarts: a server that lacks commits still lacks them afterwards.
type WritableServerID struct {
	Host     role.Host `json:"host"`
	SystemID uint64    `json:"system_identifier,string"`
	Timeline uint32    `json:"timeline"`
}

func (c WritableServerID) key() string {
	return fmt.Sprintf("%s/%d/%d", c.Host, c.SystemID, c.Timeline)
}

// ElectedPrimary is an elected server, and the progress of its commits.
type ElectedPrimary struct {
	WritableServerID
	CommitProgress
}

// CommitProgress says how far a primary's commits reach, as a WAL position and as a count of transactions. A field is 0 if it is not known.
type CommitProgress struct {
	// LSN is a WAL position that a server must have reached to have the primary's commits.
	LSN uint64 `json:"position,string"`
	// EndedTransactions is a count of transactions (role.Writing.Ended) that a server must have reached to have the primary's commits.
	EndedTransactions uint64 `json:"transactions,string"`
	// StartedMicros is the primary's start time in microseconds since 1970. It tells the running primary from a copy at any address.
	StartedMicros int64 `json:"started,string,omitempty"`
}

// UnelectedPromotion is the stored form of a promotion to a higher timeline, while the election has not yet chosen the promoted server.
type UnelectedPromotion struct {
	// Timeline is the timeline that the server was promoted to, and OldTimeline is the last primary's timeline.
	Timeline    uint32 `json:"timeline"`
	OldTimeline uint32 `json:"old_timeline"`
	// OldPrimary has answered as writable since the promotion, or is "".
	OldPrimary role.Host `json:"old_primary,omitempty"`
	// LacksOldCommits is set if the promoted server lacks commits from well before its promotion.
	LacksOldCommits bool `json:"lacks_commits,omitempty"`
	// Contested is set if LacksOldCommits is set, and any member has seen the old primary take writes since the promotion.
	Contested bool `json:"contested,omitempty"`
}

// ElectionBan keeps a server from being elected. The election lifts the ban when, for example, the server is seen as a standby, an operator
// accepts it, or another member has elected it.
type ElectionBan struct {
	WritableServerID
	// PromotionWithdrawn is set if FORGET has withdrawn the server's promotion. Such a server does not raise the floor either.
	PromotionWithdrawn bool `json:"withdrawn,omitempty"`
	// Why completes a sentence about the host, as in "it was writable at the same time as the primary".
	Why string `json:"reason,omitempty"`
	// StartedMicros is the start time that the server last showed, or 0. It identifies the running server at another address.
	StartedMicros int64 `json:"started,string,omitempty"`
}

// WriteRefusalReason returns the reason for which the banned server gets no writes: FORGET has withdrawn its promotion, or it is a diverged copy.
func (b ElectionBan) WriteRefusalReason() role.WriteRefusalReason {
	if b.PromotionWithdrawn {
		return role.PromotionWithdrawn
	}
	return role.DivergedCopy
}

// IdentityConfidence records the reasons to doubt that this member has chosen the right cluster (system identifier) for the shard.
type IdentityConfidence struct {
	// Unconfirmed is set while only one of several hosts has shown the system identifier.
	Unconfirmed bool `json:"identifier_unconfirmed,omitempty"`
	// MissedForget is set when this member learns that it was away during a FORGET, and cleared when it agrees with its fleet.
	MissedForget bool `json:"missed_forget,omitempty"`
	// FleetSystemID is the system identifier of the cluster to which this member gave way after it had missed a FORGET, or 0.
	FleetSystemID uint64 `json:"fleet_system_identifier,string,omitempty"`
	// YieldedTo is the system identifier of the cluster to which this member gave way for another reason, or 0.
	YieldedTo uint64 `json:"yielded_to,string,omitempty"`
}

// ForkedHost is a host that has WAL of another history than the primary's.
type ForkedHost struct {
	Host     role.Host `json:"host"`
	SystemID uint64    `json:"system_identifier,string"`
	role.DivergedWALRecord
}

func (f ForkedHost) key() string { return string(f.Host) }

// MemberAddr is the gossip address of a member.
type MemberAddr struct{ netip.AddrPort }

func (m MemberAddr) key() string { return m.String() }

// WebhookNotice is the last notice posted to the webhook. It is stored because nobody will repeat it. Its first fields are those of the
// HTTP request.
type WebhookNotice struct {
	Primary    string      `json:"primary"`
	Addresses  []role.Host `json:"addresses,omitempty"`
	Switchover bool        `json:"switchover,omitempty"`
	Generation uint64      `json:"generation"`
	SystemID   uint64      `json:"system_identifier,string,omitempty"`
	PostedAt   time.Time   `json:"posted"`
	// NoticeElectionVerdict is what the election has made of the notice, as of OutcomeChangedAt.
	NoticeElectionVerdict
	OutcomeChangedAt time.Time `json:"changed,omitzero"`
}

// NoticeElectionVerdict is what the election has concluded about a WebhookNotice: whether it is obsolete, and which primary preceded it.
type NoticeElectionVerdict struct {
	// IsObsolete is set when the notice is older than source_ttl, the floor has risen since, or the servers have overruled the notice. Only
	// its generation still counts.
	IsObsolete bool `json:"spent,omitempty"`
	// EndedVacancy is set if the notice followed a notice that said there was no primary.
	EndedVacancy bool `json:"vacated,omitempty"`
	// PrimaryWhenPosted is the primary at the time of the notice. OldPrimaryStartTime is the start time of the server that a switchover
	// replaces.
	PrimaryWhenPosted   role.Host `json:"sitting,omitempty"`
	OldPrimaryStartTime time.Time `json:"started,omitzero"`
}

// FloorWithoutPeerClaims returns the floor that this member has seen itself. It ignores the timelines that only other members have
// reported.
func (r Record) FloorWithoutPeerClaims() role.Floor {
	return role.Floor{SystemID: r.SystemID, Generation: r.Generation, Timeline: r.Floor.Timeline}
}

// Equal reports whether two records have the same content.
func Equal(a, b Record) bool { return reflect.DeepEqual(a, b) }

// EqualIgnoringPositions is like Equal, but ignores the fields that change with every probe: WAL positions and transaction counts with
// their times of change, and when and where the floor was last seen.
func EqualIgnoringPositions(a, b Record) bool {
	return Equal(a.withoutPositions(), b.withoutPositions())
}

func (r Record) withoutPositions() Record {
	r.Floor = TimelineSighting{Timeline: r.Floor.Timeline}
	r.Primary.Since = time.Time{}
	r.Primary.Value.LSN = 0
	r.Primary.Value.EndedTransactions = 0
	r.Forks = slices.Clone(r.Forks)
	for i := range r.Forks {
		r.Forks[i].Since = time.Time{}
		r.Forks[i].Value.LSN = 0
	}
	return r
}

// WallTime normalizes a time for a Record. It drops the monotonic reading and converts to UTC, so that the result equals the same time read
// from a file.
func WallTime(t time.Time) time.Time { return t.Round(0).UTC() }

// ToProcessClock converts a time from a Record to this process's monotonic clock. A time in the future, which means that the clock was set
// back, becomes now.
func ToProcessClock(now, stamp time.Time) time.Time {
	if stamp.IsZero() {
		return stamp
	}
	return now.Add(-max(0, now.Round(0).Sub(stamp)))
}

// WallTimeAfter returns WallTime(now), or a time just after earlier if the clock was set back. A change with this time therefore wins a
// merge against the value that it replaces.
func WallTimeAfter(now, earlier time.Time) time.Time {
	return later(WallTime(now), earlier.Add(time.Nanosecond))
}
