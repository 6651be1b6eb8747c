package main

import (
	"cmp"
	"fmt"
	"math"
)

// figure is something that an aim can bound.
type figure struct {
	name string
	more bool // more is better: the bound is a least
	read func(r *report, arm, over string) []reading
}

// reading is a figure under one load.
type reading struct {
	load   string
	value  interval
	noise  float64 // how far the same program twice lay apart, in the figure's unit
	rounds bool    // it comes from the rounds, and takes several
}

// The figures of the rounds are ratios where the aim names an arm to compare with.
var (
	cpu           = figure{name: "CPU", read: sampled(cpuOf)}
	serverCPU     = figure{name: "server's CPU", read: sampled(serverOf)}
	throughput    = figure{name: "tps", more: true, read: sampled(tpsOf)}
	p50           = figure{name: "p50", read: sampled(p50Of)}
	core          = figure{name: "% of a core", read: sampled(coreOf)}
	serverCore    = figure{name: "% of a core on the servers", read: sampled(serverCoreOf)}
	onStandbys    = figure{name: "% of the reads on standbys", more: true, read: sampled(func(s sample) float64 { return s.OnStandbys })}
	p99           = figure{name: "p99", read: sampled(p99Of)}
	moreServerCPU = figure{name: "more server CPU, in point SELECTs", read: inPointSelects}
	roundTrips    = figure{name: "round trips per request", read: counted(true, func(c countResult) float64 { return c.RoundTrips })}
	allocations   = figure{name: "allocations per transaction", read: counted(false, func(c countResult) float64 { return c.Allocations })}
	idleClient    = figure{name: "KiB per idle client", read: idleMemory}
	leftBehind    = figure{name: "descriptors, goroutines and actors left", read: leaks}
)

func tpsOf(s sample) float64    { return s.TPS }
func p50Of(s sample) float64    { return s.P50 }
func p99Of(s sample) float64    { return s.P99 }
func cpuOf(s sample) float64    { return s.CPU }
func serverOf(s sample) float64 { return s.ServerCPU }

// coreOf and serverCoreOf are in percent of one core.
func coreOf(s sample) float64       { return s.CPU * s.TPS / 1e4 }
func serverCoreOf(s sample) float64 { return s.ServerCPU * s.TPS / 1e4 }

func sampled(of func(sample) float64) func(*report, string, string) []reading {
	return func(r *report, arm, over string) (all []reading) {
		for _, c := range r.compared(arm, over) {
			values := collect(r.Samples, c, arm, of)
			if over != "" {
				values = ratios(r.Samples, c, arm, over, of)
			}
			value := summarize(values)
			noise := summarize(ratios(r.Samples, c, armFencepostAA, armFencepost, of)).furthestFrom(1)
			all = append(all, reading{c.String(), value, noise * value.Median, true})
		}
		return all
	}
}

// inPointSelects is what a transaction costs the server more than with the other arm. The unit is the other arm's in the load
// that this one needs.
func inPointSelects(r *report, arm, over string) (all []reading) {
	for _, c := range r.compared(arm, over) {
		found := reading{load: c.String(), rounds: true}
		if unit := median(collect(r.Samples, partNamed(c.part().needs).cell, over, serverOf)); unit > 0 {
			more := func(a, b sample) float64 { return (a.ServerCPU - b.ServerCPU) / unit }
			found.value = summarize(paired(r.Samples, c, arm, over, more))
			found.noise = summarize(paired(r.Samples, c, armFencepostAA, armFencepost, more)).furthestFrom(0)
		}
		all = append(all, found)
	}
	return all
}

// compared are the cells in which both arms were to be measured.
func (r *report) compared(arm, over string) (cells []cell) {
	for _, c := range r.opts.cells() {
		if r.opts.rounds > 0 && r.opts.measures(arm, c) && r.opts.measures(cmp.Or(over, arm), c) {
			cells = append(cells, c)
		}
	}
	return cells
}

// furthestFrom is 0 where nothing was measured.
func (iv interval) furthestFrom(v float64) float64 {
	if iv.N == 0 {
		return 0
	}
	return max(math.Abs(iv.Low-v), math.Abs(iv.High-v))
}

func counted(relayed bool, of func(countResult) float64) func(*report, string, string) []reading {
	return func(r *report, arm, _ string) (all []reading) {
		for _, c := range r.Counts {
			if c.Arm == arm && c.Relayed == relayed {
				all = append(all, reading{load: c.cell.String(), value: single(of(c))})
			}
		}
		return all
	}
}

func idleMemory(r *report, arm, _ string) (all []reading) {
	for _, m := range r.Memory {
		found := reading{load: fmt.Sprintf("%d idle%s", m.Clients, map[bool]string{true: " with TLS"}[r.opts.tls])}
		if m.Error == "" {
			found.value = single(max(0, m.PerClient/kb))
		}
		if m.Arm == arm {
			all = append(all, found)
		}
	}
	return all
}

func leaks(r *report, arm, _ string) (all []reading) {
	for _, l := range r.Leaks {
		found := reading{load: fmt.Sprintf("%d connections", l.Connections)}
		if l.Error == "" && l.Before.Goroutines >= 0 && l.Before.Actors >= 0 { // else not counted, or the process does not tell
			found.value = single(float64(max(0, l.After.Descriptors-l.Before.Descriptors) + max(0, l.After.Goroutines-l.Before.Goroutines) +
				max(0, l.After.Actors-l.Before.Actors)))
		}
		if l.Arm == arm {
			all = append(all, found)
		}
	}
	return all
}

// single is a figure that was taken once; a negative one was not taken.
func single(v float64) interval {
	if v < 0 {
		return interval{}
	}
	return interval{Median: v, Low: v, High: v, N: 1}
}
