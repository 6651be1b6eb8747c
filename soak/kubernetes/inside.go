package kubernetes

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"sync"

	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/try"
)

// firstPrometheusPort is free, because the node's network is new.
const firstPrometheusPort = 9090

// RunInside does the steps of a plan that Run has written, prints the report and returns the problems of the verdict. An error means
// that there is no verdict. The process must be in the node's network.
func RunInside(ctx context.Context, planFile string, out io.Writer) (problems figures.Problems, err error) {
	defer try.Catch(&err)
	p := new(plan)
	try.To(json.Unmarshal(try.Get(os.ReadFile(planFile)), p))
	stages := stagesOf(p.Options.Steps)

	var records []*record
	var labs sync.WaitGroup
	for i, kind := range p.Options.Kinds {
		l := newLab(p, kind, fmt.Sprint("127.0.0.1:", firstPrometheusPort+i), out)
		records = append(records, l.record)
		labs.Go(func() { l.play(ctx, stages) })
	}
	labs.Wait()

	var text, failures string
	for _, r := range records {
		text += "\n" + r.report(stages)
		failures += r.listFailures()
		problems = append(problems, r.problems()...)
	}
	text += "\n" + problems.Verdict() + "\n"
	fmt.Fprint(out, text)
	try.To(figures.Save(p.Options.OutDir, reportFile, []byte(text)))
	try.To(figures.Save(p.Options.OutDir, failuresFile, []byte(failures)))
	return problems, nil
}
