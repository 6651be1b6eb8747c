package synccommit

import (
	"slices"
	"strings"
	"testing"
	"time"

	"fencepost/internal/role"
)

type cluster struct {
	Tracker
	clock  time.Time
	needed int
}

func (c *cluster) answer(name role.Host, position uint64) role.Observation {
	c.clock = c.clock.Add(100 * time.Millisecond)
	return role.Observation{Host: name, SystemID: 7, Timeline: 1, LSN: position, Source: role.Probe,
		Started: time.Unix(int64(name[0]), 0), Asked: c.clock, Answered: c.clock}
}

// primary has committed up to a position. Each letter is a sender, and a capital one is in synchronous_standby_names.
func (c *cluster) primary(position uint64, senders string) {
	o := c.answer("a", position)
	o.Verdict = role.Writable
	o.Writing = role.Writing{Flushed: position, Ended: position, Synchronous: c.needed > 0}
	if o.Synchronous {
		o.Quorum = &role.SyncQuorum{Needed: c.needed}
		for _, pid := range strings.Split(senders, "") {
			o.Quorum.Senders = append(o.Quorum.Senders, role.WALSender{PID: pid, IsNamed: pid < "a", MayConfirm: pid < "a"})
		}
	}
	c.Observe(o)
	c.ObservePrimary(o)
}

// state is what a standby answers. The zero value stands for no answer.
type state struct {
	position uint64
	receiver uint32
}

func streams(position uint64) state { return state{position, 77} }
func cutOff(position uint64) state  { return state{position, 0} }

func (c *cluster) standby(name role.Host, s state) {
	if s != (state{}) {
		o := c.answer(name, s.position)
		o.Verdict = role.InRecovery
		o.Receiver = s.receiver
		c.Observe(o)
	}
}

// round is a probe of the primary, and then of the standbys b and c. needed is 0 while replication is asynchronous.
type round struct {
	needed   int
	position uint64
	senders  string
	b, c     state
}

func TestBound(t *testing.T) {
	var down state
	both := func(needed int, senders string) round { return round{needed, 100, senders, streams(100), streams(100)} }
	onlyB := func(senders string) round { return round{1, 100, senders, streams(100), down} }
	for name, test := range map[string]struct {
		rounds []round
		want   uint64
	}{
		"both disconnect under load":       {[]round{both(1, "BC"), {1, 900, "", cutOff(200), cutOff(300)}}, 300},
		"both hang":                        {[]round{both(1, "BC"), {1, 900, "BC", streams(200), streams(300)}}, 300},
		"their senders time out in turn":   {[]round{both(1, "BC"), {1, 500, "C", streams(100), streams(100)}, {1, 900, "", cutOff(100), cutOff(100)}}, 100},
		"one of two that are needed hangs": {[]round{both(2, "BC"), {2, 900, "BC", streams(200), streams(900)}}, 200},
		"only one is needed from now on":   {[]round{both(2, "BC"), {1, 900, "BC", streams(200), streams(900)}}, 900},
		"the asynchronous one goes on":     {[]round{both(1, "Bc"), {1, 900, "c", cutOff(200), streams(900)}}, 200},
		"the synchronous one goes on":      {[]round{both(1, "bC"), {1, 900, "C", cutOff(200), streams(900)}}, 900},
		"it dies with what it confirmed":   {[]round{both(1, "bC"), {1, 900, "b", streams(200), down}}, 900},
		"the other has long been down":     {[]round{onlyB("B"), {1, 900, "", cutOff(200), down}}, 200},
		"a subscriber goes on":             {[]round{onlyB("Bs"), {1, 900, "s", cutOff(200), down}}, 200},
		"an unlisted standby goes on":      {[]round{onlyB("BU"), {1, 900, "U", cutOff(200), down}}, 900},
		"b has not noticed its sender end": {[]round{onlyB("BU"), onlyB("U"), {1, 900, "U", streams(100), down}}, 900},
		"c comes and goes between probes":  {[]round{onlyB("B"), {1, 100, "", cutOff(100), streams(500)}, {1, 900, "", cutOff(100), down}}, 900},
		"switched off":                     {[]round{onlyB("B"), {0, 900, "", cutOff(100), down}}, 900},
		"switched on after a commit":       {[]round{both(0, ""), {1, 500, "", cutOff(100), cutOff(100)}, {1, 900, "", cutOff(100), cutOff(100)}}, 500},
		"switched on in time":              {[]round{both(0, ""), both(1, "BC"), {1, 900, "", cutOff(100), cutOff(100)}}, 100},
		"a start after the break":          {[]round{{1, 900, "", cutOff(200), cutOff(300)}}, 300},
		"the same, while c is down":        {[]round{{1, 900, "", cutOff(200), down}}, 900},
	} {
		c := &cluster{clock: time.Unix(1000, 0)}
		c.RegisterHost("c")
		first, last := test.rounds[:1], test.rounds[len(test.rounds)-1:]
		for _, r := range slices.Concat(first, test.rounds, slices.Repeat(last, 12)) {
			c.needed = r.needed
			c.primary(r.position, r.senders)
			c.standby("b", r.b)
			c.standby("c", r.c)
		}
		if got, _ := c.AcknowledgedBound(); got.LSN != test.want || got.EndedTransactions > test.want {
			t.Errorf("%s: %+v, want %d", name, got, test.want)
		}
	}
}

func TestOldIntervalsKeepCounting(t *testing.T) {
	c := &cluster{clock: time.Unix(1000, 0), needed: 1}
	c.primary(100, "U")
	c.primary(100, "")
	for n := range uint64(2 * maxIntervals) {
		c.primary(200+n, "")
	}
	if got, _ := c.AcknowledgedBound(); got != (AcknowledgedBound{100, 100}) {
		t.Errorf("the bound is %+v", got)
	}
}

// In an idle shard, the primary's commit can be seen almost a second before a standby's next answer.
func TestLastAnswerCountsUntilTheStandbyIsLost(t *testing.T) {
	c := &cluster{clock: time.Unix(1000, 0), needed: 1}
	c.primary(100, "BC")
	c.standby("b", streams(100))
	c.standby("c", streams(100))
	c.primary(900, "BC")
	for range 9 {
		c.standby("b", streams(100))
	}
	if got, _ := c.AcknowledgedBound(); got.LSN != 100 {
		t.Errorf("while c has time to answer: %+v", got)
	}
	c.MarkMonitorDisconnected("c")
	if got, _ := c.AcknowledgedBound(); got.LSN != 900 {
		t.Errorf("once c is lost: %+v", got)
	}
}
