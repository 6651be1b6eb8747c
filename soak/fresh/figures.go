package fresh

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
)

// Figure is the median of its rounds, with its aim.
type Figure struct {
	Name   string    `json:"name"`
	Value  float64   `json:"value"`
	Rounds []float64 `json:"rounds"`
	Least  float64   `json:"at_least,omitempty"` // 0: no such aim
	Most   float64   `json:"at_most,omitempty"`
}

func (f Figure) met() bool {
	return (f.Least == 0 || f.Value >= f.Least) && (f.Most == 0 || f.Value <= f.Most)
}

// String is a line of the report.
func (f Figure) String() string {
	text := fmt.Sprintf("%-66s %8.2f (%.2f to %.2f)", f.Name, f.Value, slices.Min(f.Rounds), slices.Max(f.Rounds))
	if f.Least > 0 {
		return text + fmt.Sprintf("; aim: at least %g", f.Least)
	} else if f.Most > 0 {
		return text + fmt.Sprintf("; aim: at most %g", f.Most)
	}
	return text
}

const (
	figureRounds = 3
	// warmUp is for the pools to fill and the statements to become known.
	warmUp = time.Second
	// heavyRate is the requests a second, of all clients together, with reads of 1 ms. It leaves the standbys a processor to replay with.
	heavyRate = 600
)

// FigureSets are the names of the groups of figures.
func FigureSets() []string { return []string{"savings", "latency"} }

// sample is one measurement.
type sample struct {
	Ran
	reads float64
	cpu   float64 // of the primary for each read, in µs
	p50   float64 // in ms
	p99   float64
}

// pair is the two arms in one round.
type pair struct{ primary, fresh sample }

// measureAll takes all figures and prints them.
func (l *lab) measureAll(ctx context.Context) (all []Figure, err error) {
	defer try.Catch(&err)
	var pairs []pair
	add := func(f Figure, of func(pair) float64) {
		for _, p := range pairs {
			f.Rounds = append(f.Rounds, of(p))
		}
		f.Value = figures.Quantile(f.Rounds, 0.5)
		l.say("%s", f)
		all = append(all, f)
	}
	compare := func(p plan, hinder hindrance) {
		before := try.Get(l.reasons(ctx))
		pairs = try.Get(l.compare(ctx, p, hinder))
		l.say("")
		try.To(l.sayReasons(ctx, before))
	}
	share := func(p pair) float64 { return p.fresh.share() }
	questions := func(p pair) float64 { return float64(p.fresh.Questions) / p.fresh.reads }
	p50 := func(p pair) float64 { return p.fresh.p50 / p.primary.p50 }

	if slices.Contains(l.Figures, "savings") {
		compare(plan{sql: readSQL}, delay())
		add(Figure{Name: "point reads, at full speed: on standbys, %", Least: 95}, share)
		add(Figure{Name: "  questions to the primary for a read", Most: 0.25}, questions)
		add(Figure{Name: "  the primary's CPU over that with primary"}, func(p pair) float64 { return p.fresh.cpu / p.primary.cpu })
		add(Figure{Name: "  p50 over that with primary"}, p50)

		try.To(l.fillBallast(ctx))
		compare(plan{sql: heavySQL, every: time.Duration(l.Clients) * time.Second / heavyRate}, delay())
		add(Figure{Name: fmt.Sprintf("reads of 1 ms, %d requests a second: on standbys, %%", heavyRate), Least: 95}, share)
		add(Figure{Name: "  questions to the primary for a read"}, questions)
		add(Figure{Name: "  the primary's CPU for each read with primary, µs"}, func(p pair) float64 { return p.primary.cpu })
		add(Figure{Name: "  … falls with fresh by, %", Least: 70}, func(p pair) float64 { return 100 - 100*p.fresh.cpu/p.primary.cpu })
		add(Figure{Name: "  p50 over that with primary"}, p50)

		compare(plan{sql: readSQL}, pause)
		add(Figure{Name: "point reads, replay paused: p50 over that with primary", Most: 1.1}, p50)
		compare(plan{sql: readSQL}, freeze)
		add(Figure{Name: "point reads, standbys frozen: p50 over that with primary", Most: 1.1}, p50)
	}
	if !slices.Contains(l.Figures, "latency") {
		return all, nil
	}
	for _, s := range scenes {
		if !slices.Contains([]string{"healthy", "sync", "sync-2ms"}, s.name) {
			continue
		}
		compare(plan{sql: readSQL, every: time.Duration(l.Clients) * time.Second / heavyRate}, s.hinder)
		add(Figure{Name: fmt.Sprintf("%s, point reads, %d requests a second: on standbys, %%", s.name, heavyRate), Least: 95}, share)
		add(Figure{Name: "  questions to the primary for a read"}, questions)
		add(Figure{Name: "  p50 with primary, ms"}, func(p pair) float64 { return p.primary.p50 })
		add(Figure{Name: "  p50 with fresh, ms"}, func(p pair) float64 { return p.fresh.p50 })
		add(Figure{Name: "  p99 with fresh, ms"}, func(p pair) float64 { return p.fresh.p99 })
	}
	compare(plan{sql: readSQL}, synchronous("on", delay()))
	add(Figure{Name: "sync, point reads, at full speed: on standbys, %", Least: 95}, share)
	add(Figure{Name: "  questions to the primary for a read"}, questions)
	add(Figure{Name: "  p50 over that with primary"}, p50)
	return all, nil
}

// compare measures both arms in each round, and either of them first in turn.
func (l *lab) compare(ctx context.Context, p plan, hinder hindrance) (pairs []pair, err error) {
	defer try.Catch(&err)
	p.members, p.timed = l.members[:1], true
	for round := range figureRounds {
		arms, samples := []string{armPrimary, armFresh}, map[string]sample{}
		if round%2 == 1 {
			slices.Reverse(arms)
		}
		for _, p.arm = range arms {
			samples[p.arm] = try.Get(l.measure(ctx, p, hinder))
		}
		pairs = append(pairs, pair{samples[armPrimary], samples[armFresh]})
	}
	return pairs, nil
}

// measure fails at a stale read or an error: figures of a load with faults mean nothing.
func (l *lab) measure(ctx context.Context, p plan, hinder hindrance) (s sample, err error) {
	defer try.Catch(&err)
	try.To(l.reset(ctx))
	undo := try.Get(hinder(ctx, l))
	defer func() { err = errors.Join(err, undo()) }()
	ld := try.Get(l.startLoad(ctx, p))
	defer ld.end()
	try.To(poll.For(ctx, warmUp))
	try.Get(l.account.take(ctx))
	primary := l.cluster.Primary()
	cpu, reads, from := primary.CPUTime(), ld.reads.Load(), time.Now()
	try.To(poll.For(ctx, l.Measure))
	ld.end()
	s.reads = float64(ld.reads.Load() - reads)
	s.cpu = float64((primary.CPUTime() - cpu).Microseconds()) / s.reads
	s.Ran = try.Get(l.account.take(ctx))
	var took []time.Duration
	for _, c := range ld.clients {
		for _, t := range c.took {
			if t.began.After(from) {
				took = append(took, t.length)
			}
		}
	}
	if len(took) == 0 {
		return s, fmt.Errorf("no read was answered in %s (-measure)", l.Measure)
	}
	s.p50 = figures.Milliseconds(figures.Quantile(took, 0.5))
	s.p99 = figures.Milliseconds(figures.Quantile(took, 0.99))
	row := newRow(scene{name: "figures"}, p.arm)
	row.add(ld, s.Ran, try.Get(l.survivors(ctx)))
	return s, (&Report{Rows: []*Row{row}}).Problems().Err()
}

// fillBallast gives the table so many rows that this machine sums them up in a millisecond.
func (l *lab) fillBallast(ctx context.Context) (err error) {
	defer try.Catch(&err)
	conn := try.Get(l.cluster.Primary().Connect(ctx, database))
	defer pgcluster.HangUp(conn)
	fill := func(rows int) {
		for _, sql := range []string{"TRUNCATE ballast", fmt.Sprintf("INSERT INTO ballast SELECT generate_series(1, %d)", rows), "VACUUM (FREEZE, ANALYZE) ballast"} {
			try.Get(conn.Exec(ctx, sql))
		}
	}
	const trial = 50000
	fill(trial)
	best := time.Hour
	for range 50 {
		began := time.Now()
		try.Get(conn.Exec(ctx, "SELECT sum(v) FROM ballast"))
		best = min(best, time.Since(began))
	}
	fill(int(trial * time.Millisecond / best))
	return nil
}
