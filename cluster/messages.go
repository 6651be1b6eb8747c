package cluster

import (
	"net/netip"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/cluster/evidence"
	"fencepost/cluster/membership"
	"fencepost/internal/config"
	"fencepost/internal/metrics"
	"fencepost/internal/role"
)

// Messages to the fleet, from shards.
type (
	// Subscribe asks for what other members say of a shard: PeerObserved, PeerFloorClaim, Generation and ForgetOrdered, all that
	// is known at once, then Ready, if that is so or as soon as it is; and for Members. Generation is the one the shard is in.
	// Claims are those of others that it has accepted: members that join later hear of them, even when the observer is gone. Members are where
	// others were reached before a restart. A second one of the same subscriber has everything sent again. It ends when the
	// subscriber ends.
	Subscribe struct {
		Shard      string
		To         *actor.PID
		Generation uint64
		Claims     []evidence.Record
		Members    []netip.AddrPort
		Missing    []membership.Entry // as of the last Members before the restart
	}
	// Publish tells the others what a look at a host showed. Send every one: a changed result goes out at once, the
	// rest now and then. Observer and Seq are set here. Nothing answers.
	Publish struct {
		Shard       string
		Observation role.Observation
		Seat        uint64 // of the host, if it is the shard's primary here: see evidence.Seat
		Idle        bool   // see evidence.Record
		Opinion     role.SendingMemberConclusions
	}
	// PublishNotice tells the others what a source of this process has just said of a host. They get it as a PeerObserved.
	PublishNotice struct {
		Shard  string
		Host   role.Host
		Notice evidence.Notice
	}
	// PublishFloorClaim tells the others that this process itself, or the one before it, saw a host out of recovery on a timeline;
	// never what it has from others, or no lie would ever end. At is when the host was asked.
	PublishFloorClaim struct {
		Shard   string
		Host    role.Host
		Floor   role.Floor
		At      time.Time
		Started time.Time // of the server; zero if unknown
	}
	// SetMarking says whether a monitor of a shard that has subscribed could not mark its connection. Nothing answers.
	SetMarking struct {
		Shard     string
		LacksMark bool
	}
	// MarksSeen answers LookForMarks, once for each server that could be queried.
	MarksSeen struct{ Look membership.LockScan }
)

// ForgetOrdered is a FORGET: to the fleet from the shard where it was given, and from the fleet to subscribers.
type ForgetOrdered struct {
	Shard         string
	ForgetOrdered evidence.ForgetOrdered
}

// Messages from the fleet to shards.
type (
	// PeerObserved is what another member saw: for the shard's evidence.Judge.
	PeerObserved struct {
		Shard        string
		PeerObserved evidence.PeerObserved
	}
	// PeerFloorClaim is another member's claim: likewise.
	PeerFloorClaim struct {
		Shard      string
		FloorClaim evidence.FloorClaim
	}
	// Generation says that a member is in a later generation than the shard said, although no FORGET was given.
	Generation struct {
		Shard      string
		Generation uint64
	}
	// Members are where the other members that are alive are reached, and how many members, this one included, it takes so that it is not
	// isolated; 0: any number (isolated = "serve"). It is sent when that has changed.
	Members struct {
		Addrs  []netip.AddrPort
		Quorum int
		// QuorumAtStart applies too, until all hosts have answered: see evidence.MembersHeard.
		QuorumAtStart int
		// IsStrict is set for isolated = "fence": see evidence.MembersHeard.
		IsStrict bool
		// Missing are for the state file, because all members that know of them may restart at once. Those that were written off follow.
		Missing []membership.Entry
	}
	// LookForMarks asks a shard for MarksSeen. It is repeated for as long as a member is sought.
	LookForMarks struct{}
	// Ready says that the shard may grant writes, as far as the fleet is concerned. It is sent once to each subscriber, after
	// what was known by then. Joined: some other member was heard; else JoinWait is over, or there is no member to join.
	Ready struct{ Joined bool }
)

// Messages to and from the other actors of the process.
type (
	// Attach says who serves what arrives; nil fields stay as they are.
	Attach struct {
		Cancels    *actor.PID // gets CancelFor
		Operations *actor.PID // gets Operation
	}
	// CancelFor asks for a cancel to be passed on to the members that have or had that PeerID, and is what their Cancels get.
	// One for a member that does not appear within earlyCancelWait, or that has too many to deal with already, is dropped
	// and counted. It is never passed on twice. Key is what the client sent, or a request about a process ID.
	CancelFor struct {
		PeerID uint32 // or EveryMember
		Key    []byte
		// Done is called, at least once and from any goroutine, when it has been dealt with by the member it is for: when
		// nothing more will be sent on its behalf. In what is sent to the fleet it may be nil; it is called there, too, when
		// the cancel is dropped, or no answer comes within CancelAckTimeout. It does not block.
		Done func()
		// Answer carries a reply, and is called before Done. The fleet calls it for each member that it has tried, with nothing if that
		// member has not replied. In what is sent to the fleet it may be nil.
		Answer func(reply []byte)
	}
	// Operate has every member that is alive, this one included, carry out an operation. Reply gets one OperationResult when
	// all have answered or Timeout (default 10 s) is over; it must have room for it.
	Operate struct {
		Verb    string
		Args    []string
		Timeout time.Duration
		Reply   chan<- OperationResult
	}
	// Operation asks this member's Operations to do something. To be answered once, by OperationDone to Reply with the same
	// ID, before Deadline.
	Operation struct {
		ID       uint64
		Verb     string
		Args     []string
		From     string // the member that asks
		Deadline time.Time
		Reply    *actor.PID
	}
	// OperationDone answers Operation. Err is "" if it was done.
	OperationDone struct {
		ID   uint64
		Err  string
		Rows [][]string
		// Paused says that writes wait here for PauseLease from now on. A member that starts meanwhile waits as long.
		Paused bool
	}
	// OperationResult has the answer of every member that was asked and has not left since, in the order of their names.
	OperationResult struct{ Answers []Answer }
	// Answer is one member's. Err says also that there was none in time, or that contact was lost.
	Answer struct {
		Member  string
		Boot    evidence.Boot
		Address string
		IsSelf  bool
		Err     string
		Rows    [][]string
	}

	// Dismiss says that the missing runs of a member are gone for good. The other members are told. Nothing answers.
	Dismiss struct{ Member string }
	// SpreadOrders tells the other members of a change of the Orders that no operation brings to them.
	SpreadOrders struct{}

	// SetDraining says whether this member takes no new clients any more.
	SetDraining struct{ Draining bool }
	// SetLoad says how many clients and servers are connected. The others hear of it now and then.
	SetLoad struct{ Clients, Servers uint32 }
	// SetSettings gives the settings that members should have in common, as text by key; no secrets.
	SetSettings struct {
		// Alike are the settings that package configdrift compares.
		Alike map[string]string
	}
	// PublishSummary sends this member's findings to the members that read them. Text has 1 to MaxSummaryBytes bytes. It may be lost, and
	// expires after SummaryTTL, so the sender repeats it. Nothing answers.
	PublishSummary struct{ Text []byte }
	// Configure replaces what a reload may change.
	Configure struct {
		Join []string
		Keys [][]byte
		Size int
		// These are as in Config.
		Isolated            config.Isolation
		ServerLimit         int
		HasUnmonitoredHosts bool
	}
	// Describe asks for a Description. Reply must have room for it.
	Describe struct{ Reply chan<- *Description }
	// Scrape asks for metrics. Reply must have room for them.
	Scrape struct{ Reply chan<- []metrics.Family }
	// Close leaves the fleet, within three times leaveTimeout, and ends the actor: await its end. An actor that is stopped without it
	// says no goodbye, so the others miss it.
	Close struct{}
)

// Messages of the actor to itself.
type (
	opened struct { // the outcome of an attempt to open
		by  *opening
		err error
	}
	received struct { // a user message
		bytes []byte
		at    time.Time
	}
	receivedState struct { // of a push/pull
		bytes []byte
		at    time.Time
	}
	nodeSeen struct { // joined, updated
		node node
		meta []byte
	}
	nodeGone struct{ name string }
	pinged   struct {
		name             string
		trip             time.Duration
		clients, servers uint32
	}
	joined struct { // a round of attempts to join is over
		tried      int
		missing    []netip.AddrPort // of them
		unresolved []string         // names in join
	}
	tick        struct{ generation uint64 }
	shareTick   struct{ generation uint64 }
	undelivered struct { // a message that could not be written
		to      evidence.Boot
		request uint64 // that waits for it; 0: none
		err     error
	}
	closed struct{}
)

// IgnoreDeadLetterLogging: messages that arrive while the actor ends may be dropped.
func (*received) IgnoreDeadLetterLogging()      {}
func (*receivedState) IgnoreDeadLetterLogging() {}
func (*nodeSeen) IgnoreDeadLetterLogging()      {}
func (*nodeGone) IgnoreDeadLetterLogging()      {}
func (*pinged) IgnoreDeadLetterLogging()        {}
func (*joined) IgnoreDeadLetterLogging()        {}
func (*tick) IgnoreDeadLetterLogging()          {}
func (*shareTick) IgnoreDeadLetterLogging()     {}
func (*undelivered) IgnoreDeadLetterLogging()   {}
func (*closed) IgnoreDeadLetterLogging()        {}
