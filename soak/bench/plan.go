package main

import (
	"fmt"
	"slices"
	"time"
)

// cell is one kind of load.
type cell struct {
	Mode    string `json:"mode"`
	Clients int    `json:"clients"`
	Churn   bool   `json:"churn,omitempty"` // a new connection for every transaction
	Part    string `json:"part,omitempty"`  // see parts
}

func (c cell) String() string {
	if c.Part != "" {
		return c.Part
	}
	if c.Churn {
		return fmt.Sprintf("%s -C c=%d", c.Mode, c.Clients)
	}
	return fmt.Sprintf("%s c=%d", c.Mode, c.Clients)
}

func (o options) cells() []cell {
	var out []cell
	for _, m := range o.modes {
		for _, n := range o.clients {
			out = append(out, cell{Mode: m, Clients: n})
		}
	}
	if o.churn > 0 {
		out = append(out, cell{Mode: "simple", Clients: o.churn, Churn: true})
	}
	for _, name := range o.parts {
		if c := partNamed(name).cell; !slices.Contains(out, c) {
			out = append(out, c)
		}
	}
	return out
}

// worlds are those of the cells, each once.
func (o options) worlds() (all []world) {
	for _, c := range o.cells() {
		if w := c.part().world; !slices.Contains(all, w) {
			all = append(all, w)
		}
	}
	return all
}

// directClients is the largest client count at which the arm direct is measured: hundreds of server processes take
// PostgreSQL longer to start than the measurement lasts, and tell nothing about a pooler.
const directClients = 100

// measures reports whether an arm takes part in a cell.
func (o options) measures(arm string, c cell) bool {
	p := c.part()
	switch {
	case !slices.Contains(o.arms, arm):
		return false
	case p.saturates:
		return hasCore(arm) && o.isPlain()
	case isLimit(arm):
		return variants[armLimit].isFor(p.name) && o.isPlain() && (arm == armLimit || o.chosen)
	case variants[arm].loads != "":
		return variants[arm].isFor(p.name) || o.chosen && !p.watched()
	case p.watched(): // only Fencepost watches servers
		return arm == armFencepost || arm == armFencepostAA || arm == armSet || arm == armOther
	case arm == armDirect:
		return c.Clients <= directClients && c.Part != "unix" && p.auth == ""
	case o.peers[arm] != "":
		return p.pools == 0 && c.Part != "unix"
	case hasCore(arm):
		return o.chosen || p.core
	case arm == armLoops2, arm == armLoops4:
		return o.chosen || c.Part == "" || slices.Contains(list(groups["transport"]), c.Part)
	}
	return true
}

// serves reports whether an arm takes part in any cell of a world.
func (o options) serves(arm string, w world) bool {
	return slices.ContainsFunc(o.cells(), func(c cell) bool { return c.part().world == w && o.measures(arm, c) })
}

// isProgram reports whether an arm is the first of its program, of which memory and counts are taken.
func (o options) isProgram(arm string) bool {
	return arm == armPgBouncer || arm == armFencepost || arm == armOther || arm == armSet || o.peers[arm] != ""
}

// counts are the counts of the run, with nothing counted yet: system calls and allocations under counterCells, allocationFree
// and the loads with a standby; round trips under the first of counterCells and each named load that pgbench keeps busy on one server.
func (o options) counts() (all []countResult) {
	add := func(c cell, relayed bool) {
		for _, arm := range o.arms {
			// Of the arms with one more setting only defer_begin and resolve_commits change the round trips.
			changesTrips := arm == armDefer || arm == armResolve
			hasOneMoreSetting := variants[arm].line != "" && variants[arm].loads != "" && !hasCore(arm)
			counted := o.isProgram(arm) || changesTrips || !relayed && hasOneMoreSetting
			if o.counters > 0 && o.rounds > 0 && counted && o.measures(arm, c) {
				all = append(all, countResult{cell: c, Arm: arm, Relayed: relayed, Syscalls: -1, Allocations: -1, RoundTrips: -1})
			}
		}
	}
	for _, c := range counterCells {
		if slices.Contains(o.cells(), c) || c.Mode == "prepared" && len(o.modes) > 0 && slices.Contains(o.clients, c.Clients) {
			add(c, false)
		}
	}
	for _, c := range o.cells() {
		p := c.part()
		if p.standby || slices.Contains(list(allocationFree), c.Part) {
			add(c, false)
		}
		if c == counterCells[0] || c.Part != "" && c.Mode != "" && c.Clients > 1 && !c.Churn && p.rate == 0 && !p.standby {
			add(c, true)
		}
	}
	return all
}

// maxClients is the largest number of clients that any cell of the run uses.
func (o options) maxClients() (n int) {
	for _, c := range o.cells() {
		n = max(n, c.Clients)
	}
	return n
}

// order is the sequence in which the arms of one cell run in one round. The start is rotated from round to round
// and from cell to cell, and every other round runs backwards, so that no arm is always first, and none always
// has the same predecessor: whatever a run leaves behind (warm caches, sockets in TIME_WAIT, a checkpoint)
// falls on each of them.
func order(arms []string, round, cellIndex int) []string {
	n := len(arms)
	if n == 0 {
		return nil
	}
	shift := (round + cellIndex) % n
	out := append(slices.Clone(arms[shift:]), arms[:shift]...)
	if round%2 == 1 {
		slices.Reverse(out)
	}
	return out
}

// measurements is how many there are in a run that nothing cuts short.
func (o options) measurements() int {
	var n int
	for _, c := range o.cells() {
		for _, arm := range o.arms {
			if o.measures(arm, c) {
				n += o.rounds
			}
		}
	}
	return n
}

// estimate is how long the run will take, for the line that says so at the start.
func (o options) estimate() time.Duration {
	const (
		overhead = 350 * time.Millisecond // start and connections of one pgbench, reading its log
		setup    = 20 * time.Second       // building, initdb, filling the tables
		perConn  = 1200 * time.Microsecond
	)
	runs := o.measurements()
	d := setup + time.Duration(runs)*(time.Duration(o.seconds)*time.Second+overhead)
	for _, arm := range []string{armPgBouncer, armFencepost, armOther} {
		if !slices.Contains(o.arms, arm) {
			continue
		}
		d += time.Duration(o.idle) * 2 * perConn
		if arm != armPgBouncer {
			d += time.Duration(o.leak) * perConn
		}
	}
	d += time.Duration(len(o.counts())*(o.counters+3)) * time.Second
	return d.Round(time.Second)
}
