package diagnosis

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/frontend"
)

// FullPoolLogEntry has the fields of the log line about a full pool. Blocker and BlockerQuery are empty unless the cause is a lock with a
// long-lived root blocker.
type FullPoolLogEntry struct {
	Cause, Holders, Hint  string
	Blocker, BlockerQuery string
	States                frontend.HolderStateCounts
}

// LogEntry describes the pool for the log.
func (c *SaturatedPool) LogEntry() FullPoolLogEntry {
	e := FullPoolLogEntry{Cause: c.cause.name, Holders: c.describeTopHolders(), Hint: c.AdviceText(), States: frontend.HolderStateCounts{}}
	for i := range c.holders {
		e.States[c.holders[i].State]++
	}
	if c.rootBlocker != nil {
		e.Blocker = c.describeBlockers()
		e.BlockerQuery = c.rootBlocker.Query
	}
	return e
}

// describeTopHolders groups the holders by state, application, pin reasons and query. It describes the three groups that have held
// connections for the longest total time.
func (c *SaturatedPool) describeTopHolders() string {
	type likeness struct {
		state                    frontend.HolderState
		application, pins, query string
	}
	type group struct {
		oldest *introspect.ConnectionHolder
		n      int
		held   time.Duration
	}
	groups := map[likeness]*group{}
	for i := range c.holders {
		h := &c.holders[i]
		key := likeness{h.State, h.Application, h.Pins, h.Query}
		if groups[key] == nil {
			groups[key] = &group{oldest: h}
		}
		groups[key].n++
		groups[key].held += h.Held
	}
	var texts []string
	for _, g := range slices.SortedFunc(maps.Values(groups), func(a, b *group) int { return cmp.Compare(b.held, a.held) })[:min(len(groups), 3)] {
		h := g.oldest
		text := fmt.Sprintf("%d %s for up to %s", g.n, h.State, humanize.Duration(h.Held))
		if h.Pins != "" {
			text += " with " + h.Pins
		}
		text += fmt.Sprintf(" (application %s", cmp.Or(h.Application, "unnamed"))
		if h.State != introspect.StateCleanup {
			addr := "unix"
			if h.Remote.IsValid() {
				addr = h.Remote.Addr().Unmap().String()
			}
			text += ", from " + addr
		}
		texts = append(texts, humanize.ReplaceUnprintableWithSpaces(strings.TrimSuffix(fmt.Sprintf("%s, server pid %d): %.200s", text, h.ServerPID, h.Query), ": ")))
	}
	return strings.Join(texts, " | ")
}
