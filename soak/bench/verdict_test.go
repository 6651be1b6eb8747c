package main

import (
	"errors"
	"math"
	"regexp"
	"strings"
	"testing"

	"fencepost/soak/rig/try"
)

func TestOutcome(t *testing.T) {
	for _, tt := range []struct {
		name  string
		of    figure
		value interval
		noise float64
		want  outcome
	}{
		{"at the aim", cpu, interval{1.0, 0.8, 1.3, 5}, 0, met},
		{"above the aim, some of it below", cpu, interval{1.3, 0.99, 1.5, 5}, 0.1, between},
		{"all of it above, by less than the noise", cpu, interval{1.09, 1.01, 1.2, 5}, 0.1, between},
		{"all of it above, by more than the noise", cpu, interval{1.11, 1.01, 1.2, 5}, 0.1, missed},
		{"more is better", throughput, interval{1.3, 1.2, 1.5, 5}, 0.1, met},
		{"too little, some of it enough", throughput, interval{0.7, 0.6, 1.01, 5}, 0.1, between},
		{"too little", throughput, interval{0.8, 0.7, 0.99, 5}, 0.1, missed},
		{"two rounds", cpu, interval{9, 9, 9, 2}, 0, few},
		{"no value", cpu, interval{}, 0, absent},
	} {
		if got := (aim{figure: tt.of, bound: 1}).outcome(reading{value: tt.value, noise: tt.noise, rounds: true}); got != tt.want {
			t.Errorf("%s: %s, want %s", tt.name, got, tt.want)
		}
	}
}

// rounds makes the samples of one cell: for each round PgBouncer's and Fencepost's CPU time, tps and p99.
func rounds(c cell, pgb, fence [][3]float64) []sample {
	var out []sample
	for i := range pgb {
		out = append(out,
			sample{cell: c, Arm: armPgBouncer, Round: i, CPU: pgb[i][0], TPS: pgb[i][1], P99: pgb[i][2]},
			sample{cell: c, Arm: armFencepost, Round: i, CPU: fence[i][0], TPS: fence[i][1], P99: fence[i][2]})
	}
	return out
}

// Ratios are taken within a round, so that a round in which everything was slow counts like any other.
func TestRatiosArePairedByRound(t *testing.T) {
	c := cell{Mode: "simple", Clients: 64}
	samples := rounds(c, [][3]float64{{50, 1000, 10}, {500, 100, 100}, {60, 900, 11}},
		[][3]float64{{40, 1000, 10}, {400, 100, 100}, {48, 900, 11}})
	got := summarizeRow(samples, c, armFencepost)
	if near(got.CPURatio.Low, 0.8) && near(got.CPURatio.High, 0.8) && got.CPURatio.N == 3 {
		return
	}
	t.Errorf("CPU ratio %+v, want 0.8 in all three rounds", got.CPURatio)
}

func TestFailedMeasurementsLeaveTheirRoundOut(t *testing.T) {
	c := cell{Mode: "simple", Clients: 64}
	samples := rounds(c, [][3]float64{{50, 1000, 10}, {50, 1000, 10}}, [][3]float64{{40, 1000, 10}, {99, 1, 999}})
	samples[2].Error = "pgbench: no" // PgBouncer's second round
	r := summarizeRow(samples, c, armFencepost)
	if r.CPURatio.N != 1 || !near(r.CPURatio.Median, 0.8) {
		t.Errorf("CPU ratio %+v, want the first round's 0.8 alone", r.CPURatio)
	}
	if b := summarizeRow(samples, c, armPgBouncer); b.Failed != 1 || b.TPS.N != 1 || b.LastFail == "" {
		t.Errorf("PgBouncer's row %+v, want one failure and one figure", b)
	}
}

// made is a report of three rounds in which every figure of every arm is 100, but for what change does.
func made(t *testing.T, loads string, change func(*sample)) *report {
	t.Helper()
	o, err := parseOptions([]string{"-only", loads, "-rounds", "3", "-arms", "pgbouncer,fencepost,fencepost-aa"}, env())
	try.Must(t, err)
	r := &report{opts: o}
	for round := range o.rounds {
		for _, c := range o.cells() {
			for _, arm := range o.arms {
				s := sample{cell: c, Arm: arm, Round: round, CPU: 100, ServerCPU: 100, TPS: 100, P50: 100, P99: 100}
				if arm != armPgBouncer {
					change(&s)
				}
				r.Samples = append(r.Samples, s)
			}
		}
	}
	r.summarize()
	return r
}

func TestWhatFailsARun(t *testing.T) {
	for _, tt := range []struct {
		loads  string
		change func(*sample)
		want   string // in the error; "": none
	}{
		{"select-16", func(s *sample) { s.CPU = 85 }, ""},
		{"select-16", func(s *sample) { s.CPU = 89 }, "simple c=16, CPU over pgbouncer: missed"},
		{"select-16", func(s *sample) { s.CPU = map[string]float64{armFencepost: 89, armFencepostAA: 96}[s.Arm] }, ""},
		{"select-16", func(s *sample) { s.CPU = map[string]float64{armFencepost: 125, armFencepostAA: 133}[s.Arm] }, "CPU over pgbouncer: missed"},
		{"select-64", func(*sample) {}, "simple c=64, CPU over pgbouncer: missed"},
		{"select-1", func(s *sample) { s.CPU = 111 }, "simple c=1, CPU over pgbouncer: missed"},
		{"select-1", func(s *sample) { s.P50 = 106 }, "p50 over pgbouncer: missed"},
		{"trickle", func(s *sample) { s.CPU = 120 }, ""},
		{"trickle", func(s *sample) { s.CPU = 121 }, "trickle, CPU over pgbouncer: missed"},
		{"idle-shards", func(s *sample) { s.TPS, s.CPU, s.ServerCPU = 1, 40e3, 110e3 }, "% of a core on the servers: missed"},
		{"select-1", func(s *sample) { s.TPS = 90 }, "tps over pgbouncer: missed"},
		{"unix", func(s *sample) { s.P99 = 111 }, "p99 over pgbouncer: missed"},
		{"function,rpc", func(s *sample) { s.TPS, s.CPU = 85, 95 }, ""},
		{"extension", func(s *sample) { s.TPS = 85 }, "extension, tps over pgbouncer: missed"},
		{"trigger", func(s *sample) { s.ServerCPU = map[string]float64{"trigger": 490, "beside-trigger": 100}[s.Part] }, ""},
		{"trigger", func(s *sample) { s.ServerCPU = map[string]float64{"trigger": 510, "beside-trigger": 100}[s.Part] }, "point SELECTs over pgbouncer: missed"},
		{"trigger", func(s *sample) { s.ServerCPU = 110 }, "beside-trigger, server's CPU over pgbouncer: missed"},
		{"extension", func(s *sample) { s.Error = "refused" }, "extension, tps over pgbouncer: not measured"},
		{"orm", func(s *sample) { s.Error = "refused" }, "orm, fencepost: refused"},
	} {
		err := made(t, tt.loads, tt.change).failure()
		if (err == nil) != (tt.want == "") || err != nil && !(errors.Is(err, errMissed) && strings.Contains(err.Error(), tt.want)) {
			t.Errorf("%s: %v, want %q", tt.loads, err, tt.want)
		}
	}
}

// A pattern with a slip in it would judge nothing, and pass.
func TestEveryAimMeetsALoad(t *testing.T) {
	for _, a := range aims {
		o, err := parseOptions([]string{"-parts", "all", "-fencepost", "old", "-peers", peerDoorman + "=script"}, env())
		try.Must(t, err)
		r := &report{opts: o, Counts: o.counts(), Memory: []memoryResult{{Arm: armFencepost}, {Arm: armEpoll}}, Leaks: []leakResult{{Arm: armFencepost}}}
		for _, a.loads = range regexp.MustCompile(`(?:\([^)]*\)|[^|])+`).FindAllString(a.loads, -1) {
			if r.opts.tls = strings.Contains(a.loads, "TLS"); len(r.judge([]aim{a})) == 0 {
				t.Errorf("%s of %s is never judged", a.figure.name, a.loads)
			}
		}
	}
}

func TestResolutionIsTheWorstSelfComparison(t *testing.T) {
	ps := []pair{
		{Arm: armFencepostAA, CPURatio: interval{Median: 1.04, N: 3}},
		{Arm: armPgBouncerAA, CPURatio: interval{Median: 0.93, N: 3}},
		{Arm: armFencepost, CPURatio: interval{Median: 0.5, N: 3}}, // another program
		{Arm: armFencepostAA}, // not measured
	}
	if got := resolution(ps); !near(got, 0.07) {
		t.Errorf("resolution %v, want 0.07", got)
	}
}

func TestLeakVerdict(t *testing.T) {
	before := held{Descriptors: 30, Goroutines: 12, Actors: 20}
	for _, tt := range []struct {
		name  string
		b, a  held
		want  outcome
		label string
	}{
		{name: "equal", b: before, a: before, want: met},
		{name: "one actor left", b: before, a: held{30, 12, 21}, want: missed},
		{name: "one less of one does not pay for one more of another", b: before, a: held{31, 11, 20}, want: missed},
		{name: "the process does not tell its actors", b: held{30, 12, -1}, a: held{30, 12, -1}, want: absent},
	} {
		r := report{Leaks: []leakResult{{Arm: armFencepost, Before: tt.b, After: tt.a}}}
		if got := r.judge(aims); len(got) != 1 || got[0].Outcome != tt.want {
			t.Errorf("%s: %v, want %s", tt.name, got, tt.want)
		}
	}
}

func near(a, b float64) bool { return math.Abs(a-b) < 1e-9 }
