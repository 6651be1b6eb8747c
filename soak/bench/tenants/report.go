package main

import (
	"fmt"
	"slices"
	"time"

	"fencepost/soak/rig/figures"
)

// The aims, which apply to Fencepost only.
const (
	// maxLoginsIn100 is for scenes in which the busy pools fit the limit.
	maxLoginsIn100 = 1
	// starvingWait is the wait from which a client counts as starved.
	starvingWait = 5 * time.Second
)

// result is what came of a scene through one pooler.
type result struct {
	transactions, logins int
	served               []int // the transactions of each busy pool
	longest              time.Duration
	failures             []error
}

func (r *result) add(c *client) {
	r.transactions += c.served
	r.served[c.pool] += c.served
	r.longest = max(r.longest, c.longest)
	if c.err != nil {
		r.failures = append(r.failures, c.err)
	}
}

func (r *result) loginsIn100() float64 {
	return 100 * float64(r.logins) / float64(max(r.transactions, 1))
}

func (r *result) unservedPools() (n int) {
	for _, transactions := range r.served {
		if transactions == 0 {
			n++
		}
	}
	return n
}

// misses says which aims were missed.
func (r *result) misses(s scene) (missed figures.Problems) {
	if len(r.failures) > 0 {
		missed = append(missed, fmt.Sprintf("%d errors, the first: %v", len(r.failures), r.failures[0]))
	}
	missed.If(s.fits() && r.loginsIn100() >= maxLoginsIn100, "%d logins for %d transactions", r.logins, r.transactions)
	missed.If(r.unservedPools() > 0, "%d of the busy pools had no transaction", r.unservedPools())
	missed.If(r.longest >= starvingWait, "a client waited %v", r.longest.Round(time.Millisecond))
	return missed
}

// report returns the table of a scene.
func report(ours, theirs result) string {
	table := figures.Table{FirstNumber: 1, Head: []string{"through", "transactions", "ratio", "logins", "in 100", "longest wait, ms",
		"least-served pool", "unserved pools", "errors"}}
	add := func(name string, r result) {
		ratio := float64(r.transactions) / float64(theirs.transactions)
		table.Add(name, r.transactions, fmt.Sprintf("%.2f", ratio), r.logins, fmt.Sprintf("%.2f", r.loginsIn100()), r.longest.Milliseconds(),
			slices.Min(r.served), r.unservedPools(), len(r.failures))
	}
	add("PgBouncer", theirs)
	add("Fencepost", ours)
	return table.Text("  ")
}
