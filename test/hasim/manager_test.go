package hasim

import (
	"flag"
	"math/rand/v2"
	"strings"
	"time"

	"fencepost/actors/lane"
	"fencepost/actors/shard/election"
	"fencepost/actors/shard/source"
	"fencepost/internal/config"
	"fencepost/internal/role"
)

var sourcesFlag = flag.Bool("sources", false, "give every history a source, not one in four")

// manager is a cluster manager with a character. It keeps that when the cluster is made whole: service must return in spite of it. Only
// a lie that no server can disprove ends then.
type manager struct {
	w          *world
	rand       *rand.Rand
	character  string
	generation uint64
	lie        election.Notice
	changes    time.Time // when lie and dead are drawn anew
	dead       bool
	leader     *server               // named last by lead
	told       map[*process]*telling // guarded by world.mu
}

// telling is what one process makes of the manager.
type telling struct {
	reply       chan source.Receipt
	sent, ruled election.Notice
	since       time.Time // it has followed ruled since then; zero: it follows nothing
	blocked     time.Time // since when the source keeps writes from a sound primary
}

const managerURL = "simulated"

func (w *world) hireManager() {
	if w.seed%4 != 3 && !*sourcesFlag {
		return
	}
	r := rand.New(rand.NewPCG(w.seed, 13))
	w.manager = &manager{w: w, rand: r, character: pick(r, "honest", "late", "dying", "lying", "flapping"), told: map[*process]*telling{}}
	w.plan.base.Sources, w.plan.base.SourceTTL = []config.Source{{URL: managerURL}}, pick(r, 2*time.Second, 5*time.Second)
}

// misleads reports whether a sound primary may lose its role by the manager's fault.
func (m *manager) misleads() bool { return m != nil && m.character != "honest" }

// namesRivalOf reports whether the manager's leader is another primary on the timeline of s. The manager will rebuild s, so writes must
// not stay there. With world.mu held.
func (m *manager) namesRivalOf(s *server) bool {
	if m == nil || m.leader == nil || m.leader == s {
		return false
	}
	return !m.leader.id.InRecovery && m.leader.id.Timeline == s.id.Timeline
}

func naming(stance election.Stance, s *server) election.Notice {
	if s == nil || stance == election.Vacant {
		return election.Notice{Stance: election.Vacant}
	}
	return election.Notice{Stance: stance, Leader: election.Server{Name: s.addr, Addrs: []role.Host{role.Host(s.addr)}}}
}

// lead returns the true primary. Of two on one timeline a manager keeps the one that it has: it does not depose a healthy leader
// because another server was promoted behind its back.
func (m *manager) lead() *server {
	p, last := m.w.primary(), m.leader
	stillLeads := p != nil && last != nil && last != m.w.lost && last.outOfRecovery() && last.timeline() == p.timeline()
	if !stillLeads {
		m.w.mu.Lock()
		m.leader = p
		m.w.mu.Unlock()
	}
	return m.leader
}

// speak tells each member what the manager believes. A step.
func (m *manager) speak() {
	if m == nil || m.w.over.Load() {
		return
	}
	w, now := m.w, time.Now()
	if now.After(m.changes) {
		m.changes, m.dead = now.Add(time.Duration(m.rand.Int64N(int64(15*time.Second)))), m.rand.IntN(2) == 0
		m.lie = naming(pick(m.rand, election.Names, election.Names, election.Leaving, election.Vacant), pick(m.rand, append([]*server{w.foreign}, w.servers...)...))
		m.lie.SystemID = pick[uint64](m.rand, 0, ourCluster, ourCluster, otherCluster)
	}
	n, delay := naming(election.Names, m.lead()), time.Duration(0)
	switch {
	case m.character == "lying", m.character == "flapping" && now.Second()%2 == 0:
		n = m.lie
	case m.character == "late":
		delay = time.Second + time.Duration(m.rand.Int64N(int64(3*time.Second))) // also out of order
	}
	if w.isOutOfSightForGood(n.Leader.Name) {
		n = naming(election.Vacant, nil)
	}
	m.generation++
	n.Generation = m.generation
	for _, p := range w.members {
		m.bounded(p, now)
		w.in(delay, func() { m.tell(p, n) })
	}
}

// isOutOfSightForGood reports whether the cluster is whole, and an address still leads to none of its running servers.
func (w *world) isOutOfSightForGood(addr string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.routes[addr]
	return w.repaired && addr != "" && (s == nil || s == w.foreign || s == w.lost || s.addr != addr || !w.plan.lists(s))
}

// cannotCheck reports whether a notice names a server that has not been answering the process all the time.
func (w *process) cannotCheck(n election.Notice, now time.Time) bool {
	if n.Leader.Name == "" {
		return false
	}
	since := now.Add(-slack)
	hasAnswered := w.oracle.lastAnswer(n.Leader.Name).Asked.After(since)
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.routes[n.Leader.Name]
	i := incident{on: s, since: since}
	return !hasAnswered || s == nil || !s.answers(since) || !s.reached(since) || i.refused() || i.readdressed()
}

// tell waits for the receipt of one notice before it sends the next, as a source's worker does.
func (m *manager) tell(p *process, n election.Notice) {
	m.w.mu.Lock()
	t := m.told[p]
	select {
	case r := <-t.reply:
		switch {
		case r.Rejected != "":
		case r.State != "followed":
			t.since = time.Time{}
		case t.since.IsZero() || t.ruled.Leader.Name != t.sent.Leader.Name:
			t.since = time.Now()
			fallthrough
		default:
			t.ruled = t.sent
		}
		t.reply = nil
	default:
	}
	var message any = &source.Silent{Source: managerURL, Why: "dead"}
	if (m.character != "dying" || !m.dead) && (t.reply == nil || time.Since(t.sent.Asked) > time.Second) {
		n.Asked, t.reply = time.Now(), make(chan source.Receipt, 1)
		t.sent, message = n, &source.Named{Source: managerURL, Notice: n, Reply: t.reply}
	}
	m.w.mu.Unlock()
	if !p.dead.Load() && !p.frozen.Load() {
		p.system.Root.Send(p.shardPID, message)
	}
}

// bounded: a source keeps writes from a sound primary for source_ttl at most, unless its leader cannot be checked. No lease for writes
// outlives a notice that is followed.
func (m *manager) bounded(p *process, now time.Time) {
	v, primary := p.shard.View(), m.w.primary()
	why := v.Explanation.Tell(now)
	blocked := primary != nil && !p.stands(now) && primary.sound() && (strings.Contains(why, primary.addr+": source") || strings.Contains(why, "announces a switchover from "+primary.addr))
	m.w.mu.Lock()
	if m.told[p] == nil {
		m.told[p] = &telling{}
	}
	if t := m.told[p]; !blocked || t.blocked.IsZero() {
		t.blocked = now
	}
	t := *m.told[p]
	m.w.mu.Unlock()
	if blocked && (p.cannotCheck(t.sent, now) || p.cannotCheck(t.ruled, now)) {
		m.w.mu.Lock()
		m.told[p].blocked = now
		m.w.mu.Unlock()
	} else if now.Sub(t.blocked) > m.w.plan.base.SourceTTL+slack {
		p.problem("a %s source has kept writes from %s since %v", m.character, primary, t.blocked.Sub(epoch))
	}
	if t.since.IsZero() || t.ruled.Asked.Sub(t.since) < slack || p.stands(now) || p.stands(t.since) {
		return
	}
	p.oracle.mu.Lock()
	defer p.oracle.mu.Unlock()
	for b, h := range p.oracle.leases {
		if h.target == lane.ReadWrite && !m.w.isSameServer(h.host, t.ruled.Leader.Name) && h.since.Before(t.ruled.Asked) {
			p.problem("backend %d on %s is leased for writes, and since %v the source %s", b.ID(), h.host, t.since.Sub(epoch), t.ruled)
		}
	}
}

// isSameServer reports whether two addresses lead to one server.
func (w *world) isSameServer(a, b string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return a == b || w.routes[a] != nil && w.routes[a] == w.routes[b]
}
