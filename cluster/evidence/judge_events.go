package evidence

import (
	"fmt"
	"time"

	"fencepost/internal/role"
)

// Event is what a Judge hears: one of the types below.
type Event interface {
	fmt.Stringer
	event()
}

// Effect is what the shard has to do: one of the types below, in the order in which they are to be executed.
type Effect interface {
	fmt.Stringer
	effect()
}

type (
	// Hosts are the shard's hosts that take part in the election, and those of role replica: no claim about them is adopted. It
	// replaces both lists.
	Hosts struct{ List, Replicas []role.Host }
	// Decided is the shard's view: the elected host, and the floor with identifier and generation. The floor's timeline may
	// have come from here.
	Decided struct {
		Elected  role.Host
		Floor    role.Floor
		Silence  time.Duration                // the election ignores a seat of this age; 0: no limit
		Seat     uint64                       // the tag of the elected host (see Seat); 0: nobody is elected
		Standing role.ClusterChoiceConfidence // never role.YieldedToOtherCluster
		// IsConfirmedByManager is set while a cluster manager keeps naming the elected host as the primary.
		IsConfirmedByManager bool
		// NotRunning are the hosts whose silence is explained, because no server runs there.
		NotRunning []role.Host
		// HasYielded is set while the election remembers that it has yielded to another cluster: see YieldOver.
		HasYielded bool
	}
	// OwnObserved is an observation of the shard's own.
	OwnObserved struct{ Observation role.Observation }
	// PeerObserved is another member's observation. Member is its name, for people.
	PeerObserved struct {
		Record Record
		Member string
	}
	// FloorClaim is another member's claim. Kept: an earlier process has adopted it.
	FloorClaim struct {
		Record Record
		Member string
		Kept   bool
	}
	// GenerationKnown says that a member is in this generation.
	GenerationKnown struct{ Generation uint64 }
	// ForgetOrdered is a FORGET, given here or at another member: it began this generation.
	ForgetOrdered struct {
		Generation uint64
		Order      Order
		At         time.Time
	}
	// OrderKept says when the last FORGET was given that another process of this member has obeyed.
	OrderKept struct{ At time.Time }
)

func (Hosts) event()           {}
func (Decided) event()         {}
func (OwnObserved) event()     {}
func (PeerObserved) event()    {}
func (FloorClaim) event()      {}
func (GenerationKnown) event() {}
func (ForgetOrdered) event()   {}
func (OrderKept) event()       {}

func (e Hosts) String() string           { return fmt.Sprintf("hosts %v", e.List) }
func (e Decided) String() string         { return fmt.Sprintf("decided %q on %s", e.Elected, e.Floor) }
func (e OwnObserved) String() string     { return fmt.Sprintf("own observation: %s", e.Observation) }
func (e PeerObserved) String() string    { return fmt.Sprintf("observed by %s: %s", e.Member, e.Record) }
func (e FloorClaim) String() string      { return fmt.Sprintf("claim by %s: %s", e.Member, e.Record) }
func (e GenerationKnown) String() string { return fmt.Sprintf("generation %d", e.Generation) }
func (e OrderKept) String() string       { return "order kept" }
func (e ForgetOrdered) String() string {
	return fmt.Sprintf("forget ordered: generation %d", e.Generation)
}

type (
	// Floor is the least that the floor has to be according to other members. Host is who was seen on it, and need not be in the
	// list; Why is the reason. It is said again after a Forget that it outlasts.
	Floor struct {
		Host  role.Host
		Floor role.Floor
		Why   string
	}
	// Doubt puts the host in doubt.
	Doubt struct {
		Host role.Host
		Why  string
	}
	// Probe asks for a probe of the host as soon as possible.
	Probe struct {
		Host role.Host
		Why  string
	}
	// Seat says which host another member has as the primary, on the floor, since before any other such member: where
	// several servers are writable on one timeline, all members are to have this one, or none. It replaces the one before; with Host
	// "" there is none. Tag is when the host became the first member's primary, in microseconds by that member's clock: no more than
	// a number by which all members order seats in the same way. It stays the same for members that follow.
	Seat struct {
		Host     role.Host
		Timeline uint32
		Tag      uint64
		Started  time.Time // of the server; zero: not known
		At       time.Time // when the member saw the host last
		Member   string
		// Cluster is not 0 if the host belongs to that other cluster, and this member has to give way to it for Reason. The member is then
		// to have no primary, whatever the timelines and tags are. At is when the other member was last heard.
		Cluster uint64
		Reason  string
	}
	// Objection is what another member has against a server that it saw writable at a time.
	Objection struct {
		Host      role.Host
		SystemID  uint64
		Timeline  uint32
		Objection role.WriteRefusalReason
		Member    string
		At        time.Time
		// Remembered says that the server did not answer that member at that time. The objection is an older one.
		Remembered bool
	}
	// FleetAgrees says that a member which has missed no FORGET serves the shard's cluster, while this one has missed one.
	FleetAgrees struct{}
	// YieldOver says that the shard need no longer remember that it has yielded to another cluster. Silence never causes it.
	YieldOver struct{}
	// TakeOver brings the shard to a later generation. Identifier and floor stay.
	TakeOver struct{ Generation uint64 }
	// Forget begins a generation: evidence from before At is void.
	Forget struct {
		Generation uint64
		At         time.Time
	}
	// Refused says that a claim was not followed. Once per claim and reason.
	Refused struct {
		Host        role.Host
		Member, Why string
	}
)

func (Floor) effect()       {}
func (Doubt) effect()       {}
func (Probe) effect()       {}
func (Seat) effect()        {}
func (Objection) effect()   {}
func (FleetAgrees) effect() {}
func (YieldOver) effect()   {}
func (TakeOver) effect()    {}
func (Forget) effect()      {}
func (Refused) effect()     {}

func (e Floor) String() string { return fmt.Sprintf("floor %s on %s: %s", e.Host, e.Floor, e.Why) }
func (e Doubt) String() string { return fmt.Sprintf("doubt %s: %s", e.Host, e.Why) }
func (e Probe) String() string { return fmt.Sprintf("probe %s: %s", e.Host, e.Why) }
func (e Seat) String() string {
	if e.Host == "" {
		return "seat nobody"
	}
	if e.Cluster != 0 {
		return fmt.Sprintf("seat %s of cluster %d: member %s; %s", e.Host, e.Cluster, e.Member, e.Reason)
	}
	return fmt.Sprintf("seat %s on timeline %d since %d: member %s", e.Host, e.Timeline, e.Tag, e.Member)
}
func (e Objection) String() string {
	return fmt.Sprintf("objection of member %s to %s: %s", e.Member, e.Host, e.Objection)
}
func (e FleetAgrees) String() string { return "fleet agrees" }
func (e YieldOver) String() string   { return "yield over" }
func (e TakeOver) String() string    { return fmt.Sprintf("take over generation %d", e.Generation) }
func (e Forget) String() string      { return fmt.Sprintf("forget: generation %d", e.Generation) }
func (e Refused) String() string     { return fmt.Sprintf("refused %s of %s: %s", e.Host, e.Member, e.Why) }

// Bounds of a Judge.
const (
	// Pace is the least time between two doubts, and between two probes, of one host.
	Pace = time.Second
	// MaxClaims is how many claims a Judge keeps, adopted or not.
	MaxClaims = 1024
)
