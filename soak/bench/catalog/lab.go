package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"fencepost/soak/rig/debian"
	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// lab is what a run has started. Functions of this package that return no error end the scenario through package try.
type lab struct {
	options       options
	began         time.Time
	dir           string
	account       *syscall.Credential
	program       string
	pgbouncerArgv []string

	// These belong to the scenario that is running.
	server               *server
	product              *product.Fencepost
	fencepost, pgbouncer *pooler
	report               *report
}

func run(ctx context.Context, o options) (err error) {
	defer try.Catch(&err)
	program.RaiseDescriptorLimit()
	l := &lab{options: o, began: time.Now()}
	l.dir = try.Get(program.Folder("", "fencepost-bench-catalog", nil))
	defer os.RemoveAll(l.dir)
	defer l.stopServer()
	l.findPrograms(ctx)

	var problems figures.Problems
	for _, s := range scenarios {
		if !slices.Contains(o.scenarios, s.name) {
			continue
		}
		l.report = newReport(s.name, &problems)
		failure := l.runScenario(ctx, s)
		if ctx.Err() != nil {
			return errors.New("interrupted")
		}
		problems.If(failure != nil, "%s: %v", s.name, failure)
		fmt.Printf("\n%s (%s)\n%s\n", s.name, s.schema.describe(o), l.report.table.Text("  "))
	}
	l.progress("done")
	fmt.Println(problems.Verdict())
	if len(problems) > 0 {
		return errors.New("not every aim was met")
	}
	return nil
}

func (l *lab) findPrograms(ctx context.Context) {
	l.progress("getting Fencepost and PgBouncer")
	l.account = try.Get(program.ServerAccount())
	l.program = try.Get(product.Build(ctx, l.options.fencepost, l.dir))
	l.pgbouncerArgv = []string{l.options.pgbouncer}
	if l.options.pgbouncer == "" {
		argv, _, err := debian.Find(ctx, l.dir, debian.PgBouncer)
		try.To(err)
		l.pgbouncerArgv = argv
	}
	fmt.Println(program.Version(l.program, "version"))
	fmt.Println(program.Version(append(slices.Clone(l.pgbouncerArgv), "-V")...))
	fmt.Printf("PostgreSQL %s, scale %g, warm-up %s, duration %s\n", l.options.version, l.options.scale, l.options.warmUp, l.options.duration)
}

func (l *lab) runScenario(ctx context.Context, s scenario) (err error) {
	defer try.Catch(&err)
	if l.server == nil || l.server.schema != s.schema {
		l.stopServer()
		l.progress("%s: building %s", s.name, s.schema.describe(l.options))
		l.startServer(ctx, s.schema)
	}
	l.fencepost = l.startFencepost(ctx)
	defer l.fencepost.stop()
	l.pgbouncer = l.startPgBouncer(ctx)
	defer l.pgbouncer.stop()
	s.measure(l, ctx)
	return l.product.Errors()
}

// progress writes to standard error, so that standard output has only the results.
func (l *lab) progress(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "%6s  %s\n", time.Since(l.began).Round(time.Second), fmt.Sprintf(format, args...))
}
