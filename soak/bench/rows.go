package main

import (
	"maps"
	"math"
	"slices"
	"strings"
)

// row is one arm in one cell, over all rounds.
type row struct {
	cell
	Arm        string   `json:"arm"`
	TPS        interval `json:"tps"`
	P50        interval `json:"p50_ms"`
	P99        interval `json:"p99_ms"`
	CPU        interval `json:"cpu_us_per_tx"`
	ServerCPU  interval `json:"server_cpu_us_per_tx"`
	Core       interval `json:"percent_of_a_core"`
	ServerCore interval `json:"server_percent_of_a_core"`
	User       interval `json:"user_us_per_tx"`
	Switches   interval `json:"context_switches_per_tx"`
	// Ratios to PgBouncer, each the summary of the ratios within single rounds.
	CPURatio    interval `json:"cpu_to_pgbouncer"`
	ServerRatio interval `json:"server_cpu_to_pgbouncer"`
	P50Ratio    interval `json:"p50_to_pgbouncer"`
	TPSRatio    interval `json:"tps_to_pgbouncer"`
	P99Ratio    interval `json:"p99_to_pgbouncer"`
	Failed      int      `json:"failed"` // measurements that gave no figures
	LastFail    string   `json:"last_failure,omitempty"`
}

const kb = 1024

// summarizeRows makes the table's rows, in the order of cells and arms.
func summarizeRows(samples []sample, o options) []row {
	var rows []row
	for _, c := range o.cells() {
		for _, arm := range o.arms {
			if !o.measures(arm, c) {
				continue
			}
			rows = append(rows, summarizeRow(samples, c, arm))
		}
	}
	return rows
}

func summarizeRow(samples []sample, c cell, arm string) row {
	r := row{cell: c, Arm: arm}
	for _, s := range samples {
		if s.cell == c && s.Arm == arm && s.Error != "" {
			r.Failed++
			r.LastFail = s.Error
		}
	}
	of := func(f func(sample) float64) interval { return summarize(collect(samples, c, arm, f)) }
	r.TPS, r.P50, r.P99 = of(tpsOf), of(p50Of), of(p99Of)
	base := armPgBouncer
	if hasCore(arm) {
		base = armPgBouncerCore
	}
	over := func(f func(sample) float64) interval { return summarize(ratios(samples, c, arm, base, f)) }
	if arm != armDirect {
		r.CPU, r.ServerCPU, r.Core, r.ServerCore = of(cpuOf), of(serverOf), of(coreOf), of(serverCoreOf)
		r.User, r.Switches = of(func(s sample) float64 { return s.User }), of(func(s sample) float64 { return s.Switches })
		r.CPURatio, r.ServerRatio = over(cpuOf), over(serverOf)
	}
	r.TPSRatio, r.P50Ratio, r.P99Ratio = over(tpsOf), over(p50Of), over(p99Of)
	return r
}

func collect(samples []sample, c cell, arm string, f func(sample) float64) []float64 {
	var out []float64
	for _, s := range samples {
		if s.cell == c && s.Arm == arm && s.Error == "" {
			out = append(out, f(s))
		}
	}
	return out
}

// ratios of two arms within each round that has figures of both.
func ratios(samples []sample, c cell, arm, base string, f func(sample) float64) []float64 {
	all := paired(samples, c, arm, base, func(s, b sample) float64 { return f(s) / f(b) })
	return slices.DeleteFunc(all, func(v float64) bool { return math.IsNaN(v) || math.IsInf(v, 0) })
}

func paired(samples []sample, c cell, arm, base string, compare func(s, b sample) float64) []float64 {
	var out []float64
	for _, s := range samples {
		if s.cell != c || s.Arm != arm || s.Error != "" {
			continue
		}
		for _, b := range samples {
			if b.cell == c && b.Arm == base && b.Round == s.Round && b.Error == "" {
				out = append(out, compare(s, b))
			}
		}
	}
	return out
}

// pair is a comparison of two arms beside that with PgBouncer.
type pair struct {
	cell
	Arm         string   `json:"arm"`
	Base        string   `json:"base"`
	CPURatio    interval `json:"cpu_ratio"`
	ServerRatio interval `json:"server_cpu_ratio"`
	TPSRatio    interval `json:"tps_ratio"`
	P99Ratio    interval `json:"p99_ratio"`
}

// pairs: the same program twice, whose ratio is 1 but for what the run cannot resolve, and this tree against
// another binary or pooler.
func pairs(samples []sample, o options) []pair {
	var out []pair
	compared := [][2]string{{armFencepostAA, armFencepost}, {armPgBouncerAA, armPgBouncer}, {armFencepost, armOther}, {armLoops2, armFencepost},
		{armLoops4, armFencepost}, {armAuto, armFencepost}, {armAlways, armFencepost}, {armSet, armFencepost},
		{armEpoll, armFencepost}, {armUring, armFencepost}, {armUringCore, armCore}, {armUnnamed, armFencepost}, {armDefer, armFencepost}, {armFresh, armFencepost},
		{armContainer, armFencepost}, {armResolve, armFencepost}, {armFencepost, armLimit}, {armCore, armLimitCore}}
	for _, peer := range slices.Sorted(maps.Keys(o.peers)) {
		compared = append(compared, [2]string{armFencepost, peer}, [2]string{armSet, peer}, [2]string{armUring, peer}, [2]string{armUnnamed, peer})
	}
	for _, p := range compared {
		for _, c := range o.cells() {
			if !o.measures(p[0], c) || !o.measures(p[1], c) {
				continue
			}
			out = append(out, pair{cell: c, Arm: p[0], Base: p[1],
				CPURatio:    summarize(ratios(samples, c, p[0], p[1], cpuOf)),
				ServerRatio: summarize(ratios(samples, c, p[0], p[1], serverOf)),
				TPSRatio:    summarize(ratios(samples, c, p[0], p[1], tpsOf)),
				P99Ratio:    summarize(ratios(samples, c, p[0], p[1], p99Of))})
		}
	}
	return out
}

// resolution is the largest distance from 1 that the medians of the A/A pairs reach: a difference of CPU time below
// it means nothing. It is 0 without such a pair.
func resolution(ps []pair) float64 {
	var r float64
	for _, p := range ps {
		if strings.HasSuffix(p.Arm, "-aa") && p.CPURatio.N > 0 {
			r = max(r, p.CPURatio.Median-1, 1-p.CPURatio.Median)
		}
	}
	return r
}
