package routine

import (
	"fmt"
	"slices"
	"strings"

	"fencepost/soak/rig/figures"
)

func (s *stage) summary() string {
	var sum tally
	for _, t := range s.tallies {
		sum.add(t)
	}
	return fmt.Sprintf("%s: %d requests, %d failed, %d of them against the promise; longest gap %d ms",
		s.name, sum.requests, len(sum.failures)+len(sum.excused), len(sum.failures), sum.longestGap.Milliseconds())
}

func (t *tally) add(other tally) {
	t.requests += other.requests
	t.failures = append(t.failures, other.failures...)
	t.excused = append(t.excused, other.excused...)
	t.longestGap = max(t.longestGap, other.longestGap)
}

// report has a table with a row for each client, and a column for each kind of stage.
func (r *record) report() string {
	var kinds []string
	catalogLogins := map[string]int{}
	otherLogins := map[string]int{}
	connections := map[string]int{}
	sharedLocks := 0
	for _, s := range r.stages {
		if !slices.Contains(kinds, s.name) {
			kinds = append(kinds, s.name)
		}
		catalogLogins[s.name] += s.logins.catalog
		otherLogins[s.name] += s.logins.other
		connections[s.name] = max(connections[s.name], s.connections)
		sharedLocks += s.sharedLocks
	}
	table := figures.Table{Head: append([]string{"client", "by", "requests", "gap ms"}, kinds...), FirstNumber: 2}
	for _, c := range r.clients {
		table.Add(r.row(c, kinds)...)
	}
	gaps, exceptionalGaps := r.longestGaps()
	table.Add(countsRow("longest gap, ms", gaps, kinds)...)
	table.Add(countsRow("the same, under a higher limit", exceptionalGaps, kinds)...)
	table.Add(countsRow("server logins: catalogs", catalogLogins, kinds)...)
	table.Add(countsRow("server logins: other", otherLogins, kinds)...)
	table.Add(countsRow("most connections at a server", connections, kinds)...)
	_, unknown, acknowledged := r.book.Count()
	return "Failed requests by step. Those in parentheses do not fail the run.\n\n" + table.Text("") +
		fmt.Sprintf("\nWrites: %d acknowledged, %d with an unknown outcome, %d lost, doubled or otherwise wrong. Two holders of one lock: %d times.",
			acknowledged, unknown, len(r.book.Faults(r.found)), sharedLocks)
}

// longestGaps returns milliseconds by the kind of stage. Clients with a higher limit count apart, because they would hide the others.
func (r *record) longestGaps() (usual, exceptional map[string]int) {
	usual = map[string]int{}
	exceptional = map[string]int{}
	for _, s := range r.stages {
		for c, t := range s.tallies {
			longest := usual
			if s.gapLimit(c) > maxGap {
				longest = exceptional
			}
			longest[s.name] = max(longest[s.name], int(t.longestGap.Milliseconds()))
		}
	}
	return usual, exceptional
}

// sum is what a client saw in all stages of these kinds.
func (r *record) sum(c *client, kinds ...string) (sum tally) {
	for _, s := range r.stages {
		if slices.Contains(kinds, s.name) {
			sum.add(s.tallies[c])
		}
	}
	return sum
}

func (r *record) row(c *client, kinds []string) []any {
	total := r.sum(c, kinds...)
	row := []any{c.title(), c.route.name, total.requests, total.longestGap.Milliseconds()}
	for _, kind := range kinds {
		row = append(row, failuresCell(r.sum(c, kind)))
	}
	return row
}

func failuresCell(t tally) string {
	switch {
	case len(t.excused) == 0:
		return fmt.Sprint(len(t.failures))
	case len(t.failures) == 0:
		return fmt.Sprintf("(%d)", len(t.excused))
	default:
		return fmt.Sprintf("%d (%d)", len(t.failures), len(t.excused))
	}
}

func countsRow(title string, counts map[string]int, kinds []string) []any {
	row := []any{title, "", "", ""}
	for _, kind := range kinds {
		row = append(row, counts[kind])
	}
	return row
}

// listFailures has a line for each failed request.
func (r *record) listFailures() string {
	var text strings.Builder
	for _, s := range r.stages {
		for _, c := range r.clients {
			for _, failure := range slices.Concat(s.tallies[c].failures, s.tallies[c].excused) {
				fmt.Fprintf(&text, "%s: %s: %s\n", s.name, c, failure)
			}
		}
	}
	return text.String()
}
