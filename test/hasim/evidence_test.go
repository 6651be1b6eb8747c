package hasim

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/monitor"
	"fencepost/actors/shard"
	"fencepost/cluster"
	"fencepost/internal/role"
)

// What the shard's actor takes in, as the oracle sees it.

// watchShard looks at the shard's actor before and after each message.
func (o *oracle) watchShard(next actor.ReceiverFunc) actor.ReceiverFunc {
	return func(c actor.ReceiverContext, e *actor.MessageEnvelope) {
		if c.Self().Id != "fencepost/shard-"+o.w.shard.Name { // A reload has replaced it.
			next(c, e)
			return
		}
		isOrder := false
		o.mu.Lock()
		o.taking = doubtful(e.Message)
		if now := time.Now(); !o.beat.IsZero() && now.Sub(o.beat) > o.w.plan.base.Election.TTL {
			o.cut = now // it stood still: what was asked for before is dropped
		}
		switch m := e.Message.(type) {
		case *actor.Started:
			o.starts++
			if o.starts > 1 {
				o.counts.restarts++
				o.w.mark(&o.w.restarted, 0)
				o.cut = time.Now()
			}
		case *shard.Forget, *cluster.ForgetOrdered: // before: the actor may panic behind it
			if _, isOperators := m.(*shard.Forget); isOperators {
				o.w.noteForgetRun()
			}
			o.obeys()
			isOrder = true
		case *shard.Learn:
			o.offered(m.Record)
		case *monitor.Refused:
			o.noteLockedOut(string(m.Host))
		case *shard.HostLost:
			o.noteLockedOut(m.Host)
		case *cluster.Ready:
			o.awaits = false
		case *shard.Configure: // likewise
			o.configured(m)
		case *cluster.PeerFloorClaim:
			f := m.FloorClaim.Record.Floor
			o.heard[f.SystemID] = max(o.heard[f.SystemID], f.Timeline)
		default:
			if m := observation(m); m != nil && m.Asked.After(o.cut) && o.promotion(m) {
				o.heard[m.SystemID] = max(o.heard[m.SystemID], m.Timeline)
			}
			if m := observation(m); m != nil && m.Asked.After(o.cut) {
				o.readOnly.note(*m)
			}
			// This is noted beforehand, because the actor may act on the answer and then panic, so that taken never sees it.
			if m := observation(m); m != nil && m.SystemID == otherCluster && o.shown[string(m.Host)].SystemID == ourCluster {
				delete(o.shown, string(m.Host))
			}
		}
		o.mu.Unlock()
		defer func() {
			o.mu.Lock()
			o.taking = false
			o.mu.Unlock()
		}()
		o.w.tellShard(next, c, e)
		o.mu.Lock()
		defer o.mu.Unlock()
		o.noteForgetElsewhere(isOrder)
		o.taken(e.Message)
		o.w.shareAfterCommand(e.Message)
	}
}

// obeys notes a FORGET. With oracle.mu held.
func (o *oracle) obeys() {
	o.cut = time.Now()
	o.forgetting(o.floorAtForget())
	clear(o.known)
	if o.w.fleet == nil { // else a claim that was made since may have come before the order
		clear(o.heard)
	}
	clear(o.shown)
	o.forgets = true
	o.w.mark(&o.w.obeyed, 0)
}

// floorAtForget includes the promotions that a process has seen while it waits for its fleet, which its view does not show yet.
func (o *oracle) floorAtForget() uint32 {
	floor := o.last.Floor
	for _, answer := range o.shown {
		if o.awaits && answer.SystemID == ourCluster && answer.Verdict.OutOfRecovery() {
			floor = max(floor, answer.Timeline)
		}
	}
	return floor
}

// noteLockedOut notes the time if the process has no connection left to a host that refuses new ones. With oracle.mu held.
func (o *oracle) noteLockedOut(host string) {
	s := o.w.at(host)
	if s == nil || !(incident{on: s, since: time.Now().Add(-time.Second)}).refused() {
		return
	}
	for b := range o.open {
		// The backends of a lane that has panicked end without a message, so the network is asked too.
		if b.Host() == host && s.link.carriesBackendOf(o.w) {
			return
		}
	}
	o.w.mark(&o.w.lockedOut, 0)
}

// carriesBackendOf reports whether a process has a connection over the link, other than its monitor's.
func (l *link) carriesBackendOf(w *process) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for end := range l.open {
		if end.from == w && !end.near.monitors.Load() && !end.near.closed.Load() {
			return true
		}
	}
	return false
}

// tellShard gives the shard's actor a message, as it is without the rule that is switched off.
func (w *process) tellShard(next actor.ReceiverFunc, c actor.ReceiverContext, e *actor.MessageEnvelope) {
	if w.without != nil && w.without.told != nil {
		changed := *e
		changed.Message = w.without.told(w, e.Message)
		e = &changed
	}
	next(c, e)
	if w.without != nil && w.without.seen != nil {
		if v := *w.shard.View(); w.without.seen(&v) {
			w.shard.Publish(&v)
		}
	}
}

func doubtful(message any) bool {
	switch m := message.(type) {
	case *shard.HostLost:
		return m.Doubts
	case *shard.ConnectFailed:
		return m.Doubts
	case *shard.Hinted:
		return m.Doubts
	}
	return false
}

// logged looks at a line of the log: while the shard's actor takes in what doubt was raised for, the doubt stands until
// the view that follows from it is there.
func (o *oracle) logged(line []byte) {
	if !bytes.Contains(line, []byte(`"message":"shard: `)) {
		return
	}
	if bytes.Contains(line, []byte(`"reason":"ended: writes resume"`)) { // a SWITCHOVER was given up: its operator hears a moment later
		o.w.promise(nil, time.Time{})
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.taking {
		o.mustDoubt("doubt was settled before the view that follows from it")
	}
}

// configured records new settings.
func (o *oracle) configured(m *shard.Configure) {
	o.hosts = m.Settings.Hosts
	if !o.w.plan.named() { // what a host said before it was taken out of the settings is forgotten with it
		maps.DeleteFunc(o.shown, func(host string, _ role.Observation) bool { return !o.listed(host) })
	} else {
		for _, s := range o.w.servers {
			names := []string{s.addr, "db.sim:5432", fmt.Sprintf("db%d.sim:5432", s.n+1)}
			if !slices.ContainsFunc(o.hosts, func(h shard.HostSetting) bool { return slices.Contains(names, h.Addr) }) {
				delete(o.shown, s.addr)
			}
		}
	}
}

// taken: the shard's actor has taken a message in.
func (o *oracle) taken(message any) {
	v := o.w.shard.View()
	o.beat = time.Now()
	if m := observation(message); m != nil && !slices.Contains(v.Draining, string(m.Host)) { // a removed host has no say
		o.observed(*m, v)
	}
	o.w.mu.Lock()
	if o.forgets && v.Floor < o.last.Floor { // the operator's FORGET may have arrived here only now
		o.w.lessons = nil
	}
	if v.SystemID == ourCluster {
		o.w.learn(v.Floor)
	}
	o.w.mu.Unlock()
	if v.SystemID == o.last.SystemID && v.Floor < o.last.Floor || o.last.SystemID != 0 && v.SystemID != o.last.SystemID {
		isPutRightByFile := v.SystemID != o.last.SystemID && o.w.recallsLate(v.SystemID)
		if !o.forgets && !isPutRightByFile {
			o.w.problem("without FORGET the floor went from %d of %d to %d of %d", o.last.Floor, o.last.SystemID, v.Floor, v.SystemID)
		}
		o.forgets = false
	}
	if v.Epoch < o.last.Epoch {
		o.w.problem("epoch %d came after %d", v.Epoch, o.last.Epoch)
	}
	if known := o.known[v.SystemID]; v.SystemID != 0 && known > v.Floor {
		o.w.problem("timeline %d was taken in and the floor is %d", known, v.Floor)
	}
	if heard := max(o.heard[v.SystemID], o.last.Floor); v.SystemID != 0 && v.Floor > heard && !o.forgets {
		o.w.problem("the floor is %d, and nobody was seen above %d since it counts", v.Floor, heard)
	}
	hasChosen := v.SystemID != o.last.SystemID && !o.w.recallsLate(v.SystemID)
	if hasChosen && v.SystemID == otherCluster && o.ownServers() > 0 {
		o.w.problem("the shard has chosen a server that belongs to another cluster than a host that has answered")
	}
	isNewChoice := v.SystemID != o.last.SystemID && v.SystemID != o.chosen // not one from the state file
	if isNewChoice || o.chosenAmong == nil {
		o.chosen = v.SystemID
		o.chosenAmong = o.hosts
	}
	if v != o.last {
		o.given(v)
	}
	if v != o.last && v.Epoch != o.last.Epoch {
		o.w.trace("view", "epoch %d elected %q floor %d of %d, %s: %s", v.Epoch, v.Elected, v.Floor, v.SystemID, v.State, v.Why)
	}
	if v.Elected != "" && v.Elected != o.last.Elected {
		o.counts.elections++
		o.elects(v)
	}
	if o.last.Epoch == 0 {
		o.copies.recalled = v.Floor
	}
	o.last = v
	o.elected[v.Elected] = time.Now()
}

// observation is what a message to the shard's actor says of a host; nil: nothing.
func observation(message any) *role.Observation {
	switch m := message.(type) {
	case *monitor.Observed:
		return &m.Observation
	case *shard.Observed:
		return &m.Observation
	case *shard.Connected:
		return m.Observation
	}
	return nil
}

func (o *oracle) observed(m role.Observation, v *shard.View) {
	host := string(m.Host)
	writable := m.SystemID == v.SystemID && m.Verdict == role.Writable
	if as := (hostOf{host, m.SystemID}); m.Verdict == role.Writable { // the shard may come to know its cluster by this answer and later ones
		o.positive[as] = later(o.positive[as], m.Asked)
	}
	promotion := o.promotion(&m)
	if m.SystemID != 0 && m.Asked.After(o.cut) {
		o.shown[host] = m
		o.wasStandby[host] = m.Verdict == role.InRecovery
	}
	if !m.Asked.After(o.cut) || !o.listed(host) || v.SystemID == 0 {
		return
	}
	if !writable {
		o.against[host] = later(o.against[host], m.Answered)
	}
	o.copies.observe(m, v)
	o.noteMovedAddress(m, v)
	o.noteLookalike(m)
	o.w.noteStaleness(m, v)
	raisesFloor := promotion && !o.awaits && !o.w.showsWithdrawn(m)
	if raisesFloor && m.SystemID == v.SystemID {
		o.known[m.SystemID] = max(o.known[m.SystemID], m.Timeline)
	}
}

// lastAnswer is the last answer from a host.
func (o *oracle) lastAnswer(host string) role.Observation {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.shown[host]
}

func (o *oracle) lastAnsweredAsStandby(host string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.wasStandby[host]
}

// promotion reports whether an answer shows that a server was promoted to its timeline: this one, or one that it follows.
func (o *oracle) promotion(m *role.Observation) bool {
	last := o.shown[string(m.Host)]
	return m.Verdict.OutOfRecovery() || m.Verdict == role.InRecovery && last.Verdict == role.InRecovery && m.SameServer(last) && m.Timeline > last.Timeline
}

// ownServers counts the servers that have named our cluster in the last answer of a host.
func (o *oracle) ownServers() int {
	servers := map[time.Time]bool{}
	for host, last := range o.shown {
		if o.listed(host) && last.SystemID == ourCluster {
			servers[last.Started] = true
		}
	}
	return len(servers)
}

// hostsWereAdded reports whether the operator has added hosts since the shard got its system identifier. That is how a blue/green
// switch begins, and the listed cluster must keep its writes until FORGET.
func (o *oracle) hostsWereAdded() bool {
	return slices.ContainsFunc(o.hosts, func(h shard.HostSetting) bool { return !slices.Contains(o.chosenAmong, h) })
}

// listed reports whether an address is a host of the shard for sure.
func (o *oracle) listed(host string) bool {
	if o.w.plan.named() {
		return time.Since(o.w.lastMove()) > 10*time.Second
	}
	return slices.ContainsFunc(o.hosts, func(h shard.HostSetting) bool { return h.Addr == host })
}

func later(a, b time.Time) time.Time {
	if a.Before(b) {
		return b
	}
	return a
}
