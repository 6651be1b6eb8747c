package diagnosis

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
	"fencepost/actors/frontend"
)

// LogEntry has the fields of the log's line about a full pool. Blocker and BlockerQuery are empty unless a lock has a lasting root.
type LogEntry struct {
	Cause, Holders, Hint  string
	Blocker, BlockerQuery string
	States                frontend.States
}

// LogEntry describes the pool for the log.
func (c *Crowd) LogEntry() LogEntry {
	e := LogEntry{Cause: c.cause.name, Holders: c.biggest(), Hint: c.Advice(), States: frontend.States{}}
	for i := range c.holders {
		e.States[c.holders[i].State]++
	}
	if c.root != nil {
		e.Blocker = c.describeBlockers()
		e.BlockerQuery = c.root.Query
	}
	return e
}

// biggest names the groups of like holders that have had the most of the pool.
func (c *Crowd) biggest() string {
	type likeness struct {
		state                    frontend.HolderState
		application, pins, query string
	}
	type group struct {
		oldest *survey.Holder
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
		text := fmt.Sprintf("%d %s for up to %s", g.n, h.State, prose.Duration(h.Held))
		if h.Pins != "" {
			text += " with " + h.Pins
		}
		if text += fmt.Sprintf(" (application %s", cmp.Or(h.Application, "unnamed")); h.State != survey.Cleaning {
			addr := "unix"
			if h.Remote.IsValid() {
				addr = h.Remote.Addr().Unmap().String()
			}
			text += ", from " + addr
		}
		texts = append(texts, prose.Printable(strings.TrimSuffix(fmt.Sprintf("%s, server pid %d): %.200s", text, h.ServerPID, h.Query), ": ")))
	}
	return strings.Join(texts, " | ")
}
