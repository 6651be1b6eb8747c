// Command overload measures what clients see when slow work fills a pool of ten. It runs each scene through PgBouncer, through Fencepost
// as it is by default, and with quick_pool_size on one and on two event loops. It fails if an aim is missed. docs/dev/benchmark.md
// describes the method.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sync/errgroup"

	"fencepost/soak/rig/debian"
	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

type options struct {
	scenes               []string
	fencepost, pgbouncer string
	version              string
}

func main() {
	o, err := parseOptions()
	if err == nil {
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		err = run(ctx, o)
		stop()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench-overload:", err)
		os.Exit(1)
	}
}

func parseOptions() (o options, err error) {
	var names []string
	for _, s := range scenes {
		names = append(names, s.name)
	}
	only := flag.String("only", strings.Join(names, ","), "the scenes to run")
	flag.StringVar(&o.fencepost, "fencepost", "", "a prebuilt Fencepost (default: build this tree)")
	flag.StringVar(&o.pgbouncer, "pgbouncer", "", "the PgBouncer to compare with (default: the machine's, or Debian's newest)")
	flag.StringVar(&o.version, "pg", "18", "the major version of PostgreSQL")
	flag.Parse()
	if flag.NArg() > 0 {
		return o, fmt.Errorf("unexpected argument %q", flag.Arg(0))
	}
	o.scenes = strings.Split(*only, ",")
	for _, name := range o.scenes {
		if !slices.Contains(names, name) {
			return o, fmt.Errorf("unknown scene %q: choose from %s", name, strings.Join(names, ", "))
		}
	}
	return o, nil
}

func run(ctx context.Context, o options) (err error) {
	defer try.Catch(&err)
	program.RaiseDescriptorLimit()
	l := &lab{version: o.version, pgbouncerArgv: []string{o.pgbouncer}}
	l.dir = try.Get(program.Folder("", "fencepost-bench-overload", nil))
	defer os.RemoveAll(l.dir)
	fmt.Fprintln(os.Stderr, "getting Fencepost and PgBouncer")
	l.account = try.Get(program.ServerAccount())
	l.program = try.Get(product.Build(ctx, o.fencepost, l.dir))
	if o.pgbouncer == "" {
		l.pgbouncerArgv, _, err = debian.Find(ctx, l.dir, debian.PgBouncer)
		try.To(err)
	}
	fmt.Println(program.Version(l.program, "version"))
	fmt.Println(program.Version(append(slices.Clone(l.pgbouncerArgv), "-V")...))

	var problems figures.Problems
	for _, s := range scenes {
		if slices.Contains(o.scenes, s.name) {
			fmt.Printf("\n%s: %s\n", s.name, s.about)
			fmt.Print(report(s, try.Get(l.playOnAllArms(ctx, s)), &problems))
		}
	}
	fmt.Println(problems.Verdict())
	if len(problems) > 0 {
		return errors.New("not every aim was met")
	}
	return nil
}

// playOnAllArms returns the results in the order of the arms. They run at the same time unless the scene needs the CPU.
func (l *lab) playOnAllArms(ctx context.Context, s scene) ([]result, error) {
	results := make([]result, len(arms))
	var playing errgroup.Group
	if s.needsCPU {
		playing.SetLimit(1)
	}
	for i, a := range arms {
		playing.Go(func() (err error) {
			defer try.Catch(&err)
			results[i] = l.play(ctx, s, a)
			return ctx.Err()
		})
	}
	return results, playing.Wait()
}
