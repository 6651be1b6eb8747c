package load

import (
	"cmp"
	"math/rand/v2"
	"time"
)

// choice is something that a client does.
type choice[W any] struct {
	name   string
	weight int
	modes  string // the databases it is for, by a letter of their mode: s(ession), t(ransaction), (state)m(ent)
	do     func(W) error
}

// choose picks among the choices that the session's database and the option Only allow; the first one if they allow none.
func choose[W any](s *session, all []choice[W]) *choice[W] {
	return cmp.Or(pick(s.rng, all, func(c *choice[W]) int {
		if !s.db.allows(c.modes) || s.r.opts.Only != nil && !s.r.opts.Only.MatchString(c.name) {
			return 0
		}
		return c.weight
	}), &all[0])
}

// pick chooses by weight.
func pick[T any](rng *rand.Rand, all []T, weight func(*T) int) *T {
	sum := 0
	for i := range all {
		sum += weight(&all[i])
	}
	if sum == 0 {
		return nil
	}
	n := rng.IntN(sum)
	for i := range all {
		if n -= weight(&all[i]); n < 0 {
			return &all[i]
		}
	}
	return nil
}

// think is a pause: short mostly, long sometimes.
func (r *run) think(rng *rand.Rand) time.Duration {
	return min(time.Duration(rng.ExpFloat64()*float64(r.opts.Think)), 20*r.opts.Think)
}

// source is the random numbers of one part of the run.
func (r *run) source(part uint64) *rand.Rand { return rand.New(rand.NewPCG(r.opts.Seed, part)) }
