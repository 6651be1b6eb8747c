package lockgraph

import (
	"slices"
	"testing"
	"time"
)

func TestRoot(t *testing.T) {
	g := &Graph{Processes: map[uint32]*ServerProcess{}}
	for pid, blockers := range map[uint32][]uint32{1: nil, 2: nil, 3: {2, 1}, 4: {3}, 5: {6}, 6: {5}, 7: {99}} {
		g.Processes[pid] = &ServerProcess{PID: pid, Blockers: blockers}
	}
	g.Processes[1].InTransaction = time.Hour
	if root := g.Root(4); root != g.Processes[1] {
		t.Errorf("the root is not the oldest transaction: %+v", root)
	}
	for pid, what := range map[uint32]string{1: "a running process", 5: "a deadlock", 7: "a chain whose end is missing"} {
		if root := g.Root(pid); root != nil {
			t.Errorf("%s has the root %+v", what, root)
		}
	}
}

func TestAhead(t *testing.T) {
	const holder, alter, truncate, reader, replay, writer, victim = 1, 2, 3, 4, 5, 6, 7
	const strong = "AccessExclusiveLock"
	g := &Graph{Processes: map[uint32]*ServerProcess{
		holder:   {PID: holder, User: "u"},
		alter:    {PID: alter, User: "u", Blockers: []uint32{holder}, StrongLock: strong},
		truncate: {PID: truncate, User: "u", Blockers: []uint32{holder, alter}, StrongLock: strong},
		reader:   {PID: reader, User: "u", Blockers: []uint32{alter}},
		replay:   {PID: replay, Blockers: []uint32{holder}, StrongLock: strong},
		writer:   {PID: writer, User: "u", Blockers: []uint32{holder}},
	}}
	for name, c := range map[string]struct{ blockers, want []uint32 }{
		"two strong locks":                {[]uint32{alter, truncate}, []uint32{alter, truncate}},
		"a row of a queued client":        {[]uint32{reader}, []uint32{alter}},
		"the holder too":                  {[]uint32{alter, holder}, nil},
		"a prepared transaction too":      {[]uint32{alter, 0}, nil},
		"the replay of WAL":               {[]uint32{replay}, nil},
		"another waiter for the same row": {[]uint32{writer}, nil},
	} {
		g.Processes[victim] = &ServerProcess{PID: victim, User: "u", Blockers: c.blockers}
		var got []uint32
		for _, p := range g.StrongLockWaitersAhead(victim) {
			got = append(got, p.PID)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("blocked by %s: %v, want %v", name, got, c.want)
		}
	}
}

func TestKeepsLock(t *testing.T) {
	const root, waiter = 1, 2
	earlier := &ServerProcess{PID: root, InTransaction: time.Minute}
	for name, c := range map[string]struct {
		now       ServerProcess
		blockers  []uint32
		waitEvent string
		want      bool
	}{
		"the waiter has given up":     {ServerProcess{InTransaction: time.Minute + time.Second}, nil, "", true},
		"an advisory lock":            {ServerProcess{}, []uint32{root}, "advisory", true},
		"a hidden root":               {ServerProcess{User: "other"}, []uint32{root}, "relation", true},
		"a statement that commits":    {ServerProcess{State: "active", InState: time.Minute}, []uint32{root}, "relation", true},
		"it has committed":            {ServerProcess{}, nil, "", false},
		"it has begun its next one":   {ServerProcess{InTransaction: time.Second / 2}, nil, "", false},
		"it has taken the lock again": {ServerProcess{InTransaction: time.Second / 2}, []uint32{root}, "transactionid", false},
	} {
		c.now.PID = root
		later := &Graph{Processes: map[uint32]*ServerProcess{root: &c.now, waiter: {PID: waiter, Blockers: c.blockers, WaitEvent: c.waitEvent}}}
		if later.stillHoldsLock(earlier, []uint32{waiter}, time.Second) != c.want {
			t.Errorf("%s: want %t", name, c.want)
		}
	}
}

func TestHasJustBegunToWait(t *testing.T) {
	for name, c := range map[string]struct {
		rootAge  time.Duration
		ofSecond []uint32
		want     bool
	}{
		"alone behind a young root": {time.Millisecond, nil, true},
		"in a queue":                {time.Millisecond, []uint32{2}, false},
		"behind an old root":        {time.Minute, nil, false},
		"behind a hidden root":      {0, nil, false},
	} {
		g := &Graph{Processes: map[uint32]*ServerProcess{1: {PID: 1, InTransaction: c.rootAge}, 2: {PID: 2, Blockers: []uint32{1}}, 3: {PID: 3, Blockers: c.ofSecond}}}
		if g.HasJustBegunToWait(2, time.Second) != c.want {
			t.Errorf("%s: want %t", name, c.want)
		}
	}
}
