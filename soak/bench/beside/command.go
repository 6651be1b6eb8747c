// Package beside is the frame of a benchmark that plays scenes through Fencepost and through PgBouncer: its command line, its programs and
// its verdict.
package beside

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path"
	"slices"
	"strings"
	"syscall"

	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// Play runs a scene, prints its figures and returns the aims that it has missed. It may end the run through package try.
type Play[Scene any] func(context.Context, *Lab, Scene) figures.Problems

type options struct {
	scenes               []string
	fencepost, pgbouncer string
	version              string
}

// Main plays the scenes that the command line chooses. It exits with 1 after an error or a missed aim.
func Main[Scene any](command string, scenes []Scene, nameOf func(Scene) string, play Play[Scene]) {
	var names []string
	for _, s := range scenes {
		names = append(names, nameOf(s))
	}
	o, err := parseOptions(names)
	if err == nil {
		isLeftOut := func(s Scene) bool { return !slices.Contains(o.scenes, nameOf(s)) }
		err = run(command, o, slices.DeleteFunc(slices.Clone(scenes), isLeftOut), play)
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", command, err)
		os.Exit(1)
	}
}

func parseOptions(names []string) (o options, err error) {
	only := flag.String("only", strings.Join(names, ","), "the scenes to run; a * in a name matches any text")
	flag.StringVar(&o.fencepost, "fencepost", "", "a prebuilt Fencepost (default: build this tree)")
	flag.StringVar(&o.pgbouncer, "pgbouncer", "", "the PgBouncer to compare with (default: the machine's, or Debian's newest)")
	flag.StringVar(&o.version, "pg", "18", "the major version of PostgreSQL")
	flag.Parse()
	if flag.NArg() > 0 {
		return o, fmt.Errorf("unexpected argument %q", flag.Arg(0))
	}
	for pattern := range strings.SplitSeq(*only, ",") {
		found := matching(pattern, names)
		if len(found) == 0 {
			return o, fmt.Errorf("unknown scene %q: choose from %s", pattern, strings.Join(names, ", "))
		}
		o.scenes = append(o.scenes, found...)
	}
	return o, nil
}

// matching returns no name if the pattern is malformed.
func matching(pattern string, names []string) (found []string) {
	for _, name := range names {
		if matches, _ := path.Match(pattern, name); matches {
			found = append(found, name)
		}
	}
	return found
}

func run[Scene any](command string, o options, scenes []Scene, play Play[Scene]) (err error) {
	defer try.Catch(&err)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	program.RaiseDescriptorLimit()
	dir := try.Get(program.Folder("", "fencepost-"+command, nil))
	defer os.RemoveAll(dir)
	l := newLab(ctx, dir, o)

	var problems figures.Problems
	for _, s := range scenes {
		problems = append(problems, play(ctx, l, s)...)
	}
	fmt.Println(problems.Verdict())
	if len(problems) > 0 {
		return errors.New("not every aim was met")
	}
	return nil
}
