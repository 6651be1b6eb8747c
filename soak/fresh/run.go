// Package fresh asks whether a read through Fencepost ever misses a commit that was acknowledged before it began, and what reads on
// standbys save the primary. It judges by what clients and servers saw, and asks Fencepost only whether it is ready.
//
//	lab.go       the servers and members; account.go: what the servers say they have run
//	scenes.go    what is done to the servers meanwhile
//	client.go    the load; book.go: what it was told, and the verdict on a read that missed something
//	sightings.go whether a write that one read has shown is missing from a later one; synchronous.go: the servers for that
//	figures.go   the share on standbys, the primary's CPU, the questions, the cost of a stalled standby
package fresh

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
)

// The values of the setting reads. The members have a database of each name.
const (
	armFresh   = "fresh"
	armLagging = "lagging"
	armPrimary = "primary"
)

// Options say what to run.
type Options struct {
	Binary     string // "": built from this module
	PostgreSQL string // major version; "": pgcluster's default
	Clients    int
	Reads      int      // of the asynchronous scenes together, and of the synchronous ones, at least; 0: no scenes
	Scenes     []string // of Scenes
	Failovers  int      // in each scene that has them
	Arm        string   // the setting reads of the clients that are judged
	Control    bool
	Measure    time.Duration // of one measurement of the figures; 0: no figures
	Figures    []string      // of FigureSets
	Loops      int
	Set        []string // lines of [fencepost]
	OutDir     string   // "": nothing is saved
	Out        io.Writer
}

// DefaultOptions are those of make soak-fresh.
func DefaultOptions() Options {
	return Options{Clients: 64, Reads: 1_000_000, Scenes: Scenes(), Failovers: 4, Arm: armFresh, Control: true, Measure: 3 * time.Second, Loops: 1,
		Figures: FigureSets(), OutDir: "out", Out: io.Discard}
}

// maxClients leaves the servers room for the pools beside the clients that write directly.
const maxClients = 300

func (o Options) check() error {
	var p figures.Problems
	p.Unless(o.Clients >= 6 && o.Clients <= maxClients, "-clients %d: 6 to %d, so that each way to write meets each way to read", o.Clients, maxClients)
	p.Unless(o.Reads >= 0 && o.Measure >= 0, "-reads and -measure must not be negative")
	p.If(o.Measure == 0 && (o.Reads == 0 || len(o.Scenes) == 0), "without scenes and without figures there is nothing to run")
	p.Unless(o.Failovers >= 1, "-failovers %d: at least 1", o.Failovers)
	p.Unless(o.Loops >= 1, "-loops %d: at least 1", o.Loops)
	p.Unless(o.Arm == armFresh || o.Arm == armPrimary, "-arm %q: fresh or primary", o.Arm)
	for _, name := range o.Scenes {
		p.Unless(slices.Contains(Scenes(), name), "-scenes: %q is none of %s", name, strings.Join(Scenes(), ", "))
	}
	for _, name := range o.Figures {
		p.Unless(slices.Contains(FigureSets(), name), "-figures: %q is none of %s", name, strings.Join(FigureSets(), ", "))
	}
	return p.Err()
}

// Run does a whole run and prints its results as they come. An error says that it could not be done; the report has the verdict. What
// it has started has ended when it returns.
func Run(ctx context.Context, o Options) (r *Report, err error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	l := &lab{Options: o}
	defer func() { err = errors.Join(err, l.close()) }()
	defer try.Catch(&err)
	try.To(l.start(ctx))
	r = &Report{}
	if o.Reads > 0 && len(o.Scenes) > 0 {
		l.say("%s", heading)
		for _, s := range scenes {
			if slices.Contains(o.Scenes, s.name) {
				try.To(l.playScene(ctx, s, r))
			}
		}
		l.say("%s", r.total())
	}
	if o.Measure > 0 {
		if slices.ContainsFunc(r.Rows, func(row *Row) bool { return row.scene.synchronous }) {
			try.To(poll.For(ctx, 5*time.Second)) // members go on checking answers for so long
		}
		l.say("\nNine reads to one write, %d clients of one member; medians of %d rounds of %s:", o.Clients, figureRounds, o.Measure)
		r.Figures = try.Get(l.measureAll(ctx))
	}
	l.say("\n%s", r.Problems().Verdict())
	return r, figures.SaveJSON(o.OutDir, "fresh.json", r)
}

func (l *lab) say(format string, args ...any) { fmt.Fprintf(l.Out, format+"\n", args...) }

// How many times fewer reads the control and the patient scenes make.
const controlShare, patientShare = 20, 30

func (l *lab) playScene(ctx context.Context, s scene, r *Report) (err error) {
	defer try.Catch(&err)
	quick := 0
	for _, other := range scenes {
		if slices.Contains(l.Scenes, other.name) && !other.patient && other.synchronous == s.synchronous {
			quick++
		}
	}
	reads, rounds := l.Reads/max(quick, 1)+1, 1
	if s.patient && quick > 0 {
		reads = max(reads/patientShare, 10*l.Clients)
	}
	if s.failover != nil {
		rounds = l.Failovers
	}
	play := func(arm string, reads int) {
		row := newRow(s, arm)
		for n := range rounds {
			// Asynchronous commits are what a failover loses.
			losesCommits := s.failover != nil && !s.synchronous
			async := s.async || losesCommits && n%2 == 1
			if err := l.playRound(ctx, s, row, async, reads/rounds+1); err != nil {
				try.To(fmt.Errorf("%s with reads = %q: %w", s.name, arm, err))
			}
		}
		l.say("%s", row)
		r.Rows = append(r.Rows, row)
	}
	before := try.Get(l.reasons(ctx))
	play(l.Arm, reads)
	try.To(l.sayReasons(ctx, before))
	hasControl := s.failover == nil && !s.patient && !s.synchronous
	if l.Control && hasControl {
		play(armLagging, max(reads/controlShare, 20*l.Clients))
	}
	return nil
}

// stillLimit is how long a round may go without a read.
const stillLimit = time.Minute

// playRound runs the clients through one scene, with one failover if it has them, and adds what they saw to the row.
func (l *lab) playRound(ctx context.Context, s scene, row *Row, async bool, reads int) (err error) {
	defer try.Catch(&err)
	try.To(l.reset(ctx))
	undo := try.Get(s.hinder(ctx, l))
	defer func() { err = errors.Join(err, undo()) }()
	arm := row.Arm
	if s.patient {
		arm += patient
	}
	ld := try.Get(l.startLoad(ctx, plan{arm: arm, members: l.members, direct: true, async: async, blocks: true, rechecks: true, sql: readSQL}))
	defer ld.end()
	if s.failover != nil {
		try.To(ld.await(ctx, reads/3))
		try.To(s.failover(l, ctx, ld))
		try.To(l.whole(ctx))
		try.To(poll.For(ctx, time.Second)) // for the standbys that have come back
	}
	try.To(ld.await(ctx, reads))
	ld.end()
	row.add(ld, try.Get(l.account.take(ctx)), try.Get(l.survivors(ctx)))
	return nil
}
