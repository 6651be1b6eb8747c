package election

import (
	"fmt"
	"slices"
	"time"

	"fencepost/internal/role"
)

// Stance is the kind of a Notice.
type Stance uint8

// The stances.
const (
	Abstains Stance = iota // the manager answers and has no opinion: it is paused, or runs a standby cluster
	Names                  // Leader is the primary, or is being promoted
	Leaving                // Leader is the primary, and a planned switchover away from it begins
	Vacant                 // the primary has lost its role, and has no successor yet
)

// Server is a PostgreSQL server as a manager names it.
type Server struct {
	Name  string      // "host:port"
	Addrs []role.Host // what Name resolves to here
}

// Is reports whether a host of the list is this server, by its name in the settings or by its address.
func (s Server) Is(h role.Host, name string) bool {
	return s.Name != "" && (s.Name == name || s.Name == string(h) || slices.Contains(s.Addrs, h))
}

// Notice is one answer of a source. It is immutable.
type Notice struct {
	Stance     Stance
	Leader     Server    // with Names and Leaving
	Next       Server    // with Leaving: the successor, if writes must wait beyond its promotion
	Why        string    // with Abstains
	Generation uint64    // orders the notices of one source
	SystemID   uint64    // 0: the manager does not say
	Timeline   uint32    // of Leader by the manager's history; 0: not known. It raises no floor.
	Asked      time.Time // when the question left, by this process's clock
}

func (n Notice) String() string {
	switch n.Stance {
	case Names:
		return "names " + n.Leader.Name + " as the primary"
	case Leaving:
		if n.Next.Name != "" {
			return "announces a switchover from " + n.Leader.Name + " to " + n.Next.Name
		}
		return "announces a switchover from " + n.Leader.Name
	case Vacant:
		return "says that there is no primary"
	}
	return "cannot name a primary: " + n.Why
}

func (n Notice) same(o Notice) bool {
	return n.Stance == o.Stance && n.Leader.Name == o.Leader.Name && n.Next.Name == o.Next.Name && n.Why == o.Why
}

// SourceSpec describes a source to the election.
type SourceSpec struct {
	Name    string // unique in the shard; holds no secret
	Manager string // sources of one manager are ranked, those of different ones must agree
	// Lock: each notice is a linearizable read of the lock that a server must hold before the manager promotes it.
	Lock bool
	// Pushes: notices arrive unasked, so a copy may come at any time. A generation then has one content, and never falls.
	Pushes bool
	// Trails: the manager names a primary some time after its promotion, so a notice may be outdated when it is first heard.
	Trails bool
}

// report is the last notice of one source.
type report struct {
	SourceSpec
	Notice
	heard   time.Time // zero: never
	failure string    // of the last attempt; "": it was answered
	lastErr string
	floor   uint32         // the highest floor that the notice is known to be as new as
	sitting role.Host      // the same for servers without timelines: the primary at that time
	started time.Time      // of the server that a switchover leaves
	wait    switchoverWait // of the switchover that the notice announces
	undated bool           // from a source that trails: nothing shows yet that the notice is of the present
	vacated bool           // the notice ended a vacancy
	ignored string         // why the election does not follow it; "": it does
	logged  string         // ignored, as emitted last
	expired bool           // emitted

	warned, recovered time.Time // when a failure was emitted last, and its end
	changes, failures uint64
}

func (r *report) live(now time.Time, ttl time.Duration) bool {
	return !r.heard.IsZero() && now.Before(r.heard.Add(ttl))
}

func (r *report) names(h *host) bool {
	return h != nil && (r.Leader.Is(h.Host, h.Name) || r.Next.Is(h.Host, h.Name))
}

func (r *report) says() string { return fmt.Sprintf("source %s %s", r.Name, r.Notice) }

// holder is a named host that could be elected on its own evidence; nil if there is none.
func (r *report) holder(m *Machine) *host {
	for _, h := range m.hosts {
		if r.names(h) && unfit(m, h) == "" && h.rec.Electable(m.now, m.cfg.TTL) {
			return h
		}
	}
	return nil
}

// rejects says why a notice does not replace this one; "" if it does. A store that was restored counts from an older generation for
// good, so that is accepted once the last notice has expired, unless it would take writes from the primary.
func (r *report) rejects(m *Machine, ttl time.Duration, n Notice) string {
	harmless := m.elected == nil || n.Stance == Names && n.Leader.Is(m.elected.Host, m.elected.Name)
	switch {
	case n.Generation < r.Generation && (r.Pushes || r.live(m.now, ttl) || !harmless):
		return fmt.Sprintf("the generation is older than %d", r.Generation)
	case r.Pushes && !r.heard.IsZero() && n.Generation == r.Generation && !n.same(r.Notice):
		return fmt.Sprintf("generation %d was already used for a different report", r.Generation)
	}
	return otherCluster(m, n)
}

func otherCluster(m *Machine, n Notice) string {
	if n.SystemID == 0 || m.record.SystemID == 0 || n.SystemID == m.record.SystemID {
		return ""
	}
	return fmt.Sprintf("it manages another cluster, with system identifier %d", n.SystemID)
}

// replace records a notice and reports whether it says something new.
func (r *report) replace(m *Machine, ttl time.Duration, n Notice) (changed bool) {
	live := r.live(m.now, ttl)
	changed = !live || !n.same(r.Notice) || r.Pushes && n.Generation > r.Generation
	if changed {
		// A vacancy or a switchover is about the leader named before. If the servers have left that one behind, it is late too.
		sequel := live && r.Leader.Name != "" && (n.Stance == Vacant || n.Leader.Name == r.Leader.Name)
		if r.Pushes || !sequel {
			r.floor, r.sitting = m.effectiveFloor(), m.last
			r.undated = r.Trails && (!live || r.Stance == Abstains && r.undated)
		}
		if !sequel || n.Stance != Leaving { // Another successor does not make it another switchover.
			r.wait = switchoverWait{}
		}
		r.vacated, r.started = live && r.Stance == Vacant, time.Time{}
		r.changes++
	}
	r.Notice, r.heard, r.failure, r.expired = n, m.at(n.Asked), "", false
	return changed
}

// weigh says what the servers have against the notice; "" for nothing.
func (r *report) weigh(m *Machine) string {
	if why := otherCluster(m, r.Notice); why != "" {
		return why
	}
	if r.floor == 0 || m.effectiveFloor() < r.floor {
		r.floor = m.effectiveFloor()
	}
	if h := r.holder(m); h != nil {
		r.floor, r.sitting, r.vacated, r.undated = m.effectiveFloor(), h.Host, false, false
		r.recordLeader(m, h)
		return ""
	}
	if r.namesUnseenLeader(m) {
		return ""
	}
	if why := r.againstLeader(m); why != "" {
		return why
	}
	if r.floor < m.effectiveFloor() {
		return fmt.Sprintf("a server was promoted to timeline %d since", m.effectiveFloor())
	}
	for _, h := range m.hosts {
		switch {
		case r.names(h) || unfit(m, h) != "":
		case r.undated:
			return fmt.Sprintf("%s is writable, and the source may not have caught up with that", h.Host)
		case h.rec.Evidence().NoTimelines && r.sitting != "" && h.Host != r.sitting:
			return fmt.Sprintf("%s has become writable since", h.Host)
		}
	}
	return ""
}

// againstLeader says why no address of the leader can become the primary; "" if one can.
func (r *report) againstLeader(m *Machine) (why string) {
	if r.Stance != Vacant && !r.vacated { // an unknown successor does not bring the deposed primary back
		why = "that is not a host that the shard may elect"
	}
	for _, h := range m.hosts {
		switch last := h.rec.Last(); {
		case !r.names(h) || !m.hosts.roleAllowsElection(h):
		case h.isForeign:
			why = "that server belongs to another cluster"
		case last.Verdict.OutOfRecovery() && last.Timeline != 0 && last.Timeline < m.effectiveFloor():
			why = fmt.Sprintf("that server's timeline %d is below the shard's floor, %d", last.Timeline, m.effectiveFloor())
		default:
			if last.Verdict.OutOfRecovery() { // promoted, and still read-only
				r.floor = m.effectiveFloor()
			}
			return ""
		}
	}
	return why
}

// outranks orders two sources of one manager: one that answers, then the lock itself, then the newer generation.
func (r *report) outranks(o *report) bool {
	switch {
	case r.Manager != o.Manager:
		return false
	case (r.failure == "") != (o.failure == ""):
		return r.failure == ""
	case r.Lock != o.Lock:
		return r.Lock
	}
	return r.Generation > o.Generation
}

// holdsLonger reports whether this notice is followed instead of an earlier source's that agrees with it. An announcement comes first,
// and among those the webhook's, whose wait maxSwitchoverWait does not end.
func (r *report) holdsLonger(earlier *report) bool {
	isWebhooksAnnouncement := earlier.Stance == Leaving && earlier.Pushes
	return r.Stance == Leaving && !isWebhooksAnnouncement
}

// agrees reports whether two notices leave the same hosts to the election.
func (r *report) agrees(m *Machine, o *report) bool {
	return !slices.ContainsFunc(m.hosts, func(h *host) bool { return r.names(h) != o.names(h) })
}
