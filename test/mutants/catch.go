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
			finished = append(finished, outcome.suspects...)
			finished = slices.DeleteFunc(finished, func(test string) bool { return test != functionOf(test) })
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

// findCauses marks each mutant with which alone the test fails again. A test that also fails without mutants catches none.
func (r repetition) findCauses(group []*mutant) error {
	unchanged, err := r.in.run(nil, r.flags...)
	if err != nil {
		return err
	}
	if !unchanged.ok {
		logf("%s: %s fails without mutants too", r.in.folder, r.test)
		return nil
	}
	return r.narrow(group)
}

// narrow divides the group, and then each part with which the test fails.
func (r repetition) narrow(group []*mutant) error {
	var runs errgroup.Group
	partSize := (len(group) + parallelRuns - 1) / parallelRuns
	for part := range slices.Chunk(group, partSize) {
		runs.Go(func() error {
			outcome, err := r.in.run(part, r.flags...)
			if err != nil || outcome.ok {
				return err
			}
			if len(part) > 1 {
				return r.narrow(part)
			}
			part[0].caughtBy = fmt.Sprintf("%s %s", r.in.folder, r.test)
			logf("%s\n%12scaught by %s", part[0], "", part[0].caughtBy)
			return nil
		})
	}
	return runs.Wait()
}
