package main

import (
	"fmt"
	"time"
)

const (
	// statement holds a connection without using the CPU, so the limit of connections bounds the throughput.
	statement = "SELECT pg_sleep(0.01)"
	// Transactions and logins are counted for the time measured, which follows warmUp.
	warmUp, measured = 2 * time.Second, 5 * time.Second
	// clientsPerPlace is how many clients an even load has, at least, for each connection of the limit.
	clientsPerPlace = 2
	// lightPause is how long the client of a small tenant waits between its transactions. Its connection is idle meanwhile.
	lightPause = 50 * time.Millisecond
)

// scene is a steady load on some of the pools that share a limit. The other pools are used once, before the load begins.
type scene struct {
	pools, busy, limit int
	isSkewed           bool
}

var scenes = evenAndSkewed(
	scene{pools: 4, busy: 2, limit: 6},
	scene{pools: 50, busy: 12, limit: 20},
	scene{pools: 500, busy: 30, limit: 40},
	scene{pools: 4, busy: 4, limit: 3},
	scene{pools: 50, busy: 50, limit: 20},
	scene{pools: 500, busy: 500, limit: 40},
)

func evenAndSkewed(even ...scene) (all []scene) {
	for _, s := range even {
		skewed := s
		skewed.isSkewed = true
		all = append(all, s, skewed)
	}
	return all
}

func (s scene) name() string {
	if s.isSkewed {
		return fmt.Sprintf("%d-of-%d-skewed", s.busy, s.pools)
	}
	return fmt.Sprintf("%d-of-%d-even", s.busy, s.pools)
}

// fits reports whether each busy pool can have a connection at the same time.
func (s scene) fits() bool { return s.busy <= s.limit }

// loadOf returns the number of clients of a busy pool, and their pause between transactions. In a skewed load, the first pool could use the
// whole limit, the second half of it, the third a third, and so on. The second half of the pools are small tenants.
func (s scene) loadOf(pool int) (clients int, pause time.Duration) {
	switch {
	case !s.isSkewed:
		return (clientsPerPlace*s.limit + s.busy - 1) / s.busy, 0
	case pool < s.busy/2:
		return max(s.limit/(pool+1), 1), 0
	}
	return 1, lightPause
}

// users has the user of each pool. The busy ones come first.
func (s scene) users() (names []string) {
	for i := range s.pools {
		names = append(names, fmt.Sprint(userPrefix, i))
	}
	return names
}
