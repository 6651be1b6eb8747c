package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// bench does a whole run. What it started it has stopped when it returns, also when ctx ends before the run does;
// then it reports what it has and returns the cause.
func bench(ctx context.Context, opts options) error {
	begun := time.Now()
	limit := program.RaiseDescriptorLimit()
	if need := opts.descriptors(); limit < need {
		return fmt.Errorf("%d open files are allowed for a process and %d are needed: raise the hard limit (ulimit -Hn), or lower -idle and -clients", limit, need)
	}
	rep := newReport(opts, begun)
	progress("%d rounds of %d arms in %d cells: about %s", opts.rounds, len(opts.arms), len(opts.cells()), opts.estimate())

	l := &lab{opts: opts, env: cleanEnv()}
	defer l.close()
	err := l.prepare(ctx, rep)
	ctx, cancel := context.WithTimeout(ctx, opts.budget)
	defer cancel()
	if err == nil {
		err = l.runAll(ctx, rep)
	}
	l.close()
	rep.Finished = time.Now()
	if len(rep.Samples)+len(rep.Memory)+len(rep.Leaks) > 0 {
		rep.summarize()
		err = errors.Join(err, rep.write())
	}
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return errors.Join(fmt.Errorf("the run was cut off after %s (-budget)", opts.budget), err)
	case ctx.Err() != nil:
		return errors.New("interrupted")
	case err == nil && opts.strict:
		return rep.failure()
	}
	return err
}

// descriptors is how many files the hungriest process of the run has open: a pooler with all its clients.
func (o options) descriptors() uint64 {
	return uint64(max(o.idle, 2*o.maxClients()) + o.pool + 200)
}

// prepareLimit bounds building, fetching and filling tables.
const prepareLimit = 10 * time.Minute

// prepare brings up everything that the arms need.
func (l *lab) prepare(ctx context.Context, rep *report) (err error) {
	defer try.Catch(&err)
	ctx, cancel := context.WithTimeout(ctx, prepareLimit)
	defer cancel()
	l.dir = try.Get(program.Folder("", "fencepost-bench", nil))
	l.account = try.Get(program.ServerAccount())
	try.To(l.prepareTLS())
	l.cores = try.Get(readCores())
	if l.cores.others.Count() == 0 && slices.ContainsFunc(l.opts.arms, hasCore) {
		return errors.New("a core of its own for the pooler takes two: name the other arms with -arms")
	}
	l.opts.pgbench = try.Get(findPgbench(l.opts.pgbench))
	if slices.ContainsFunc(l.opts.arms, isPgBouncer) {
		rep.Versions["pgbouncer"] = try.Get(l.findPgBouncer(ctx))
	}
	if slices.ContainsFunc(l.opts.arms, ofThisTree) {
		progress("building fencepost")
		l.fencepost = try.Get(product.Build(ctx, "", l.dir))
		rep.Versions["fencepost"] = program.Version(l.fencepost, "version")
	}
	if l.opts.needsBare() {
		l.bare = try.Get(program.Binary(ctx, "", l.dir, "fencepost/test/bare"))
	}
	if l.uses(armOther) {
		rep.Versions[armOther] = program.Version(l.opts.other, "version") + " (" + filepath.Base(l.opts.other) + ")"
	}
	rep.Versions["pgbench"] = program.Version(l.opts.pgbench, "--version")
	return l.startServer(ctx, rep)
}

func (l *lab) uses(arm string) bool { return slices.Contains(l.opts.arms, arm) }

// close stops the servers and removes the working folder; it may be called again.
func (l *lab) close() {
	for _, c := range []*pgcluster.Cluster{l.cluster, l.watched} {
		if c == nil {
			continue
		}
		if err := c.Stop(); err != nil {
			progress("stop PostgreSQL: %v", err)
		}
	}
	_ = os.RemoveAll(l.dir)
}

// findPgbench is the given path, or the machine's pgbench, which Debian also keeps outside of PATH.
func findPgbench(path string) (string, error) {
	if path != "" {
		return path, nil
	}
	if p, err := exec.LookPath("pgbench"); err == nil {
		return p, nil
	}
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/pgbench")
	if len(found) == 0 {
		return "", errors.New("pgbench is not installed (Debian: apt-get install postgresql-contrib postgresql-client), or say -pgbench path")
	}
	return found[len(found)-1], nil
}

// runAll does all measurements: first those that take a fresh process each, then the rounds.
func (l *lab) runAll(ctx context.Context, rep *report) (err error) {
	defer try.Catch(&err)
	try.To(l.runMemory(ctx, rep))
	if l.opts.rounds == 0 {
		return nil
	}
	for _, w := range l.opts.worlds() {
		try.To(l.runWorld(ctx, rep, w))
	}
	return nil
}

// runMemory measures the idle clients of PgBouncer and Fencepost, and looks for what clients leave behind. What fails
// is a line of the report, not the end of the run.
func (l *lab) runMemory(ctx context.Context, rep *report) (err error) {
	defer try.Catch(&err)
	for _, arm := range l.opts.arms {
		hasOwnMemoryRow := l.opts.isProgram(arm) || arm == armFencepostAA || arm == armEpoll
		if l.opts.idle == 0 || !hasOwnMemoryRow {
			continue
		}
		progress("%d idle clients on %s", l.opts.idle, arm)
		m, err := l.measureMemory(ctx, arm, l.opts.idle)
		try.To(ctx.Err())
		if err != nil {
			m.Error = err.Error()
			progress("  failed: %v", err)
		} else {
			progress("  %.2f KiB for each", m.PerClient/kb)
		}
		rep.Memory = append(rep.Memory, m)
	}
	for _, arm := range []string{armFencepost, armOther} {
		if l.opts.leak == 0 || !l.uses(arm) {
			continue
		}
		progress("%d connections to %s, then what is left of them", l.opts.leak, arm)
		r, err := l.checkLeak(ctx, arm, l.opts.leak)
		try.To(ctx.Err())
		if err != nil {
			r.Error = err.Error()
			progress("  failed: %v", err)
		} else {
			progress("  before %+v, after %+v", r.Before, r.After)
		}
		rep.Leaks = append(rep.Leaks, r)
	}
	return nil
}
