package kubernetes

import (
	"slices"

	"fencepost/soak/rig/figures"
)

// allKinds are the chart's values of kind.
var allKinds = []string{"StatefulSet", "Deployment"}

// Options says what to run.
type Options struct {
	Steps       []string // in this order; install comes first, also if it is not listed
	Kinds       []string // each has a namespace with servers and applications of its own, and all run at the same time
	Binary      string   // Fencepost's static program; "": built from this module
	Packaging   string   // the folder with the Containerfile, the chart and the alert rules
	LastRelease bool     // whether the last release takes the place of Binary and Packaging
	OutDir      string   // for the logs and the report; "": none
}

// DefaultOptions do every step with both kinds.
func DefaultOptions() Options {
	return Options{Steps: stepNames(), Kinds: slices.Clone(allKinds), Packaging: "packaging", OutDir: "out/kubernetes"}
}

func (o Options) check() error {
	var wrong figures.Problems
	for _, name := range o.Steps {
		wrong.Unless(slices.Contains(stepNames(), name), "there is no step %q; the steps are %v", name, stepNames())
	}
	wrong.If(hasRepeats(o.Steps), "-steps names a step twice")
	wrong.If(len(o.Kinds) == 0, "-kinds is empty")
	for _, kind := range o.Kinds {
		wrong.Unless(slices.Contains(allKinds, kind), "there is no kind %q; the kinds are %v", kind, allKinds)
	}
	wrong.If(hasRepeats(o.Kinds), "-kinds names a kind twice")
	namesOwnBuild := o.Binary != "" || o.Packaging != DefaultOptions().Packaging
	wrong.If(o.LastRelease && namesOwnBuild, "-last-release cannot be combined with -binary or -packaging")
	return wrong.Err()
}

func hasRepeats(names []string) bool {
	distinct := slices.Compact(slices.Sorted(slices.Values(names)))
	return len(distinct) < len(names)
}
