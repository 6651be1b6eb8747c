// Package admin is the console (databases fencepost and pgbouncer): its actor, its parser and the table of its commands.
// Package show builds the results of SHOW, and package orders carries out PAUSE, SWITCHOVER and the like.
package admin

import "fencepost/actors/admin/show"

// RunStatementForSignal asks the console to run a statement, such as PAUSE, because the process has received a signal. The statement must be one
// that can be given to a fleet. There is no reply; the result is logged.
type RunStatementForSignal struct{ Text string }

// The console sends these messages to itself. sampleDue asks for the next statistics sample, and sampleTaken delivers it.
type (
	sampleDue   struct{ gen uint64 }
	sampleTaken struct {
		gen    uint64
		sample *show.StatsSample // nil if a loop did not answer
	}
)
