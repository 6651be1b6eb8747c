package matrix

import (
	"fmt"
	"slices"

	"fencepost/soak/matrix/arm"
	"fencepost/soak/matrix/world"
	"fencepost/soak/rig/figures"
)

// resolvable are the events after which resolve_commits must know every outcome.
var resolvable = []string{world.KindCrash, world.KindFreeze, world.KindPartition, world.KindSwitchover}

// unproved are the reasons why a run says too little about resolve_commits.
func (r *Report) unproved(o *Options) (all figures.Problems) {
	if o.InFlight && slices.Contains(o.Arms, arm.Resolve) {
		commits := r.sum(arm.Resolve, o.Events...).commits
		all.If(commits.Found == 0 || commits.NotFound == 0, "%s: %s: a run needs both outcomes", arm.Resolve, describeCommits(commits))
	}
	if slices.Contains(o.Arms, arm.StatusControl) {
		isCaught := r.sum(arm.StatusControl, o.Events...).LostLate > 0
		all.Unless(isCaught, "%s was not caught at a wrong answer: it needs -in-flight and the event crash", arm.StatusControl)
	}
	return all
}

func describeCommits(c arm.Commits) string {
	return fmt.Sprintf("unanswered commits found %d, not found %d, left unknown %d", c.Found, c.NotFound, c.Unknown)
}
