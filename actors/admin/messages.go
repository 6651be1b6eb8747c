// Package admin is the console (databases fencepost and pgbouncer), and gathers from all actors what it and package web show.
package admin

// Order carries out a statement that may be given to a fleet, as PAUSE, for whoever owns the process. The log has the result.
type Order struct{ Text string }

// Messages of the console to itself: tick asks for the next sample, sampled brings it.
type (
	tick    struct{ gen uint64 }
	sampled struct {
		gen    uint64
		sample *sample // nil if a loop did not answer
	}
)
