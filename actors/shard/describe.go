package shard

import (
	"time"

	"fencepost/actors/monitor"
	"fencepost/actors/shard/election"
	"fencepost/actors/shard/health"
	"fencepost/actors/shard/lostcommits"
	"fencepost/actors/shard/story"
	"fencepost/actors/shard/walhistory"
	"fencepost/internal/auth"
	"fencepost/internal/config"
	"fencepost/internal/role"
	"fencepost/internal/tlsconf"
)

// Settings of a shard with roles, as its actor needs them.
type Settings struct {
	Hosts []HostSetting
	// Monitor login.
	User, Database string
	Otherwise      []string    // databases for a host that refuses Database; MaxOtherwise at most
	Source         auth.Source // another one: the monitors log in anew
	// HasLoginOfURL says that the login comes from a URL, and not from a settings file.
	HasLoginOfURL bool
	// LoginLimit is server_connect_timeout.
	LoginLimit time.Duration
	// Interval is role_check_interval.
	Interval time.Duration
	Election election.Config
	Health   health.Config
	// Refuse is failover_policy = refuse.
	Refuse  bool
	Warm    int
	Balance Balance
	// A standby that lags more serves no reads; zero: no limit.
	MaxLagTime  time.Duration
	MaxLagBytes uint64
	// TLS is how the monitors' connections are secured; nil: they are plain.
	TLS *tlsconf.Keeper
	// StateFile keeps identifier, floor and generation over a restart; "" for none.
	StateFile string
	// Sources are the cluster managers that are heard. With no Hosts their members are the hosts.
	Sources    []config.Source
	SourceTTL  time.Duration
	SourceHint bool // source_policy = hint
}

// MaxOtherwise bounds the logins that a server sees when it refuses the monitor everywhere.
const MaxOtherwise = 3

// HostSetting is a host as configured.
type HostSetting struct {
	Addr string // "name:port", "ip:port" or "/directory:port"
	Role election.HostRole
}

// Row describes a shard; a copy.
type Row struct {
	Name   string
	Static bool
	View   View
	Floor  role.Floor
	// State of health, its reason and since when.
	State       health.State
	StateReason string
	StateSince  time.Time
	// Doubt is why every write grant on the elected host needs a fence, "" for no reason.
	Doubt      string
	DoubtSince time.Time
	// Held is the writable server that is kept from the writes while there is no primary; zero for none.
	Held      election.WriteHoldStatus
	HoldStart HoldTxnCountBaseline
	// LostCommits are the failovers that may have lost commits and that no operator has acknowledged.
	LostCommits lostcommits.List
	// SignOfLife says what shows that a primary runs which the monitors cannot query; "" if nothing does.
	SignOfLife string
	// Connections to the elected host that are open.
	Connections int
	Hosts       []HostRow
	Sources     []election.SourceRow
	// Transitions are the last ones, oldest first, at most 100.
	Transitions []Transition
	Counts      Counts
	Questions   struct{ Primary, Standbys uint64 } // see Shard
	Stories     *story.Book                        // the shard's own, not a copy; nil for a static shard
}

// Host returns the zero row for a host that the shard does not list.
func (r *Row) Host(host role.Host) HostRow {
	for _, h := range r.Hosts {
		if h.Host == host {
			return h
		}
	}
	return HostRow{}
}

// HostRow describes a host of a shard.
type HostRow struct {
	election.HostRow
	Monitor      monitor.Kind // how it is reached
	MonitorCode  string
	MonitorErr   string
	MonitorCause monitor.FailureCause
	Late         bool   // its probe is overdue
	Reads        bool   // serves reads now
	ReadsWhy     string // why not
	BannedUntil  time.Time
	Lag          walhistory.Lag // as of Last
	// ExceedsMaxLag is set if Lag is beyond max_lag_time or max_lag_bytes.
	ExceedsMaxLag bool
	// HasLoginOfURL says that the monitor's login comes from a URL.
	HasLoginOfURL bool
}

// Transition is one line of SHOW ELECTIONS.
type Transition struct {
	At      time.Time
	Epoch   uint64
	Kind    string // fleet, switchover, view, state, doubt, doubt over, demoted, conflict, conflict over, hold, hold over, promotion undone, barred, bar lifted, accept, acknowledge, foreign, disagreement, outranked, outrun, silent, forget, hosts, source, and those of logwalevents.go
	Host    string
	Elected string
	State   health.State
	Reason  string
}

// Counts are counters since the process started.
type Counts struct {
	Elections uint64 // views with another elected host than before, "" included
	Demotions uint64
	Doubts    uint64
	States    [3]uint64 // entered, by health.State
	Forgets   uint64
	Restarts  uint64 // of the actor
	// LostTails are failovers that may have lost acknowledged commits, LostBytes their WAL, and LostSince is walhistory.LostTail.Since of the last one.
	LostTails, LostBytes uint64
	LostSince            time.Time
}
