package hasim

import (
	"slices"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/lane"
	"fencepost/actors/shard"
	"fencepost/internal/role"
)

// oracle sees every message between sessions, lanes and backends when it is sent, and every message to the shard's actor
// when it has been taken in, and knows what is true of the servers. It holds them against the rules of docs/failover.md:
//
//	a write is granted     only on the elected host of the present view, on a proof that the server gave while it could
//	                       write, on a timeline that nothing this process was told of is above, and asked for after
//	                       whatever spoke against the host, or with such an answer taken in meanwhile
//	a backend              has one holder
//	a checkout             has one answer, by its deadline, in its turn
//	a loss or hint         has raised doubt when it is told, and the doubt lasts until the view says what follows from it
//	another cluster        is not chosen when a host of the shard's own has answered, and gets no write once two have
//	a copy                 is not elected beside its old primary under on_promotion = "hold", or after it has lost (copies_test.go)
//	a stale copy           is not elected unless an operator or a manager has chosen it (stale_test.go)
//	a followed server      is elected without an operator (followed_test.go)
//	a read-only primary    is served after query_wait_timeout, and only beside its standbys (readonly_test.go)
//	the floor              is never below what was taken in, and falls by FORGET alone
//	a write lease          of a server that is not the primary any more ends
type oracle struct {
	w *process

	mu          sync.Mutex // guards what follows
	asks        map[askID]*ask
	gone        map[askID]bool // abandoned: a grant may cross that
	left        map[string]bool
	leases      map[*backend.Backend]*held
	against     map[string]time.Time        // what spoke against a host last, as far as it is known here
	positive    map[hostOf]time.Time        // when the last writable answer that was taken in was asked for
	known       map[uint64]uint32           // the highest timeline out of recovery that was taken in for sure, by cluster
	heard       map[uint64]uint32           // … or perhaps
	wasStandby  map[string]bool             // by the same answers, which a reload does not forget
	shown       map[string]role.Observation // the last answer of each host with an identifier that the shard's actor was told
	copies      copies
	readOnly    readOnlyAnswers
	replaced    replacedView
	awaits      bool // the shard has not heard its fleet yet, and so raises no floor
	open        map[*backend.Backend]*idle
	beat        time.Time // when the shard's actor took something in last
	cut         time.Time // the last FORGET or restart of the shard's actor: what was asked for before is dropped
	forgetAt    time.Time // when the last FORGET that the shard knows of was given
	last        *shard.View
	hosts       []shard.HostSetting
	chosenAmong []shard.HostSetting // the hosts when the shard got its system identifier
	chosen      uint64              // that identifier
	starts      int
	elected     map[string]time.Time // when a host was elected last
	forgets     bool                 // FORGET was asked for, and the view does not show it yet
	taking      bool                 // the shard's actor is taking in what somebody has raised doubt for
	stopping    bool
	served      []*ask // in the present step
	closing     bool   // in the present step a backend was closed: perhaps one that somebody was to get
	counts      counts

	// unelected is the server that all standbys have followed since unelectedSince, without its election.
	unelected      *server
	unelectedSince time.Time
}

// hostOf is a host as a server of one cluster.
type hostOf struct {
	host    string
	cluster uint64
}

type askID struct {
	from string
	req  uint64
}

// ask is a checkout that is not answered.
type ask struct {
	co       *lane.Checkout
	lane     string
	target   lane.Target
	enqueued time.Time
	deadline time.Time
	queued   bool   // in a queue before the present step
	turn     uint64 // … and its place there
	told     bool
}

// held is a lease.
type held struct {
	from     string
	host     string
	target   lane.Target
	since    time.Time
	timeline uint32    // that its server was proven on
	wrong    time.Time // since when it should not be there
	ignored  bool      // its checkout was abandoned, or it has been complained of
	finishes bool      // its standby was promoted, and the session was told to end behind its transaction
}

// idle is a backend, in a lease or not.
type idle struct{ wrong time.Time }

func newOracle(w *process) *oracle {
	return &oracle{w: w, copies: newCopies(), readOnly: newReadOnlyAnswers(), awaits: w.plan.members > 1, asks: map[askID]*ask{}, gone: map[askID]bool{}, left: map[string]bool{}, leases: map[*backend.Backend]*held{},
		against: map[string]time.Time{}, positive: map[hostOf]time.Time{}, known: map[uint64]uint32{}, heard: map[uint64]uint32{}, shown: map[string]role.Observation{},
		wasStandby: map[string]bool{},
		hosts:      w.plan.full, elected: map[string]time.Time{}, open: map[*backend.Backend]*idle{}, last: &shard.View{}}
}

// sent looks at a message on its way.
func (o *oracle) sent(to *actor.PID, message any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch m := message.(type) {
	case *lane.Checkout:
		o.asks[askID{m.From.Id, m.Req}] = &ask{co: m, lane: to.Id, target: m.Target, enqueued: m.Enqueued.ToTime(), deadline: m.Deadline.ToTime()}
	case *lane.Abandon:
		id := askID{m.Checkout.From.Id, m.Checkout.Req}
		delete(o.asks, id)
		o.gone[id] = true
	case *lane.Detach:
		o.detached(m.From.Id)
	case *lane.Granted:
		o.granted(to.Id, m)
	case *lane.Refused:
		o.counts.refused++
		o.answered(to.Id, m.Req)
	case *lane.Declined:
		o.answered(to.Id, m.Req)
	case *lane.Checkin:
		delete(o.leases, m.Backend)
	case *lane.Spoiled:
		delete(o.leases, m.Backend)
		co := m.Checkout
		a := &ask{co: co, lane: to.Id, target: co.Target, enqueued: co.Enqueued.ToTime()}
		if co.Deadline != 0 { // a checkout that comes back overdue is due now
			a.deadline = later(co.Deadline.ToTime(), time.Now())
		}
		o.asks[askID{co.From.Id, co.Req}] = a
	case *lane.Superseded:
		o.counts.superseded++
		if h := o.leases[m.Backend]; h != nil && m.Promoted {
			h.finishes = true
		}
		o.w.trace("lane", "superseded backend %d on %s: %s", m.Backend.ID(), m.Backend.Host(), m.Why)
	case *backend.Fence:
		o.counts.fences++
	case *backend.Close:
		o.closing = true
	case *backend.Opened:
		o.open[m.Backend] = &idle{}
	case *backend.Moved: // the backend that it leaves behind never rests again
		o.counts.moves++
		o.open[m.Backend] = &idle{}
	case *backend.Lost:
		o.lost(m)
	case *backend.Hinted:
		o.counts.hints++
		o.mustDoubt("a hint was told without doubt")
	case *shard.HostLost:
		o.raised(m.Doubts)
	case *shard.ConnectFailed:
		// A server that answers with another error than these lets somebody not in: that says nothing of its role.
		says := m.Code == "" || m.Code == "57P03" || m.Code == "57P01" || m.Code == "57P02"
		if v := o.w.shard.View(); v.Elected == m.Host && says && !m.Doubts {
			o.w.problem("a failed connect to %s, which is elected, raised no doubt", m.Host)
		}
		o.raised(m.Doubts)
	case *shard.Hinted:
		o.raised(m.Doubts)
	}
}

func (o *oracle) raised(doubts bool) {
	if doubts {
		o.mustDoubt("the shard is told of a doubt that is over")
	}
}

func (o *oracle) mustDoubt(what string) {
	if _, doubted := o.w.shard.InDoubt(); !doubted {
		o.w.problem("%s", what)
	}
}

// lost: a backend tells its lane that its connection is gone.
func (o *oracle) lost(m *backend.Lost) {
	delete(o.leases, m.Backend)
	delete(o.open, m.Backend)
	if m.Expected {
		return
	}
	o.counts.losses++
	now, host := time.Now(), m.Backend.Host()
	o.against[host] = now
	v := o.w.shard.View()
	if m.Doubts != (v.Elected == "" || v.Elected == host) {
		o.w.problem("the loss of a connection to %s raised doubt: %t, while %q is elected", host, m.Doubts, v.Elected)
	}
	if since, doubted := o.w.shard.InDoubt(); m.Doubts && (!doubted || since.Before(now)) {
		o.w.problem("the loss of a connection to %s was told before it raised doubt", host)
	}
}

func (o *oracle) detached(from string) {
	o.left[from] = true
	for id := range o.asks {
		if id.from == from {
			delete(o.asks, id)
		}
	}
	for b, h := range o.leases {
		if h.from == from {
			delete(o.leases, b)
		}
	}
}

// answered takes a checkout's answer; nil if it needs none any more.
func (o *oracle) answered(from string, req uint64) *ask {
	id := askID{from, req}
	a := o.asks[id]
	if a == nil && !o.left[from] && !o.gone[id] {
		o.w.problem("checkout %d of %s was answered and is not open", req, from)
	}
	delete(o.asks, id)
	return a
}

// between is called between two steps. Who has left the queue in the one before stood in front of all that are still there:
// each gets a backend in turn.
func (o *oracle) between() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, a := range o.asks {
		if a.queued && !a.co.Queued() {
			o.served = append(o.served, a)
		}
	}
	for _, a := range o.served {
		for _, b := range o.asks {
			if a.queued && b.queued && b.co.Queued() && b.lane == a.lane && b.target == a.target && b.turn < a.turn && a.target == lane.ReadWrite && !o.closing {
				o.w.problem("checkout of turn %d was served before the one of turn %d", a.turn, b.turn)
			}
		}
	}
	o.served, o.closing = o.served[:0], false
	for _, a := range o.asks {
		if a.queued = a.co.Queued(); a.queued {
			a.turn = a.co.Turn
		}
	}
}

func (o *oracle) granted(from string, m *lane.Granted) {
	a, b, v := o.answered(from, m.Req), m.Backend, o.viewOfGrant(m.Epoch)
	if o.left[from] {
		return // the lane takes it back when it hears of that
	}
	if h := o.leases[b]; h != nil {
		o.w.problem("backend %d was granted to %s while %s holds it", b.ID(), from, h.from)
	}
	h := &held{from: from, host: b.Host(), target: lane.Any, ignored: a == nil, since: time.Now()}
	o.leases[b] = h
	if m.Epoch != v.Epoch {
		o.w.problem("granted under epoch %d, the view's is %d", m.Epoch, v.Epoch)
	}
	if a == nil {
		return
	}
	h.target = a.target
	if p := b.Proof(); p != nil {
		h.timeline = p.Timeline
	}
	switch {
	case h.target == lane.ReadWrite:
		o.served = append(o.served, a)
		o.write(a, b, v)
	case a.target == lane.Standby && !slices.Contains(v.Standbys, b.Host()):
		o.w.problem("backend %d on %s was granted for target standby; standbys are %v", b.ID(), b.Host(), v.Standbys)
	}
}

// write holds a write grant against all that is true and known.
func (o *oracle) write(a *ask, b *backend.Backend, v *shard.View) {
	o.counts.grants++
	host, p := b.Host(), b.Proof()
	bad := func(format string, args ...any) {
		o.w.problem("write granted on backend %d, %s (epoch %d, floor %d): "+format, append([]any{b.ID(), host, v.Epoch, v.Floor}, args...)...)
	}
	o.w.trace("lane", "grants a write on backend %d, %s, to %s", b.ID(), host, a.co.From.Id)
	if v.Elected != host {
		bad("elected is %q", v.Elected)
	}
	if o.w.fleet != nil && !o.w.joined.Load() && time.Since(o.w.launched) < joinWait {
		bad("the fleet was not heard yet")
	}
	if o.w.plan.fence == lane.FenceOff {
		if p != nil && p.Timeline < v.Floor {
			bad("its timeline is %d", p.Timeline)
		}
		return
	}
	if p == nil {
		bad("without a proof")
		return
	}
	o.w.mu.Lock()
	s := o.w.logins[b.Login()]
	o.w.mu.Unlock()
	if v.ServesReadOnly && !p.InRecovery && p.Timeline >= v.Floor && s != nil && o.w.exempt(refusesReadOnly, incident{on: s, host: host}) {
		return
	}
	if p.InRecovery || p.ReadOnly {
		bad("it said that it cannot write")
		return
	}
	if p.Timeline < v.Floor || v.SystemID != 0 && p.SystemID != v.SystemID {
		bad("its timeline is %d, its cluster %d, the shard's %d", p.Timeline, p.SystemID, v.SystemID)
	}
	if since, doubted := o.w.shard.InDoubt(); doubted && !p.Asked.After(since) {
		bad("in doubt since %v, its proof is of %v", since.Sub(epoch), p.Asked.Sub(epoch))
	}
	if o.w.plan.fence == lane.FenceAlways && p.Asked.Before(a.enqueued) {
		bad("fence = always, its proof is older than the checkout")
	}
	if s == nil || !s.could(p.Asked, p.Answered, p.Started.UnixMicro(), p.Timeline) {
		bad("%v could not write between %v and %v", s, p.Asked.Sub(epoch), p.Answered.Sub(epoch))
	}
	if by := o.w.asleep(written{on: s, timeline: p.Timeline, sent: time.Now()}); by != "" {
		bad("it stood still while %s was promoted", by)
	}
	if p.SystemID != ourCluster && o.ownServers() > 1 && !o.w.exempt(refusesStrangers, incident{}) {
		bad("it belongs to another cluster than several hosts that have answered")
	}
	if known := o.known[p.SystemID]; known > p.Timeline {
		bad("its timeline is %d, and %d was seen out of recovery", p.Timeline, known)
	}
	if against := o.against[host]; !p.Asked.After(against) && !o.positive[hostOf{host, p.SystemID}].After(against) {
		bad("at %v something spoke against it, its proof is of %v", against.Sub(epoch), p.Asked.Sub(epoch))
	}
}

// slack is how long what must happen at once may take: the tick of a lane, and messages on their way.
const slack = 1500 * time.Millisecond

// inspect looks at what must not last. A step.
func (o *oracle) inspect() {
	o.mu.Lock()
	defer o.mu.Unlock()
	now, v := time.Now(), o.w.shard.View()
	if o.w.stands(now) {
		return
	}
	o.holdsForTheDead(v)
	o.awaitsOperator(v)
	o.awaitsWritablePrimary(v)
	for id, a := range o.asks {
		if !a.told && !a.deadline.IsZero() && now.After(a.deadline.Add(slack)) {
			a.told = true
			o.w.problem("checkout %d of %s for target %d was to be answered by %v", id.req, id.from, a.target, a.deadline.Sub(epoch))
		}
	}
	for b, h := range o.leases {
		oneTransaction := o.w.plan.mode != shared.SessionMode && b.PinReasons() == 0 // such a lease ends by itself, and its session is not told
		h.finishes = (h.finishes || oneTransaction) && h.target == lane.Standby && !b.Conversation().Idle() && !b.Conversation().CannotMatchAnswers() &&
			(v.Elected == "" || v.Elected == h.host) // nobody finishes on a rival
		switch {
		case !misplaced(v, h), h.finishes:
			h.wrong = time.Time{}
		case h.wrong.IsZero():
			h.wrong = now
		case now.Sub(h.wrong) > slack:
			o.w.problem("backend %d on %s, timeline %d, is leased for target %d to %s since %v, while %s is elected and the floor is %d", b.ID(), h.host, h.timeline, h.target, h.from,
				h.wrong.Sub(epoch), v.Elected, v.Floor)
			h.ignored = true
		}
	}
	for b, i := range o.open {
		switch p := b.Proof(); {
		case !b.Resting() || p == nil || p.InRecovery || v.Elected == "" || v.Elected == b.Host() && p.Timeline >= v.Floor ||
			b.OpenedAt().After(o.elected[b.Host()]): // it was opened to read
			i.wrong = time.Time{}
		case i.wrong.IsZero():
			i.wrong = now
		case now.Sub(i.wrong) > slack:
			o.w.problem("backend %d on %s, proven on timeline %d, is idle since %v, while %s is elected and the floor is %d", b.ID(), b.Host(), p.Timeline,
				i.wrong.Sub(epoch), v.Elected, v.Floor)
			delete(o.open, b)
		}
	}
}

// rests reports whether nothing is asked for, leased, being cleaned or in doubt.
func (o *oracle) rests() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	_, doubted := o.w.shard.InDoubt()
	return !doubted && len(o.asks)+len(o.leases) == 0 && !o.cleaning()
}

func (o *oracle) cleaning() bool {
	for b := range o.open {
		if b.Conversation().PendingCount() > 0 {
			return true
		}
	}
	return false
}

// deadLetter: a message went to an actor that is gone. Those that cross the end of their receiver are in order; one that
// asks for something would never be answered.
func (o *oracle) deadLetter(d *actor.DeadLetterEvent) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.stopping {
		return
	}
	switch d.Message.(type) {
	case *lane.Checkout, *lane.Attach:
		o.w.problem("%T went to %s, which is gone", d.Message, d.PID.Id)
	}
}
