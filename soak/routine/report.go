package routine

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"fencepost/soak/rig/figures"
)

func (s *stage) summary() string {
	var requests, failed, forbidden int
	var longestCheckout time.Duration
	for c, t := range s.tallies {
		longestCheckout = max(longestCheckout, t.longestCheckout)
		requests += t.requests
		failed += len(t.failures)
		if s.promise.covers(c) {
			forbidden += len(t.failures)
		}
	}
	return fmt.Sprintf("%s: %d requests, %d failed, %d of them against the promise; longest checkout %d ms",
		s.name, requests, failed, forbidden, longestCheckout.Milliseconds())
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
	table := figures.Table{Head: append([]string{"client", "by", "requests", "checkout ms"}, kinds...), FirstNumber: 2}
	for _, c := range r.clients {
		table.Add(r.row(c, kinds)...)
	}
	table.Add(countsRow("server logins: catalogs", catalogLogins, kinds)...)
	table.Add(countsRow("server logins: other", otherLogins, kinds)...)
	table.Add(countsRow("most connections at a server", connections, kinds)...)
	_, unknown, acknowledged := r.book.Count()
	return "Failed requests by step. Those in parentheses do not fail the run.\n\n" + table.Text("") +
		fmt.Sprintf("\nWrites: %d acknowledged, %d with an unknown outcome, %d lost, doubled or otherwise wrong. Two holders of one lock: %d times.",
			acknowledged, unknown, len(r.book.Faults(r.found)), sharedLocks)
}

func (r *record) row(c *client, kinds []string) []any {
	var requests int
	var longestCheckout time.Duration
	failed := map[string]int{}
	covered := map[string]bool{}
	for _, s := range r.stages {
		t := s.tallies[c]
		requests += t.requests
		longestCheckout = max(longestCheckout, t.longestCheckout)
		failed[s.name] += len(t.failures)
		covered[s.name] = s.promise.covers(c)
	}
	row := []any{c.title(), c.route.name, requests, longestCheckout.Milliseconds()}
	for _, kind := range kinds {
		if covered[kind] {
			row = append(row, failed[kind])
		} else {
			row = append(row, fmt.Sprintf("(%d)", failed[kind]))
		}
	}
	return row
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
			for _, failure := range s.tallies[c].failures {
				fmt.Fprintf(&text, "%s: %s: %s\n", s.name, c, failure)
			}
		}
	}
	return text.String()
}
