package cluster

import (
	"encoding/binary"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"runtime"
	"slices"
	"testing"
	"time"

	"fencepost/cluster/evidence"
	"fencepost/cluster/fleetorders"
	"fencepost/cluster/membership"
)

// This simulation runs the product's roll, book of orders and encoding for several hours. A model stands in for memberlist, the
// console and the clients, so that a seed decides everything. rostersync_test.go has the real actors, in smaller fleets.

var churnSeed = flag.Uint64("churn-seed", 1, "seed of TestChurn")

// A fault switches one rule off. The oracle must notice it.
type fault string

const (
	noRollInAnswers fault = "answers carry no roll"
	noOrdersAtJoin  fault = "a newcomer gets no orders"
	countsHeads     fault = "only a count of heads blocks a pause"
)

type simMember struct {
	boot     evidence.Boot
	name     string
	addr     netip.AddrPort
	roll     *membership.Roster
	book     fleetorders.Store
	isCutOff bool
	// sponsor is the only member that knows a newcomer until the end of the step.
	sponsor *simMember

	// The oracle's own knowledge.
	cutOffAt    time.Time
	isDismissed bool
}

type churn struct {
	t         *testing.T
	rnd       *rand.Rand
	fault     fault
	size      int
	now       time.Time
	members   []*simMember
	healAt    time.Time
	wasCutOff map[evidence.Boot]bool // by the present partition
	// isPaused says that a pause was reported as complete. excused are the members that had been written off by then.
	isPaused bool
	excused  map[*simMember]bool

	counts               map[string]int
	maxEntries, maxBytes int
}

func (m *simMember) reaches(o *simMember) bool {
	knows := func(a, b *simMember) bool { return a.sponsor == nil || a.sponsor == b }
	return m == o || m.isCutOff == o.isCutOff && knows(m, o) && knows(o, m)
}

func (c *churn) contacts(m *simMember) []*simMember {
	return slices.DeleteFunc(slices.Clone(c.members), func(o *simMember) bool { return !m.reaches(o) })
}

func (c *churn) pick(among []*simMember) *simMember { return among[c.rnd.IntN(len(among))] }

// console is a member on the operator's side of the partition.
func (c *churn) console() *simMember {
	return c.pick(slices.DeleteFunc(slices.Clone(c.members), func(m *simMember) bool { return m.isCutOff || m.sponsor != nil }))
}

func (c *churn) tell(from *simMember, to ...*simMember) {
	state := evidence.AppendExtraPayload(evidence.Header(), rosterAndOrders{from.roll.Snapshot(), from.book.All()}.encode(c.now))
	a, err := decodeRosterAndOrders(evidence.ExtractExtraPayload(state), c.now)
	if err != nil {
		c.t.Fatal(err)
	}
	c.maxEntries, c.maxBytes = max(c.maxEntries, len(a.roster.Entries)), max(c.maxBytes, len(state))
	for _, m := range to {
		m.roll.Merge(c.now, a.roster)
		if c.fault != noOrdersAtJoin || m.sponsor == nil {
			m.book.Merge(c.now, a.orders)
		}
	}
}

// spread loses most of the messages, so the members' rolls differ all the time.
func (c *churn) spread(from *simMember) {
	c.tell(from, slices.DeleteFunc(c.contacts(from), func(*simMember) bool { return c.rnd.IntN(c.size) >= 5 })...)
}

func (c *churn) join(addr netip.AddrPort) *simMember {
	c.counts["joins"]++
	m := &simMember{name: fmt.Sprintf("fencepost-7d9c5b6f4-%05d", c.counts["joins"]), addr: addr}
	binary.BigEndian.PutUint64(m.boot[:], c.rnd.Uint64())
	m.roll = membership.NewRoster(c.now, m.boot)
	m.roll.RecordAlive(c.now, m.boot, m.name, m.addr, membership.NoLivenessLocks)
	if len(c.members) > 0 {
		s := c.pick(c.members)
		// Who joins a member that is cut off shares its fate: the operator's side cannot know of it.
		m.sponsor, m.isCutOff, m.cutOffAt, m.isDismissed = s, s.isCutOff, s.cutOffAt, s.isDismissed
		if c.excused[s] {
			c.excused[m] = true
		}
		c.tell(s, m)
		c.tell(m, s)
	}
	c.members = append(c.members, m)
	return m
}

func (c *churn) joinOrDepart() {
	if len(c.members) <= c.size-c.rnd.IntN(3) {
		m := c.join(memAddr(c.counts["joins"]))
		if c.healAt.IsZero() && c.rnd.IntN(40) == 0 {
			c.partition(m)
		}
		return
	}
	c.counts["departures"]++
	m := c.pick(c.members)
	c.members = slices.DeleteFunc(c.members, func(o *simMember) bool { return o == m })
	switch c.rnd.IntN(20) {
	case 0:
		c.counts["crashes"]++
	case 1:
		c.counts["crashes"]++
		c.join(m.addr)
	default:
		m.roll.RecordOwnDeparture(c.now)
		c.spread(m)
	}
}

func (c *churn) partition(members ...*simMember) {
	c.counts["partitions"]++
	c.healAt = c.now.Add(time.Duration(1+c.rnd.IntN(5)) * time.Minute)
	if c.counts["partitions"]%10 == 0 {
		c.healAt = c.now.Add(80 * time.Minute)
	}
	for _, m := range members {
		c.meet(m)
		m.isCutOff, m.cutOffAt = true, c.now
		c.wasCutOff[m.boot] = true
	}
}

// heal has each member that was cut off join again, which is a push/pull.
func (c *churn) heal() {
	c.healAt = time.Time{}
	clear(c.wasCutOff)
	for _, m := range c.members {
		if m.isCutOff {
			other := c.console()
			c.tell(other, m)
			c.tell(m, other)
			m.isCutOff, m.isDismissed = false, false
			c.meet(m)
			for _, o := range c.members {
				o.roll.RecordDirectAnswer(c.now, m.boot)
			}
		}
	}
	clear(c.excused)
}

func (c *churn) missing(at *simMember) []membership.Entry {
	contacts := c.contacts(at)
	return at.roll.MissingMembers(func(b evidence.Boot) bool {
		return slices.ContainsFunc(contacts, func(m *simMember) bool { return m.boot == b })
	})
}

// dismiss is an operator who dismisses the members that have stopped. A careless one dismisses those behind a partition too.
func (c *churn) dismiss(at *simMember, isCareless bool) {
	for _, e := range c.missing(at) {
		runs := slices.ContainsFunc(c.members, func(m *simMember) bool { return m.boot == e.Boot })
		if isCareless || !runs && !c.wasCutOff[e.Boot] {
			c.counts["dismissals"]++
			at.roll.RecordDeparture(c.now, e.Boot)
		}
	}
	for _, m := range c.members {
		m.isDismissed = m.isDismissed || isCareless && m.isCutOff
	}
	c.spread(at)
}

func (c *churn) pause() {
	leader := c.console()
	isLongPartition := c.counts["partitions"]%10 == 0
	isJoining := c.members[len(c.members)-1].sponsor != nil
	order := fleetorders.Order{ID: fmt.Sprintf("%026d", c.rnd.Uint64())}
	asked, digest := c.contacts(leader), leader.roll.PresentMembersDigest()
	for _, m := range asked {
		m.book.AddOrRenew(c.now, order)
		if m.roll.PresentMembersDigest() != digest && c.fault != noRollInAnswers {
			c.tell(m, leader)
		}
	}
	c.dismiss(leader, c.rnd.IntN(4) == 0 && !isLongPartition && !isJoining)
	isWhole := len(c.missing(leader)) == 0 && leader.roll.CountNeverSeenMembers(c.size) == 0
	if c.fault == countsHeads {
		isWhole = len(asked) >= c.size/2
	}
	if !isWhole {
		c.counts["refused pauses"]++
		for _, m := range asked {
			m.book.EndOrder(c.now, fleetorders.Pause, order.ID)
		}
		return
	}
	c.counts["complete pauses"]++
	c.isPaused = true
	for _, m := range c.members {
		switch {
		case m.isDismissed:
			c.counts["excused by an operator"]++
			c.excused[m] = true
		case m.isCutOff && c.now.Sub(m.cutOffAt) >= time.Hour:
			c.counts["excused by the hour"]++
			c.excused[m] = true
		}
	}
}

func (c *churn) resume() {
	c.isPaused = false
	clear(c.excused)
	id := fmt.Sprintf("%026d", c.rnd.Uint64())
	for _, m := range c.contacts(c.console()) {
		m.book.EndPauses(c.now, "", id)
	}
}

// meet has a member and its contacts see each other alive.
func (c *churn) meet(m *simMember) {
	for _, o := range c.contacts(m) {
		m.roll.RecordAlive(c.now, o.boot, o.name, o.addr, membership.NoLivenessLocks)
		o.roll.RecordAlive(c.now, m.boot, m.name, m.addr, membership.NoLivenessLocks)
	}
}

const churnStep = 10 * time.Second

// pass lets one step of time go by, in which memberlist finds everybody who can be reached, and two members do a push/pull.
func (c *churn) pass() {
	for _, m := range c.members {
		if m.sponsor != nil {
			m.sponsor = nil
			c.wasCutOff[m.boot] = m.isCutOff
			c.meet(m)
		}
	}
	m := c.pick(c.members)
	other := c.pick(c.contacts(m))
	m.roll.MarkCompleteIfSizeReached(c.size)
	c.tell(m, other)
	c.tell(other, m)
	c.now = c.now.Add(churnStep)
	if c.now.Unix()%300 == 0 {
		for _, m := range c.members {
			c.meet(m)
			m.roll.DropExpired(c.now)
		}
	}
}

func (c *churn) writes(m *simMember) bool {
	return len(m.book.ActiveOrders(c.now, fleetorders.Pause)) == 0
}

// run returns the first write that passes a complete pause.
func (c *churn) run(changes int) error {
	for len(c.members) < c.size {
		c.join(memAddr(c.counts["joins"]))
		c.pass()
	}
	for c.counts["joins"]+c.counts["departures"] < c.size+changes {
		switch {
		case c.healAt.IsZero() && c.rnd.IntN(50) == 0:
			first := c.rnd.IntN(c.size / 2)
			c.partition(c.members[first : first+1+c.rnd.IntN(c.size/4)]...)
		case !c.healAt.IsZero() && (c.now.After(c.healAt) || len(c.contacts(c.console())) < 3):
			c.heal()
		}
		c.joinOrDepart()
		switch chance := c.rnd.IntN(25); {
		case chance == 0 && !c.isPaused:
			c.pause()
		case chance < 3 && c.isPaused:
			c.resume()
		}
		for _, m := range c.members {
			if c.isPaused && c.writes(m) && !c.excused[m] {
				return fmt.Errorf("%s writes during a complete pause, after %v", m.name, c.counts)
			}
		}
		c.pass()
	}
	return nil
}

func newChurn(t *testing.T, size int, f fault) *churn {
	return &churn{t: t, rnd: rand.New(rand.NewPCG(*churnSeed, 0)), size: size, fault: f, now: time.Unix(0, 0), counts: map[string]int{},
		excused: map[*simMember]bool{}, wasCutOff: map[evidence.Boot]bool{}}
}

func liveHeap() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

func TestChurn(t *testing.T) {
	before := liveHeap()
	c := newChurn(t, 100, "")
	if err := c.run(2000); err != nil {
		t.Fatal(err)
	}
	perMember := (liveHeap() - before) / len(c.members)
	t.Logf("%v; at most %d entries and %d bytes of gossip; %d bytes of memory per member", c.counts, c.maxEntries, c.maxBytes, perMember)
	if c.maxEntries > 2*c.size+membership.MaxDepartedEntries || c.maxBytes > 64<<10 || perMember > 160<<10 {
		t.Error("the roll, the gossip or the memory has outgrown its bound")
	}
	for _, what := range []string{"crashes", "refused pauses", "complete pauses", "excused by an operator", "excused by the hour"} {
		if c.counts[what] == 0 && *churnSeed == 1 {
			t.Errorf("the history has none of these: %s", what)
		}
	}
	c.resume() // Those who are cut off miss it.
	c.heal()
	for range (membership.EntryTTL + 5*time.Minute) / churnStep {
		c.pass()
	}
	for _, m := range c.members {
		if entries := len(m.roll.Snapshot().Entries); entries != len(c.members) || !c.writes(m) {
			t.Fatalf("after a quiet hour, %s has %d entries for %d members; it writes: %t", m.name, entries, len(c.members), c.writes(m))
		}
	}
}

func TestChurnNoticesFaults(t *testing.T) {
	for _, f := range []fault{noRollInAnswers, noOrdersAtJoin, countsHeads} {
		if newChurn(t, 20, f).run(2000) == nil {
			t.Errorf("not noticed: %s", f)
		}
	}
}
