package connquota

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"time"

	"fencepost/cluster/evidence"
)

// The simulation counts time in steps of one RebalancePeriod.
const second = int(time.Second / RebalancePeriod)

var servers = []string{"a:5432", "b:5432"}

// network loses a part of the notes, and delays the others by up to so many steps. One in a hundred comes again, seconds later.
type network struct {
	loss  float64
	delay int
}

// process is a member, with substitutes for its pools and for memberlist.
type process struct {
	id        int
	boot      evidence.Boot
	ledger    *Allocator
	started   int
	limit     int             // 0: the setting is off
	demand    int             // at the primary
	recent    [3 * second]int // its last demands, whose peak the pools report
	pinned    int             // connections to the primary that it cannot close
	listeners int             // a part of demand
	clients   *clients        // if not nil, these decide the demand and the connections at the primary
	held      map[string]int
	limits    ServerLimits
	inbox     map[int][]Message
	beliefs   map[*process]*belief

	hasEnded, hasLeft, isFrozen bool
}

type standing int

const (
	unheardOf standing = iota
	alive
	missing
	left
)

// belief follows the truth about another process late, as memberlist and the roll do.
type belief struct {
	standing standing
	changeAt int
}

type world struct {
	rand      *rand.Rand
	network   network
	now       int
	size      int // fleet_size
	limit     int
	primary   string
	processes []*process // sorted by boot
	byBoot    map[evidence.Boot]*process
	isCut     func(from, to *process) bool
	// tamper makes a control.
	tamper func(to *process, n *Message)
	result
}

type result struct {
	excess         int // the most connections above the limit
	stepsAbove     int
	done, possible int
	fixed          int // what equal shares would have done
	notes          int
}

func newWorld(seed uint64, size int, n network) *world {
	w := &world{rand: rand.New(rand.NewPCG(seed, uint64(size))), network: n, size: size, primary: servers[0], byBoot: map[evidence.Boot]*process{}}
	w.limit = 15*size + w.rand.IntN(size)
	w.heal()
	for range size {
		w.start()
	}
	return w
}

func (w *world) time() time.Time { return time.Unix(0, 0).Add(time.Duration(w.now) * RebalancePeriod) }

func (w *world) heal() { w.isCut = func(_, _ *process) bool { return false } }

func (w *world) start() *process {
	p := &process{id: len(w.processes), started: w.now, limit: w.limit, held: map[string]int{}, inbox: map[int][]Message{}, beliefs: map[*process]*belief{}}
	binary.BigEndian.PutUint64(p.boot[:], w.rand.Uint64())
	p.ledger = NewAllocator(w.time(), p.boot)
	w.byBoot[p.boot] = p
	w.processes = append(w.processes, p)
	slices.SortFunc(w.processes, func(a, b *process) int { return bytes.Compare(a.boot[:], b.boot[:]) })
	return p
}

func (p *process) kill() { p.hasEnded = true }

func (p *process) stop() { p.hasEnded, p.hasLeft = true, true }

func (w *world) running() []*process {
	return slices.DeleteFunc(slices.Clone(w.processes), func(p *process) bool { return p.hasEnded })
}

func (w *world) pick() *process {
	all := w.running()
	return all[w.rand.IntN(len(all))]
}

func (w *world) loadOnly(busy *process) *process {
	for _, p := range w.processes {
		p.demand = 0
	}
	busy.demand = 2 * w.limit
	return busy
}

func (w *world) loadAll() {
	for _, p := range w.processes {
		p.demand = w.limit
	}
}

func (w *world) loadUnevenly() {
	for _, p := range w.processes {
		p.demand = []int{0, 2, 10, 150}[w.rand.IntN(4)]
	}
}

func (w *world) run(steps int) {
	for range steps {
		w.now++
		all := w.running()
		w.rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		for _, p := range all {
			if !p.isFrozen {
				w.step(p)
			}
		}
		w.count(all)
	}
}

func (w *world) step(p *process) {
	for _, n := range p.inbox[w.now] {
		if w.tamper != nil {
			w.tamper(p, &n)
		}
		p.ledger.Receive(w.time(), n)
	}
	delete(p.inbox, w.now)
	loads := map[string]ServerLoad{}
	p.recent[w.now%len(p.recent)] = p.demand
	for _, server := range servers {
		load := ServerLoad{Held: p.held[server]}
		if server == w.primary {
			load.Demand = slices.Max(p.recent[:])
			load.ListenDemand = p.listeners
			load.LongHeld, load.ShortestLongHold = w.longHeld(p)
		}
		loads[server] = load
		w.pool(p, server) // The pools go on while the ledger decides.
	}
	fleet := w.fleet(p)
	if p.limit == 0 {
		p.ledger.MarkRunningWithoutLimit()
		p.limits = ServerLimits{Default: w.limit / w.size}
		return
	}
	var notes []Message
	p.limits, notes = p.ledger.Rebalance(w.time(), fleet, loads)
	for _, n := range notes {
		w.send(p, n)
	}
}

func (w *world) demand(p *process, server string) int {
	if server != w.primary {
		return 0
	}
	return p.demand
}

func (w *world) longHeld(p *process) (count int, newestFor time.Duration) {
	if p.clients != nil {
		return p.clients.longHeld, time.Duration(w.now-p.clients.newestLong) * RebalancePeriod
	}
	return min(p.pinned, p.held[w.primary]), time.Hour
}

func (p *process) limitAt(server string) int {
	if limit, ok := p.limits.ByServer[server]; ok {
		return limit
	}
	return p.limits.Default
}

// pool opens connections at once, keeps idle ones, and takes up to half a second to close those above the limit.
func (w *world) pool(p *process, server string) {
	limit := p.limitAt(server)
	if p.clients != nil && server == w.primary {
		p.held[server] = p.clients.step(w.now, limit, p.held[server])
		p.demand = len(p.clients.running) + len(p.clients.waiting)
		return
	}
	p.held[server] = max(p.held[server], min(limit, w.demand(p, server)))
	if (w.now+p.id)%5 == 0 {
		p.held[server] = min(p.held[server], max(limit, p.pinned))
	}
}

func (w *world) send(from *process, n Message) {
	w.notes++
	to := w.byBoot[n.To]
	if w.isCut(from, to) || w.rand.Float64() < w.network.loss {
		return
	}
	at := w.now + 1 + w.rand.IntN(w.network.delay)
	to.inbox[at] = append(to.inbox[at], n)
	if w.rand.IntN(100) == 0 {
		at += w.rand.IntN(10 * second)
		to.inbox[at] = append(to.inbox[at], n)
	}
}

// fleet is what a process believes. It hears of a join or a goodbye within 0.6 s, and takes 2 to 20 s to miss a member.
func (w *world) fleet(p *process) FleetState {
	f := FleetState{MaxServerConnections: p.limit}
	known := 1
	for _, other := range w.processes {
		if other == p {
			continue
		}
		b := w.believe(p, other)
		if b != unheardOf {
			known++
		}
		if b == alive || b == missing {
			f.Others = append(f.Others, Member{Boot: other.boot, CanAnswer: b == alive && other.limit > 0})
		}
	}
	f.UnknownMembers = max(0, w.size-known)
	f.IsJoining = known == 1 && w.now-p.started < 2*second
	return f
}

func (w *world) believe(p, other *process) standing {
	b := p.beliefs[other]
	if b == nil {
		b = &belief{standing: w.learntAtJoin(p, other)}
		p.beliefs[other] = b
	}
	truth, delay := alive, 1+w.rand.IntN(6)
	switch isCut := w.isCut(other, p); {
	case other.hasLeft && !isCut:
		truth = left
	case isCut || other.hasEnded || other.isFrozen:
		truth, delay = missing, 2*second+w.rand.IntN(18*second)
	}
	switch {
	case truth == b.standing, truth == missing && b.standing != alive:
		b.changeAt = 0
	case b.changeAt == 0, truth != missing && b.changeAt > w.now+second:
		b.changeAt = w.now + delay
	case w.now >= b.changeAt:
		*b = belief{standing: truth}
	}
	return b.standing
}

// learntAtJoin is what the oldest member that a new process reaches tells it of another one.
func (w *world) learntAtJoin(p, other *process) standing {
	if w.now > p.started+1 {
		return unheardOf
	}
	seed := p
	for _, q := range w.processes {
		if q.id < seed.id && !q.hasEnded && !w.isCut(q, p) {
			seed = q
		}
	}
	if seed == other {
		return alive
	}
	if b := seed.beliefs[other]; b != nil {
		return b.standing
	}
	return unheardOf
}

func (w *world) total(server string) (held int) {
	for _, p := range w.running() {
		held += p.held[server]
	}
	return held
}

// count is the oracle. It judges by the connections that the servers have.
func (w *world) count(all []*process) {
	if excess := max(w.total(servers[0]), w.total(servers[1])) - w.limit; excess > 0 {
		w.excess = max(w.excess, excess)
		w.stepsAbove++
	}
	var used, demand int
	for _, p := range all {
		used += min(p.held[w.primary], p.demand)
		demand += p.demand
		w.fixed += min(p.demand, w.limit/max(w.size, len(all)))
	}
	w.done += min(used, w.limit)
	w.possible += min(demand, w.limit)
}
