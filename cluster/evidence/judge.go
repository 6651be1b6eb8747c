package evidence

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"fencepost/internal/role"
)

// Judge decides what a shard makes of the fleet's words. The zero value knows no host. It is not safe for concurrent use.
type Judge struct {
	now      time.Time
	hosts    []*host
	replicas []netip.AddrPort
	elected  netip.AddrPort // not valid: none, or a host whose address other members do not know
	floor    role.Floor
	claims   []*claim  // in the order of arrival
	raised   *claim    // of the last Floor effect; nil: the shard has none
	order    Order     // the last FORGET that was obeyed
	ordered  time.Time // when it, or a later one, was given
	seats    []seat
	silence  time.Duration // of Decided
	seat     Seat          // the last effect of that type
	choices  []*peerCluster
	ownSeat  uint64                       // of Decided
	standing role.ClusterChoiceConfidence // of Decided
	yielded  bool                         // Decided.HasYielded
	objected bool                         // some member has objected to a host, so that the end of an objection is worth passing on
	effects  []Effect

	isolation isolation
}

// host is one of the shard's hosts.
type host struct {
	name            role.Host
	addr            netip.AddrPort
	doubted, probed time.Time
	last            role.Observation // the last look at it that was answered with sense
	told            role.Observation // what a peer saw of it, for which the elected host was put in doubt
	lastTimeline    uint32           // the timeline that it wrote to or followed at the time of last; 0: not known
	hasSyncStandby  bool             // its commits wait for a standby, and one is connected
}

// Step handles one event. The effects belong to the caller. Time never runs backwards.
func (j *Judge) Step(now time.Time, ev Event) []Effect {
	if now.After(j.now) {
		j.now = now
	}
	switch e := ev.(type) {
	case Hosts:
		j.replace(e)
	case Decided:
		j.decided(e)
	case OwnObserved:
		j.ownObserved(e.Observation)
	case PeerObserved:
		j.recordPeerCluster(e)
		j.passObjection(e)
		j.peerObserved(e)
	case FloorClaim:
		j.keepClaim(e)
	case GenerationKnown:
		j.takeOver(e.Generation)
	case OrderKept:
		j.voidBefore(e.At)
	case ForgetOrdered:
		j.forget(e)
	case MembersHeard:
		j.hear(e)
	}
	j.settleIsolation()
	j.settleClaims()
	j.settleSeat()
	j.settleYield()
	effects := j.effects
	j.effects = nil
	return effects
}

func (j *Judge) emit(e Effect) { j.effects = append(j.effects, e) }

func (j *Judge) find(a netip.AddrPort) *host {
	for _, h := range j.hosts {
		if h.addr == a {
			return h
		}
	}
	return nil
}

func (j *Judge) replace(e Hosts) {
	j.replicas = nil
	for _, name := range e.Replicas {
		if a, ok := Address(name); ok {
			j.replicas = append(j.replicas, a)
		}
	}
	var hosts []*host
	for _, name := range e.List {
		a, ok := Address(name)
		if !ok || slices.ContainsFunc(hosts, func(h *host) bool { return h.addr == a }) {
			continue
		}
		h := j.find(a)
		if h == nil {
			h = &host{addr: a}
		}
		h.name = name
		hosts = append(hosts, h)
	}
	j.hosts = hosts
}

func (j *Judge) decided(e Decided) {
	if e.Floor.SystemID != j.floor.SystemID {
		j.raised = nil
	}
	j.floor, j.silence = e.Floor, e.Silence
	j.ownSeat, j.standing = e.Seat, e.Standing
	j.elected, _ = Address(e.Elected)
	j.yielded = e.HasYielded
	j.isolation.isConfirmedByManager = e.IsConfirmedByManager
	j.isolation.notRunning = e.NotRunning
}

// takeOver adopts another member's generation for the shard. That it was ordered once, to others, is no reason
// to forget anything here.
func (j *Judge) takeOver(generation uint64) {
	if generation > j.floor.Generation {
		// That the others served this member's cluster before the FORGET does not show that they still do.
		j.choices = slices.DeleteFunc(j.choices, j.peerConfirmsOurCluster)
		j.emit(TakeOver{generation})
	}
}

func (j *Judge) ownObserved(o role.Observation) {
	a, _ := Address(o.Host)
	if h := j.find(a); h != nil && o.Source != role.Gossip && o.Verdict != role.Unknown && o.Asked.After(h.last.Asked) {
		h.last = o
		j.recordForIsolation(h, o)
	}
}

// name is how the shard calls a host.
func (j *Judge) name(a netip.AddrPort) role.Host {
	if h := j.find(a); h != nil {
		return h.name
	}
	return role.Host(a.String())
}

// peerObserved records another member's observation of a host. That it could not reach it is nothing to us.
func (j *Judge) peerObserved(e PeerObserved) {
	r, o := e.Record, e.Record.Observation
	h := j.find(r.Host)
	if h != nil && r.Kind == Noticed {
		j.peerNoticed(e, h)
	}
	if o.Verdict == role.Unknown || r.Kind != Observed {
		return
	}
	j.keepSeat(e) // also of a host that is not listed: this member must not write to another one beside it
	if h == nil {
		return
	}
	if h.last.Asked.IsZero() && o.Verdict.OutOfRecovery() {
		j.probe(h, fmt.Sprintf("member %s saw it %s", e.Member, o.Verdict))
	}
	switch foreign := j.foreign(o.SystemID); {
	case r.Host == j.elected:
		served := o.Verdict == role.ReadOnly && h.last.Verdict == role.ReadOnly // this member has elected it in spite of that
		if why := j.against(o, foreign); why != "" && !served && r.At.After(h.last.Asked) {
			j.doubt(h, fmt.Sprintf("member %s saw that it %s", e.Member, why))
		}
	case foreign:
	case o.Verdict == role.Writable && (o.NoTimelines || o.Timeline >= j.floor.Timeline && o.Timeline != 0):
		// Of two servers that are known to be writable beside each other nothing is news but that one is no longer: else the elected
		// one would be in doubt with every sighting of the other one.
		known := h.last.Verdict == role.Writable && h.last.SystemID == o.SystemID && h.last.Timeline == o.Timeline
		if known || !r.At.After(h.last.Asked) {
			return
		}
		j.probe(h, fmt.Sprintf("member %s saw it writable", e.Member))
		again := h.told.SystemID == o.SystemID && h.told.Timeline == o.Timeline && h.told.Started.Equal(o.Started) && h.told.Verdict == o.Verdict
		sitting := j.find(j.elected)
		if sitting != nil && !again && r.At.After(sitting.last.Asked) && j.doubt(sitting, fmt.Sprintf("member %s saw %s writable", e.Member, h.name)) {
			h.told = o
		}
		return
	}
	if o.Verdict != role.Writable {
		h.told = role.Observation{} // if it is writable again, that is news
	}
}

// passObjection tells the shard what another member has against a writable server, or that a member has nothing against it any more.
// A bar also counts while its server is down.
func (j *Judge) passObjection(e PeerObserved) {
	r, o := e.Record, e.Record.Observation
	if r.Kind != Observed || !r.At.After(j.ordered) {
		return
	}
	isBar := r.Opinion.Objection == role.PromotionWithdrawn || r.Opinion.Objection == role.DivergedCopy
	remembered := o.Verdict == role.Unknown && isBar && !j.isReportExpired(r.At)
	if o.Verdict != role.Writable && !remembered {
		return
	}
	if r.Opinion.Objection == role.NoObjection && !j.objected {
		return
	}
	j.objected = true
	j.emit(Objection{Host: j.name(r.Host), SystemID: o.SystemID, Timeline: o.Timeline, Objection: r.Opinion.Objection,
		Member: e.Member, At: r.At, Remembered: remembered})
}

func (j *Judge) foreign(id uint64) bool {
	return id != 0 && j.floor.SystemID != 0 && id != j.floor.SystemID
}

// against says what an observation of the elected host has against it.
func (j *Judge) against(o role.Observation, foreign bool) string {
	switch {
	case foreign:
		return "belongs to another cluster"
	case o.Verdict == role.InRecovery || o.Verdict == role.ReadOnly:
		return "is " + o.Verdict.String()
	case !o.NoTimelines && o.Timeline != 0 && o.Timeline < j.floor.Timeline:
		return fmt.Sprintf("is on timeline %d", o.Timeline)
	}
	return ""
}

// doubt reports whether it is time for one.
func (j *Judge) doubt(h *host, why string) bool {
	if !h.doubted.IsZero() && j.now.Sub(h.doubted) < Pace {
		return false
	}
	h.doubted = j.now
	j.emit(Doubt{h.name, why})
	return true
}

func (j *Judge) probe(h *host, why string) {
	if h.probed.IsZero() || j.now.Sub(h.probed) >= Pace {
		h.probed = j.now
		j.emit(Probe{h.name, why})
	}
}
