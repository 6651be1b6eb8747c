package main

import (
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"
)

// parallelRuns is the number of test processes that run side by side. A test that fails often waits for a timeout first.
const parallelRuns = 4

// tryNearest tries each mutant alone on the quick tests of its nearest package. That catches most of them, in seconds.
func tryNearest(packages []*testPackage, mutants []*mutant) error {
	var runs errgroup.Group
	runs.SetLimit(parallelRuns)
	for _, m := range mutants {
		if p := nearest(packages, m); p != nil {
			runs.Go(func() error { return p.try([]*mutant{m}, "-test.short", "-test.timeout=2m") })
		}
	}
	return runs.Wait()
}

// tryEverywhere tries the survivors on all packages. They are switched on together, so that the slow tests run once for all of them.
func tryEverywhere(packages []*testPackage, mutants []*mutant) error {
	for _, p := range packages {
		group := p.reachable(survivors(mutants))
		if len(group) == 0 {
			continue
		}
		logf("%s runs with %d of the %d survivors", p.folder, len(group), len(survivors(mutants)))
		if err := p.try(group, "-test.timeout=10m"); err != nil {
			return err
		}
	}
	return nil
}

// try runs the package's tests with the group switched on. After a failure it finds the mutants that cause it, and goes on without them.
func (p *testPackage) try(group []*mutant, flags ...string) error {
	var finished []string
	for len(group) > 0 {
		outcome, err := p.run(group, append(flags, without(finished))...)
		if err != nil || outcome.ok {
			return err
		}
		if len(outcome.suspects) == 0 {
			return p.blameWholePackage(group, flags)
		}
		finished = append(finished, outcome.passed...)

		caught, err := p.blame(outcome.suspects, group, flags)
		if err != nil {
			return err
		}
		if !caught {
			logf("%s: no single mutant makes %v fail, so that failure does not count", p.folder, outcome.suspects)
			for _, test := range outcome.suspects {
				finished = append(finished, functionOf(test))
			}
		}
		group = survivors(group)
	}
	return nil
}

// blame repeats the suspected tests until one of them catches a mutant.
func (p *testPackage) blame(suspects []string, group []*mutant, flags []string) (caught bool, err error) {
	for _, test := range suspects {
		r := repetition{p, test, append(slices.Clone(flags), only(test))}
		if err := r.findCauses(group); err != nil {
			return false, err
		}
		if len(survivors(group)) < len(group) {
			return true, nil
		}
	}
	return false, nil
}

// blameWholePackage handles a failure that belongs to no test, such as a panic in the set-up or a timeout.
func (p *testPackage) blameWholePackage(group []*mutant, flags []string) error {
	return repetition{p, "as a whole", flags}.findCauses(group)
}

// repetition is a test that has failed, with the flags that run it again.
type repetition struct {
	in    *testPackage
	test  string
	flags []string
}

// findCauses divides the group, and then each part with which the test fails again. A mutant is caught when it is such a part alone.
func (r repetition) findCauses(group []*mutant) error {
	failing, err := r.failingParts(group)
	if err != nil {
		return err
	}
	for _, part := range failing {
		if len(part) == 1 {
			part[0].caughtBy = fmt.Sprintf("%s %s", r.in.folder, r.test)
			logf("%s\n%12scaught by %s", part[0], "", part[0].caughtBy)
		} else if err := r.findCauses(part); err != nil {
			return err
		}
	}
	return nil
}

// failingParts repeats the test with each part of the group. One run without mutants goes beside those, and so bears the same load.
// If that run fails too, the test shows nothing.
func (r repetition) failingParts(group []*mutant) (failing [][]*mutant, _ error) {
	const maxParts = parallelRuns - 1
	parts := slices.Collect(slices.Chunk(group, (len(group)+maxParts-1)/maxParts))
	outcomes := make([]result, len(parts))
	var unchanged result
	var runs errgroup.Group
	runs.Go(func() (err error) {
		unchanged, err = r.in.run(nil, r.flags...)
		return err
	})
	for i, part := range parts {
		runs.Go(func() (err error) {
			outcomes[i], err = r.in.run(part, r.flags...)
			return err
		})
	}
	if err := runs.Wait(); err != nil {
		return nil, err
	}
	if !unchanged.ok {
		logf("%s: %s fails without mutants too", r.in.folder, r.test)
		return nil, nil
	}
	for i, part := range parts {
		if !outcomes[i].ok {
			failing = append(failing, part)
		}
	}
	return failing, nil
}
