package locks

import (
	"testing"
	"time"
)

func TestRoot(t *testing.T) {
	g := &Graph{Processes: map[uint32]*Process{}}
	for pid, blockers := range map[uint32][]uint32{1: nil, 2: nil, 3: {2, 1}, 4: {3}, 5: {6}, 6: {5}, 7: {99}} {
		g.Processes[pid] = &Process{PID: pid, Blockers: blockers}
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
