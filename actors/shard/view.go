package shard

import (
	"slices"
	"time"

	"fencepost/actors/shard/health"
	"fencepost/internal/role"
)

// View is what a shard has decided; immutable. Lanes grant by it without asking.
type View struct {
	Epoch uint64
	// Static: the shard's one host has no role (role any). It serves everything, nobody is elected or fenced.
	Static bool
	// Elected is the address that gets the writes, "" if no primary is known.
	Elected string
	// ElectedStart is the start time of the server that the newest connection to that address leads to. It is zero if that is not known.
	ElectedStart time.Time
	// StoodStill: this process did not run for a while, and it is not known yet who has been the primary since. Who holds a connection
	// for writing waits with what it sends.
	StoodStill bool
	// Asking: StoodStill, and not all hosts have had their time to answer. Who holds a standby waits, too: it may have been promoted and
	// deposed meanwhile.
	Asking bool
	// Resting: the standbys are asked seldom, because nobody has used the shard. Nothing is sent to a server until they have been asked again: see Wake.
	Resting bool
	// Floor is the timeline below which nobody may write; 0: none was seen.
	Floor uint32
	// SystemID of the cluster; 0: not known.
	SystemID uint64
	// NoTimelines: the elected host has none (Aurora); every write checkout needs a fence.
	NoTimelines bool
	// ServesReadOnly: the elected host is read-only by its own settings, and gets clients all the same.
	ServesReadOnly bool
	State          health.State
	StateWhy       string // what led to State
	// Since is when Elected became what it is, Why what led to it.
	Since time.Time
	Why   string
	// Unanswered is when Elected was heard last, while it leaves its monitor without an answer; zero: it answers, or nobody is elected.
	Unanswered time.Time
	// Standbys may serve reads, those with the most WAL first. Banned, foreign and lagging ones are not among them.
	Standbys []string
	// Late: none of Standbys answers its monitor in time, and the primary does: reads that may go to the primary do.
	Late bool
	// Contested: another server has written on the primary's timeline, so a standby's position need not be of the primary's WAL.
	Contested bool
	// Reader is a primary that is read-only by its own settings, while nobody is elected: it serves what need not go to a standby. "" for none.
	Reader string
	// Closing are the hosts that answer new connections with 57P03. A smart shutdown waits for the others: they end as they come to rest.
	Closing []string
	// Promoted are the hosts that are out of recovery, elected or not: sessions that want a standby end there.
	Promoted []string
	// Draining are standbys that have left the list and still have connections. Lanes close these as they come to rest.
	Draining []string
	// Silent are standbys of which nothing was heard for unhealthy_after, on an old connection or a new one: what is unanswered there
	// is ended.
	Silent  []string
	Balance Balance
	// Warm is how many idle backends each lane keeps to Standbys[0] while State is not Healthy, so that a failover need not
	// begin with logins.
	Warm int
	// Refuse: with no primary, or in Failover, a write checkout is refused at once (failover_policy = refuse).
	Refuse bool
	// Explanation is what each host last said, for whoever waits for a primary; none while there is one.
	Explanation role.Facts
	// ReadOnly is the host that was the primary until it became read-only by its own settings, while nobody else is: what
	// sessions hold there ends with their transactions. "" for none.
	ReadOnly string
	// Outranked: Elected is "", and the fleet has chosen another server than the last primary, or a source has deposed it, or
	// another host is elected while writes are paused, or it is itself on hold. Leases for writes end as after an election.
	Outranked bool
	// Rivals: Elected is "", and these hosts are out of recovery and known not to be the primary. No view need ever have named them.
	Rivals []string
	// NoReads is why no host serves reads, for whoever wants a standby; none while one does.
	NoReads role.Facts
	// Candidates are hosts that answer but do not let their monitors look, while the primary is unknown or unhealthy: the login of a client
	// that waits may find that one of them is it.
	Candidates []string
	// Hint is what an operator can do about it, "" if nothing but wait: FORGET where the floor stands in the way.
	Hint      string
	HintTopic HintTopic
	// FindsAnotherCluster says that there is no primary because the hosts lead to another cluster than before.
	FindsAnotherCluster bool
}

// Balance is how reads are spread over standbys (standby_balance).
type Balance uint8

// The ways.
const (
	LeastWaiting Balance = iota
	RoundRobin
	Random
)

// Holds reports whether what the holder of a connection sends has to wait. writes: the connection is to a host that is elected, or was.
func (v *View) Holds(writes bool) bool { return v.Asking || v.Resting || writes && v.StoodStill }

// LacksPrimary reports whether writes wait for a failover or a switchover, and not just for the check after a standstill.
func (v *View) LacksPrimary() bool {
	isSilent := v.State == health.Unhealthy && !v.Unanswered.IsZero() // It stays elected until its successor is seen.
	isMissing := v.Elected == "" || v.State == health.Failover || isSilent
	return isMissing && !v.Static && !v.StoodStill
}

// ActsLike reports whether lanes do the same under both views.
func (v *View) ActsLike(w *View) bool {
	return v.Epoch == w.Epoch && v.Static == w.Static && v.Elected == w.Elected && v.StoodStill == w.StoodStill && v.Asking == w.Asking && v.Resting == w.Resting &&
		v.Floor == w.Floor && v.SystemID == w.SystemID && v.NoTimelines == w.NoTimelines && v.State == w.State && v.Balance == w.Balance && v.Warm == w.Warm && v.Refuse == w.Refuse &&
		v.Late == w.Late && v.Contested == w.Contested && slices.Equal(v.Promoted, w.Promoted) && slices.Equal(v.Silent, w.Silent) && slices.Equal(v.Draining, w.Draining) &&
		slices.Equal(v.Standbys, w.Standbys) && slices.Equal(v.Candidates, w.Candidates) &&
		v.ServesReadOnly == w.ServesReadOnly && v.Reader == w.Reader && slices.Equal(v.Closing, w.Closing) &&
		v.ReadOnly == w.ReadOnly && v.Outranked == w.Outranked && slices.Equal(v.Rivals, w.Rivals) && v.ElectedStart.Equal(w.ElectedStart)
}

// ReadsLike reports whether clients that are refused hear the same under both views.
func (v *View) ReadsLike(w *View) bool {
	return v.Why == w.Why && v.Hint == w.Hint && v.Unanswered.Equal(w.Unanswered) && slices.Equal(v.Explanation, w.Explanation) && slices.Equal(v.NoReads, w.NoReads)
}

// WarmHost is the host that connections are kept to before it is elected; "" for none.
func (v *View) WarmHost() string {
	if v.Static || v.Warm == 0 || v.State == health.Healthy || len(v.Standbys) == 0 {
		return ""
	}
	return v.Standbys[0]
}
