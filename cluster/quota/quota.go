// Package quota divides fleet_max_server_connections among the members of a fleet. It is pure.
//
// Each member tells the others its demand and its claim for each server. A claim covers every connection that the member has or may open.
//
//  1. The members that answer each other form a group. Each member outside it counts for an equal share of the limit.
//     If their limits or rolls differ, the lowest result holds.
//  2. Each member of the group gets a quarter of an equal share. The group divides the rest by demand, listeners first, and spreads what
//     nobody wants evenly. That gives each member its target.
//  3. A member above its target closes connections, and lowers its claim afterwards. If it cannot, the others divide what it leaves.
//  4. A member below its target claims a part of what is unclaimed. It uses the rise when the whole group has confirmed it. If the
//     claims then add up to too much, it takes the rise back.
//  5. While members disagree on the group, no rise is confirmed. If that lasts, each makes do with an equal share.
//  6. Every member may have one connection.
//  7. A member whose target is all held for long, and whose clients wait, takes a turn: it gets one more place, which the others give up.
//  8. If clients keep so much that the group has no room for a quarter or a first turn, it comes from the shares of those outside the group.
//
// Another member is in one of three states:
//
//	in the group --no answer for answerTime--> silent: its last claim still counts
//	silent       --nothing for releaseTime---> released: it has closed what exceeded an equal share, or has crashed
//	either       --it answers----------------> in the group
//
// docs/dev/decisions/0107-the-fleet-shares-a-limit.md has the reasons.
package quota

import (
	"maps"
	"math"
	"slices"
	"time"

	"fencepost/cluster/evidence"
)

const (
	// Period is the time from one Step to the next.
	Period = 100 * time.Millisecond
	// checkPeriod is how often a member makes sure that the others still hear it, unless the whole fleet is idle.
	checkPeriod = time.Second
	// answerTime is how long a member may take to answer before it drops out of the group.
	answerTime = 1500 * time.Millisecond
	// agreementTime is how long members may disagree, as they do at every join, before they fall back to equal shares.
	agreementTime = time.Second
	// releaseTime lets a member that is cut off notice that in the slowest way, and then close its connections.
	releaseTime = checkPeriod + answerTime + agreementTime + 1500*time.Millisecond
	// closingTime is how long a member may be above its share before the others stop counting on those connections.
	closingTime = time.Second
	// startTime is how long a new process waits for the others to make room, before it takes one connection anyway.
	// Its first clients wait as long. With only a second, the simulation finds restarts that exceed the limit.
	startTime = answerTime
)

// Fleet is what a member knows of the fleet from its settings and its roll.
type Fleet struct {
	Limit    int      // fleet_max_server_connections, at least 1
	Others   []Member // all other processes that may have connections, sorted by Boot
	Unknown  int      // how many more are expected
	Replaced int      // how many of Others are missing, and have lost their share to a new member
	// IsJoining says that this member still waits to hear who else there is.
	IsJoining bool
}

// Member is another process.
type Member struct {
	Boot evidence.Boot
	// CanAnswer says that it counts as alive and has the setting.
	CanAnswer bool
}

// Load is what this member wants and has at one server, in connections.
type Load struct {
	Demand, Held int
	Listeners    int // the part of Demand that is for LISTEN
	LongHeld     int // the places that listen, have been with one client for a second or more, or are kept for quick transactions
	// LongHeldFor is how long the newest of those clients has had its connection.
	LongHeldFor time.Duration
}

// Limits are how many connections this member may have. 0 means none.
type Limits struct {
	ByServer map[string]int
	Default  int // for each server that is not named
}

// Ledger is one member's record of the claims. It must last as long as the process, and is not safe for concurrent use.
type Ledger struct {
	self  evidence.Boot
	began time.Time
	peers []*peer // as in Fleet.Others

	// accounts has the servers that differ from idle, which stands for every server that nobody uses.
	accounts map[string]account
	idle     account

	statement *Statement
	statedAt  Stamp
	agreedAt  Stamp // when the group was last of one mind
}

// New makes the ledger of a process that starts, and so has no claim.
func New(now time.Time, self evidence.Boot) *Ledger {
	return &Ledger{self: self, began: now, statement: &Statement{}}
}

// SwitchOff notes that the member runs without the limit. A later Step lowers it straight to its target, so that its clients go on.
func (l *Ledger) SwitchOff() {
	l.peers = nil
	l.accounts = nil
	l.idle = account{usable: math.MaxInt32, wanted: math.MaxInt32}
}

// Step applies the rules. The caller must put the limits in force before it reads the loads for the next Step.
// There is at most one note for each member. Notes may be lost, late or repeated.
func (l *Ledger) Step(at time.Time, fleet Fleet, loads map[string]Load) (Limits, []Note) {
	now := l.stamp(at)
	l.follow(now, fleet.Others)
	g := l.group(now, fleet)

	idle, idlePart := g.settle(l.idle, anyServer, Load{})
	limits := Limits{ByServer: map[string]int{}, Default: idle.usable}
	statement := &Statement{Group: g.digest, Places: g.ownPlaces, Default: idlePart.Claim, Parts: map[string]Part{}}
	accounts := map[string]account{}
	for _, server := range l.servers(g, loads) {
		before, isKnown := l.accounts[server]
		if !isKnown {
			before = l.idle
		}
		after, part := g.settle(before, server, loads[server])
		if after != idle {
			accounts[server] = after
			limits.ByServer[server] = after.usable
		}
		if part != idlePart {
			statement.Parts[server] = part
		}
	}
	l.accounts, l.idle = accounts, idle
	if l.statedAt == 0 || !statement.equal(l.statement) {
		l.statement, l.statedAt = statement, now
	}
	return limits, l.notes(now, g)
}

// servers returns those that this member or another one may be using.
func (l *Ledger) servers(g *group, loads map[string]Load) []string {
	named := map[string]Part{}
	for _, s := range slices.Concat(g.others, g.silent) {
		maps.Copy(named, s.Parts)
	}
	all := slices.Concat(slices.Sorted(maps.Keys(named)), slices.Sorted(maps.Keys(loads)), slices.Sorted(maps.Keys(l.accounts)))
	slices.Sort(all)
	return slices.Compact(all)
}

// StatementOf returns the last statement of a member, which may be this one. It is nil if there is none, or the member cannot answer.
func (l *Ledger) StatementOf(boot evidence.Boot) *Statement {
	if boot == l.self {
		return l.statement
	}
	p := l.find(boot)
	if p == nil || !p.CanAnswer || p.statedAt == 0 {
		return nil
	}
	return p.statement
}

func (l *Ledger) stamp(at time.Time) Stamp { return at.Sub(l.began) + 1 }
