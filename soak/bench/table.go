package main

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"fencepost/soak/rig/figures"
)

// markdown is the report for people.
func (r *report) markdown() string {
	var b strings.Builder
	r.heading(&b)
	r.mainTable(&b)
	r.pairTable(&b)
	r.countTable(&b)
	r.memoryTable(&b)
	r.leakTable(&b)
	r.verdictTable(&b)
	return b.String()
}

func (r *report) verdictTable(b *strings.Builder) {
	if len(r.Verdicts) == 0 {
		return
	}
	t := figures.Table{Head: []string{"load", "figure", "value", "aim", "noise", ""}}
	outcomes := map[string]float64{}
	for _, v := range r.Verdicts {
		bound := "most"
		if v.Least {
			bound = "least"
		}
		t.Add(v.Cell, v.figure(), v.Value.full(2), fmt.Sprintf("at %s %.3g", bound, v.Aim), fmt.Sprintf("%.2f", v.Noise), v.Outcome)
		outcomes[string(v.Outcome)]++
	}
	fmt.Fprintf(b, "\n## Against the aims\n\n%s\n%s\n", t.Markdown(), figures.Ranking(outcomes, "%.0[2]f %[1]s"))
}

func (r *report) heading(b *strings.Builder) {
	fmt.Fprintf(b, "\n# Benchmark of %s\n\n", r.Started.UTC().Format("2006-01-02 15:04 UTC"))
	m := r.Machine
	fmt.Fprintf(b, "- machine: %d CPUs, %s, Linux %s; before the run load %s, %.0f %% busy\n", m.CPUs, m.Model, m.Kernel, m.Load, m.Busy*100)
	for _, k := range slices.Sorted(maps.Keys(r.Versions)) {
		fmt.Fprintf(b, "- %s: %s\n", k, r.Versions[k])
	}
	fmt.Fprintf(b, "- %d rounds of %d s, pool of %d, pgbench at scale %d with %d thread(s)%s%s\n", r.opts.rounds, r.opts.seconds,
		r.opts.pool, r.opts.scale, r.opts.threads, map[bool]string{true: ", poolers under SCHED_FIFO"}[r.opts.fifo],
		map[bool]string{true: ", clients with TLS 1.3, AES-128-GCM, an ECDSA P-256 certificate"}[r.opts.tls])
	if n := r.opts.measurements(); len(r.Samples) < n {
		fmt.Fprintf(b, "- **cut short: %d of %d measurements**\n", len(r.Samples), n)
	}
	var steal float64
	for _, s := range r.Samples {
		steal = max(steal, s.Steal)
	}
	fmt.Fprintf(b, "- CPU time that the hypervisor took away, worst measurement: %.1f %%\n", steal*100)
}

func (r *report) mainTable(b *strings.Builder) {
	if len(r.Rows) == 0 {
		return
	}
	how := "smallest to largest"
	if r.opts.rounds >= bootstrapFrom {
		how = "95 % bootstrap interval"
	}
	fmt.Fprintf(b, "\nMedians over the rounds, in parentheses: %s. Ratios are to PgBouncer in the same round. "+
		"CPU time is for a transaction: with -C its connection too, without clients for a second.\n\n", how)
	t := figures.Table{Head: []string{"load", "arm", "tps", "p50 ms", "p99 ms", "CPU us", "user us", "csw", "server's CPU us", "% of a core, server's", "CPU ratio", "server's", "tps ratio", "p50 ratio", "p99 ratio", ""}}
	for _, row := range r.Rows {
		note := ""
		if row.Failed > 0 {
			note = fmt.Sprintf("%d of %d failed: %s", row.Failed, row.Failed+row.TPS.N, row.LastFail)
		}
		t.Add(row.cell.String(), row.Arm, row.TPS.plain(0), row.P50.plain(2), row.P99.plain(2), row.CPU.full(1),
			row.User.plain(1), row.Switches.plain(2), row.ServerCPU.plain(1), row.Core.plain(1)+" "+row.ServerCore.plain(1),
			row.CPURatio.full(2), row.ServerRatio.plain(2), row.TPSRatio.full(2), row.P50Ratio.plain(2), row.P99Ratio.full(2), note)
	}
	b.WriteString(t.Markdown())
}

func (r *report) pairTable(b *strings.Builder) {
	if len(r.Pairs) == 0 {
		return
	}
	b.WriteString("\n## Pairs\n\n")
	if r.Resolution > 0 {
		fmt.Fprintf(b, "The same program twice differs by up to %.0f %% of its CPU time in this run (medians); less than that says nothing.\n\n", r.Resolution*100)
	}
	t := figures.Table{Head: []string{"load", "arm", "over", "CPU ratio", "server's", "tps ratio", "p99 ratio"}}
	for _, p := range r.Pairs {
		t.Add(p.cell, p.Arm, p.Base, p.CPURatio.full(2), p.ServerRatio.full(2), p.TPSRatio.full(2), p.P99Ratio.full(2))
	}
	b.WriteString(t.Markdown())
}

func (r *report) countTable(b *strings.Builder) {
	if len(r.Counts) == 0 {
		return
	}
	t := figures.Table{Head: []string{"load", "arm", "syscalls", "which", "allocations", "round trips per request", ""}}
	for _, c := range r.Counts {
		t.Add(c.cell, c.Arm, count(c.Syscalls, 1), figures.Ranking(c.ByName, "%.1[2]f %[1]s"), count(c.Allocations, 3), count(c.RoundTrips, 3), c.Why)
	}
	b.WriteString("\n## Per transaction in steady state\n\n" + t.Markdown())
}

func (r *report) memoryTable(b *strings.Builder) {
	if len(r.Memory) == 0 {
		return
	}
	t := figures.Table{Head: []string{"arm", "clients", "resident before, KiB", "with them, KiB", "KiB per client", "live", "11 s after they left, KiB",
		"slowest query during the logins, ms", ""}}
	for _, m := range r.Memory {
		if m.Error != "" {
			t.Add(m.Arm, m.Clients, "", "", "", "", "", "", m.Error)
			continue
		}
		t.Add(m.Arm, m.Clients, m.Before/kb, m.With/kb, fmt.Sprintf("%.2f", m.PerClient/kb), fmt.Sprintf("%.2f", m.Live/kb), m.After/kb, fmt.Sprintf("%.0f", m.Slowest))
	}
	b.WriteString("\n## Idle clients\n\n" + t.Markdown())
}

func (r *report) leakTable(b *strings.Builder) {
	if len(r.Leaks) == 0 {
		return
	}
	t := figures.Table{Head: []string{"arm", "connections", "", "descriptors", "goroutines", "actors", ""}}
	known := func(n int) string { return count(float64(n), 0) }
	for _, l := range r.Leaks {
		t.Add(l.Arm, l.Connections, "before", known(l.Before.Descriptors), known(l.Before.Goroutines), known(l.Before.Actors), l.Error)
		t.Add("", "", "after", known(l.After.Descriptors), known(l.After.Goroutines), known(l.After.Actors))
	}
	b.WriteString("\n## What clients leave behind\n\n" + t.Markdown())
}

// plain is the median alone, full has the interval beside it; both are empty where nothing was measured.
func (iv interval) plain(digits int) string {
	if iv.N == 0 {
		return ""
	}
	return strconv.FormatFloat(iv.Median, 'f', digits, 64)
}

func (iv interval) full(digits int) string {
	if iv.N == 0 {
		return ""
	}
	return fmt.Sprintf("%.*f (%.*f-%.*f)", digits, iv.Median, digits, iv.Low, digits, iv.High)
}

// count is a number that may be unknown.
func count(v float64, digits int) string {
	if v < 0 {
		return "n/a"
	}
	return strconv.FormatFloat(v, 'f', digits, 64)
}
