package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"fencepost/soak/bench/beside"
	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
)

const (
	trials     = 15
	smallFleet = 3
)

// event is a promotion, and the moment that a writer's acknowledgements show of it.
type event struct {
	figure       string
	killsPrimary bool
	moment       func(acknowledged []time.Time, began time.Time) time.Time
}

var (
	// With init's on_promotion = "hold", writes stop when the promotion is noticed.
	mistakenPromotion = event{
		figure: "mean ms from the order to promote until the last write",
		moment: func(acknowledged []time.Time, _ time.Time) time.Time { return acknowledged[len(acknowledged)-1] },
	}
	failover = event{
		figure:       "mean ms from the order to promote until the first write",
		killsPrimary: true,
		moment: func(acknowledged []time.Time, began time.Time) time.Time {
			first := slices.IndexFunc(acknowledged, began.Before)
			if first < 0 {
				try.To(errors.New("writes did not resume"))
			}
			return acknowledged[first]
		},
	}
)

// compareTimes repeats an event for a fleet of each program. The aim is the release's mean, plus the noise of the comparison.
func compareTimes(size int, e event) func(context.Context, *beside.Lab, arms[string]) []figure {
	return func(ctx context.Context, l *beside.Lab, binaries arms[string]) []figure {
		result := figure{name: e.figure}
		var meanSquare float64
		for range trials {
			ms := e.trial(ctx, l, binaries, size)
			fmt.Printf("  %.0f/%.0f", ms.present, ms.released)
			difference := ms.present - ms.released
			result.value += ms.present / trials
			result.released += ms.released / trials
			meanSquare += difference * difference / trials
		}
		fmt.Println()
		mean := result.value - result.released
		standardError := math.Sqrt((meanSquare - mean*mean) / (trials - 1))
		result.aim = result.released + 2*standardError
		return []figure{result}
	}
}

// trial lets two small fleets watch the same event, which removes its noise. Two large ones would mostly wait for a processor.
func (e event) trial(ctx context.Context, l *beside.Lab, binaries arms[string], size int) (ms arms[float64]) {
	if size <= smallFleet {
		both := e.play(ctx, l, size, binaries.present, binaries.released)
		return arms[float64]{both[0], both[1]}
	}
	ms.present = e.play(ctx, l, size, binaries.present)[0]
	ms.released = e.play(ctx, l, size, binaries.released)[0]
	return ms
}

// play stages the event once, and returns the figure for a fleet of each program.
func (e event) play(ctx context.Context, l *beside.Lab, size int, binaries ...string) (ms []float64) {
	c := startCluster(ctx, l, "none")
	defer stopCluster(c)
	var fleets []fleet
	for _, binary := range binaries {
		fleets = append(fleets, layFleet(ctx, l, binary, c, size, nil))
	}
	all := slices.Concat(fleets...)
	defer all.kill()
	try.To(product.StartAll(ctx, all))

	writing, stop := context.WithCancel(ctx)
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	writes := make([]figures.List[time.Time], len(fleets))
	for i, f := range fleets {
		writers.Go(func() { write(writing, f[0], &writes[i]) })
		try.To(poll.EventuallyIn(ctx, func() (bool, error) { return len(writes[i].All()) > 0, nil }))
	}
	try.To(poll.For(ctx, time.Second+rand.N(time.Second/2)))

	if e.killsPrimary {
		try.To(c.Primary().Kill())
		try.To(poll.For(ctx, 100*time.Millisecond))
	}
	began := time.Now()
	try.To(c.Standbys()[0].Promote(ctx))
	try.To(poll.For(ctx, time.Second))
	for i := range writes {
		ms = append(ms, figures.Milliseconds(e.moment(writes[i].All(), began).Sub(began)))
	}
	return ms
}

// write notes the time of each acknowledged write, and reconnects after an error.
func write(ctx context.Context, m *product.Fencepost, acknowledged *figures.List[time.Time]) {
	const pause = 2 * time.Millisecond
	for poll.For(ctx, pause) == nil {
		conn, err := connect(ctx, m, app)
		for err == nil {
			if _, err = conn.Exec(ctx, insert); err == nil {
				acknowledged.Add(time.Now())
				err = poll.For(ctx, pause)
			}
		}
		pgcluster.HangUp(conn)
	}
}
