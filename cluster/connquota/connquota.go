// Package connquota divides fleet_max_server_connections among the members of a fleet. It is pure.
//
// A slot is the right to one connection. Each member reports its demand and its claim for each server to the other members. A claim covers
// every connection that the member has or may open.
//
//  1. The members that answer each other form a group. An equal share of the limit is set aside for each member outside the group. If the
//     members' limits or rosters differ, the lowest result holds.
//  2. Each member of the group gets a quarter of an equal share. The group divides the rest by demand, listeners first, and evenly spreads
//     the slots that nobody wants. That gives each member its target.
//  3. A member above its target closes connections, and lowers its claim afterwards. If it cannot close them, the other members divide the
//     remaining slots.
//  4. A member below its target claims a part of the unclaimed slots. It uses the increase once the whole group has confirmed it. If the
//     claims then add up to too much, the member withdraws the increase.
//  5. While members disagree on who is in the group, no increase is confirmed. If the disagreement lasts, each member gets at most an equal
//     share.
//  6. Every member may have one connection.
//  7. If all slots of a member's target are held for long while its clients wait, the member gets one extra slot, which the other members
//     give up.
//  8. If clients hold so many slots that the group cannot provide a quarter share or a first extra slot, those slots come from the shares
//     of the members outside the group.
//
// Another member is in one of three states:
//
//	in the group --no answer for answerTimeout--> silent: its last claim still counts
//	silent       --nothing for claimExpiry-----> released: it has closed what exceeded an equal share, or has crashed
//	either       --it answers------------------> in the group
//
// docs/dev/decisions/0107-the-fleet-shares-a-limit.md has the reasons.
package connquota

import (
	"maps"
	"math"
	"slices"
	"time"

	"fencepost/cluster/evidence"
)

const (
	// RebalancePeriod is the time between two calls of Rebalance.
	RebalancePeriod = 100 * time.Millisecond
	// heartbeatPeriod is how often a member checks that the other members still receive its messages, unless the whole fleet is idle.
	heartbeatPeriod = time.Second
	// answerTimeout is how long a member may take to answer before it drops out of the group.
	answerTimeout = 1500 * time.Millisecond
	// disagreementGrace is how long members may disagree on the group, as they do at every join, before they fall back to equal shares.
	disagreementGrace = time.Second
	// claimExpiry is how long a silent member's claim still counts. It is long enough for a member that is cut off to notice the partition
	// in the slowest case, and then to close its connections.
	claimExpiry = heartbeatPeriod + answerTimeout + disagreementGrace + 1500*time.Millisecond
	// overQuotaGrace is how long a member may stay above its share before it reports its connections as Reserved. The other members then
	// stop expecting those slots.
	overQuotaGrace = time.Second
	// startupWait is how long a new process waits for the other members to free slots, before it takes one connection anyway. Its first
	// clients wait as long. With only a second, the simulation finds restarts that exceed the limit.
	startupWait = answerTimeout
)

// FleetState is what a member knows of the fleet from its settings and its roster.
type FleetState struct {
	MaxServerConnections int      // fleet_max_server_connections, at least 1
	Others               []Member // all other processes that may have connections, sorted by Boot
	UnknownMembers       int      // how many more members are expected
	ReplacedMembers      int      // how many of Others are missing, and have lost their share to a new member
	// IsJoining is true while this member is still waiting to learn who the other members are.
	IsJoining bool
}

// Member is another process of the fleet.
type Member struct {
	Boot evidence.Boot
	// CanAnswer is true if the member counts as alive and has fleet_max_server_connections set.
	CanAnswer bool
}

// ServerLoad is how many connections to one server this member wants (Demand) and has (Held).
type ServerLoad struct {
	Demand, Held int
	ListenDemand int // the part of Demand that is for LISTEN
	// LongHeld counts the slots that a waiting client cannot get soon: listeners, connections that have been with one client for a second
	// or more, and the headroom for short transactions.
	LongHeld int
	// ShortestLongHold is the age of the newest lease that counts in LongHeld.
	ShortestLongHold time.Duration
}

// ServerLimits are how many connections this member may have to each server. A limit of 0 allows no connection.
type ServerLimits struct {
	ByServer map[string]int
	Default  int // for each server that is not in ByServer
}

// Allocator computes one member's share of fleet_max_server_connections, and tracks how many connections the other members have claimed. It
// must last as long as the process, and is not safe for concurrent use.
type Allocator struct {
	self  evidence.Boot
	began time.Time
	peers []*peer // as in FleetState.Others

	// quotas has only the servers whose quota differs from idleQuota. idleQuota applies to every server that nobody uses.
	quotas    map[string]serverQuota
	idleQuota serverQuota

	report        *ClaimReport
	reportVersion ProcessTime
	agreedAt      ProcessTime // when all members of the group last agreed on who is in it
}

// NewAllocator returns the Allocator of a process that is starting, and so has not yet claimed any connections.
func NewAllocator(now time.Time, self evidence.Boot) *Allocator {
	return &Allocator{self: self, began: now, report: &ClaimReport{}}
}

// MarkRunningWithoutLimit notes that the member runs without fleet_max_server_connections. If that limit is turned on later, Rebalance
// lowers the member's quota of connections straight to its target instead of raising it from zero, so that clients can go on working.
func (l *Allocator) MarkRunningWithoutLimit() {
	l.peers = nil
	l.quotas = nil
	l.idleQuota = serverQuota{usableSlots: math.MaxInt32, claimedSlots: math.MaxInt32}
}

// Rebalance applies the package's rules once. It returns this member's limits, and at most one message for each other member. The caller
// must put the limits in force before it reads the loads for the next call. Messages may be lost, delayed or duplicated.
func (l *Allocator) Rebalance(at time.Time, fleet FleetState, loads map[string]ServerLoad) (ServerLimits, []Message) {
	now := l.processTime(at)
	l.syncPeers(now, fleet.Others)
	g := l.newAllocation(now, fleet)

	idle, idlePart := g.adjustQuota(l.idleQuota, anyServer, ServerLoad{})
	limits := ServerLimits{ByServer: map[string]int{}, Default: idle.usableSlots}
	report := &ClaimReport{GroupDigest: g.groupDigest, GroupSlots: g.ownSlotCount, DefaultClaim: idlePart.Claim, ByServer: map[string]ServerClaim{}}
	quotas := map[string]serverQuota{}
	for _, server := range l.serversInUse(g, loads) {
		before, isKnown := l.quotas[server]
		if !isKnown {
			before = l.idleQuota
		}
		after, part := g.adjustQuota(before, server, loads[server])
		if after != idle {
			quotas[server] = after
			limits.ByServer[server] = after.usableSlots
		}
		if part != idlePart {
			report.ByServer[server] = part
		}
	}
	l.quotas = quotas
	l.idleQuota = idle
	if l.reportVersion == 0 || !report.equal(l.report) {
		l.report = report
		l.reportVersion = now
	}
	return limits, l.dueMessages(now, g)
}

// serversInUse returns the sorted names of the servers that this member or any other member may be using.
func (l *Allocator) serversInUse(g *allocation, loads map[string]ServerLoad) []string {
	named := map[string]ServerClaim{}
	for _, s := range slices.Concat(g.peerReports, g.silentPeerReports) {
		maps.Copy(named, s.ByServer)
	}
	all := slices.Concat(slices.Sorted(maps.Keys(named)), slices.Sorted(maps.Keys(loads)), slices.Sorted(maps.Keys(l.quotas)))
	slices.Sort(all)
	return slices.Compact(all)
}

// LatestReportOf returns the latest report of a member, which may be this member. It returns nil if there is no report, or if the member
// cannot answer.
func (l *Allocator) LatestReportOf(boot evidence.Boot) *ClaimReport {
	if boot == l.self {
		return l.report
	}
	p := l.findPeer(boot)
	if p == nil || !p.CanAnswer || p.reportVersion == 0 {
		return nil
	}
	return p.report
}

func (l *Allocator) processTime(at time.Time) ProcessTime { return at.Sub(l.began) + 1 }
