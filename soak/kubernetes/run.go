// Package kubernetes is the soak run of the image and the chart. Real applications use the Service on a real Kubernetes node, while an
// operator does what docs/containers.md says. docs/dev/soak-kubernetes.md describes the steps and the verdict.
//
// The run has two processes, because only the node's network reaches the Service, and that network reaches nothing else. Run
// downloads and builds everything, starts the node and cleans up. In between it starts this program again in the node's network,
// where RunInside does the steps.
//
// To add a step, write a method of lab and list it in the table of steps.go.
package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"fencepost/soak/kubernetes/node"
	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// InsideCommand is the argument with which this program must call RunInside. The file of the plan follows it.
const InsideCommand = "inside-kubernetes"

// These are in Options.OutDir.
const (
	reportFile   = "report.txt"
	failuresFile = "failed.txt"
	logsFolder   = "logs"
)

// interruptLimit is how long the inner process has to report after Ctrl-C.
const interruptLimit = 20 * time.Second

// Run prints the progress and the report to out. It fails if the run could not take place, or if the verdict has problems.
// The working directory must be the root of the repository.
func Run(ctx context.Context, o Options, out io.Writer) (err error) {
	defer try.Catch(&err)
	try.To(o.check())
	try.To(removeEarlierResults(o.OutDir))
	try.To(node.Check())
	dir := try.Get(program.Folder("", "fencepost-kubernetes", nil))
	p := &plan{Options: o, Began: time.Now(), Dir: dir}
	err = p.carryOut(ctx, out)
	return errors.Join(err, p.saveLogs(out), os.RemoveAll(dir))
}

func (p *plan) carryOut(ctx context.Context, out io.Writer) (err error) {
	defer try.Catch(&err)
	p.prepare(ctx, out)
	p.say(out, "starting the node")
	n := try.Get(node.Start(ctx, p.Node))
	err = p.runInside(ctx, n, out)
	p.say(out, "stopping the node")
	return errors.Join(err, n.Stop())
}

func (p *plan) runInside(ctx context.Context, n *node.Node, out io.Writer) (err error) {
	defer try.Catch(&err)
	try.To(figures.SaveJSON(p.Dir, "plan.json", p))
	inner := try.Get(program.Start(program.Command{
		Name: "the steps",
		Argv: n.InNetwork(try.Get(os.Executable()), InsideCommand, filepath.Join(p.Dir, "plan.json")),
		Env:  program.Environ("PG", "http_proxy", "HTTP_PROXY"),
		Line: func(line string) { fmt.Fprintln(out, line) },
	}))
	select {
	case <-inner.Done():
	case <-ctx.Done():
	case <-n.Process().Done():
	}
	if err := inner.Stop(syscall.SIGINT, interruptLimit); err != nil {
		return errors.Join(fmt.Errorf("the run has failed: %w", err), n.Process().Alive())
	}
	return nil
}

// removeEarlierResults keeps a run that fails before its verdict from leaving an earlier one.
func removeEarlierResults(dir string) (err error) {
	if dir == "" {
		return nil
	}
	for _, name := range []string{reportFile, failuresFile, logsFolder} {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, name)))
	}
	return err
}

func (p *plan) saveLogs(out io.Writer) (err error) {
	defer try.Catch(&err)
	if p.Options.OutDir == "" {
		return nil
	}
	to := filepath.Join(p.Options.OutDir, logsFolder)
	from := map[string]string{"node": filepath.Join(p.Node.Logs(), "*.log")}
	for _, kind := range p.Options.Kinds {
		from[kind] = filepath.Join(p.Dir, kind, "*.log")
	}
	for folder, pattern := range from {
		for _, file := range try.Get(filepath.Glob(pattern)) {
			try.To(figures.Save(filepath.Join(to, folder), filepath.Base(file), try.Get(os.ReadFile(file))))
		}
	}
	p.say(out, "the logs are in %s", to)
	return nil
}
