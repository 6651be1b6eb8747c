// Package admin is the console (databases fencepost and pgbouncer): its actor, its parser and the table of its commands.
// Package show builds the results of SHOW, and package orders carries out PAUSE, SWITCHOVER and the like.
package admin

import "fencepost/actors/admin/show"

// Order carries out a statement that may be given to a fleet, as PAUSE, for whoever owns the process. The log has the result.
type Order struct{ Text string }

// Messages of the console to itself: tick asks for the next sample, sampled brings it.
type (
	tick    struct{ gen uint64 }
	sampled struct {
		gen    uint64
		sample *show.Sample // nil if a loop did not answer
	}
)
