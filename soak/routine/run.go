// Package routine is the soak run of an ordinary week. Real applications use a fleet with the one file that init writes,
// while an operator scales, restarts, upgrades, reloads and migrates as the manual says. docs/dev/soak.md describes the verdict.
//
// To add a step, write a method of lab and list it in the table of steps.go.
package routine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/try"
)

// Options says what to run.
type Options struct {
	Steps         []string      // the kinds of steps
	Count         int           // how many steps; 0: one of each kind
	FailoverEvery int           // how many steps come between two failovers; 0: there are none
	GrowTo        int           // how many members the step grow reaches
	Seed          uint64        // of the order of the steps, and of the requests
	WorkTime      time.Duration // how long a request holds its connection before its first statement
	ReportTime    time.Duration // how long the statement of a report runs
	DrainTimeout  time.Duration // drain_timeout; 0: what init writes
	Linger        time.Duration // drain_linger; 0: what init writes
	Limit         int           // fleet_max_server_connections; 0: none, as always with PgBouncer
	Binary        string        // Fencepost's program; "": built from this module
	PgBouncer     bool          // whether PgBouncers take the place of the members
	OutDir        string        // for the logs and the failed requests; "": none
	Out           io.Writer     // for the progress and the report
}

// DefaultOptions do each kind of step once.
func DefaultOptions() Options {
	return Options{
		Steps: stepNames(), FailoverEvery: 4, GrowTo: maxMembers, Seed: 1, Linger: 12 * time.Second, Limit: 100,
		WorkTime: defaultWorkTime, ReportTime: 3 * time.Second, DrainTimeout: 8 * time.Second, OutDir: "out/routine", Out: io.Discard,
	}
}

func (o Options) check() error {
	var wrong figures.Problems
	wrong.If(len(o.Steps) == 0, "-steps is empty")
	wrong.If(o.Count < 0 || o.FailoverEvery < 0 || o.Linger < 0, "-count, -failover-every and -linger must not be negative")
	wrong.If(o.Limit < 0 || o.WorkTime < 0, "-limit and -work-time must not be negative")
	wrong.If(o.ReportTime < 0 || o.DrainTimeout < 0, "-report-time and -drain-timeout must not be negative")
	wrong.If(o.GrowTo <= fleetSize || o.GrowTo > maxMembers, "-grow-to must be from %d to %d", fleetSize+1, maxMembers)
	for _, name := range o.Steps {
		wrong.Unless(slices.Contains(stepNames(), name), "there is no step %q; the steps are %v", name, stepNames())
	}
	wrong.If(o.PgBouncer && !slices.Equal(o.Steps, []string{"restart"}), "-pgbouncer needs -steps restart")
	wrong.If(o.PgBouncer && o.FailoverEvery != 0, "-pgbouncer needs -failover-every 0")
	return wrong.Err()
}

// Run does the steps, prints the report and returns the problems of the verdict. An error means that there is no verdict.
// The working directory must be the root of the repository.
func Run(ctx context.Context, o Options) (_ figures.Problems, err error) {
	if o.PgBouncer {
		o.Limit = 0
	}
	l := newLab(o)
	defer func() { err = errors.Join(err, l.close()) }()
	defer try.Catch(&err)
	try.To(o.check())
	l.start(ctx)
	l.startLoad(ctx)
	if err := l.play(ctx); err != nil {
		l.record.addTrouble(err)
	}
	l.stopLoad()
	l.readLedger(context.WithoutCancel(ctx))
	l.readLogs()
	problems := l.record.problems()
	fmt.Fprintf(o.Out, "\n%s\n%s\n", l.record.report(), problems.Verdict())
	return problems, figures.Save(o.OutDir, "failed.txt", []byte(l.record.listFailures()))
}

// play ends at the first step that cannot be completed.
func (l *lab) play(ctx context.Context) (err error) {
	defer try.Catch(&err)
	l.finishStage(ctx)
	planned := withFailovers(plan(l.options, l.random), l.options.FailoverEvery)
	for i, s := range planned {
		l.say("step %d of %d: %s", i+1, len(planned), s.name)
		l.beginStage(s.name, s.promise)
		s.run(l, ctx)
		l.finishStage(ctx)
	}
	return nil
}

func (l *lab) beginStage(name string, p promise) {
	if l.options.PgBouncer {
		p = sparesNobody
	}
	l.record.begin(name, p)
	l.record.countMembers(len(l.members))
}

// finishStage waits until a stage has had all its effects, and records those that only the servers and the members know.
func (l *lab) finishStage(ctx context.Context) {
	l.awaitTurns(ctx)
	pages := l.pagesNotGreen(ctx)
	if !l.options.PgBouncer {
		l.checkAlerts(ctx)
	}
	l.say("  %s", l.record.finish(pages, l.countLogins()))
	for _, problem := range l.record.problemsOfStage() {
		l.say("    problem: %s", problem)
	}
}
