package matrix

import (
	"fmt"
	"slices"
	"strings"

	"fencepost/soak/matrix/arm"
	"fencepost/soak/matrix/world"
	"fencepost/soak/rig/figures"
)

var (
	// resolvable are the events after which resolve_commits must know every outcome.
	resolvable = []string{world.KindCrash, world.KindLate, world.KindFreeze, world.KindPartition, world.KindSwitchover}
	// partlyResolvable are those after which an outcome may stay unknown for one of the listedReasons. They lose no acknowledged write,
	// whatever the run's kind of replication.
	partlyResolvable = []string{world.KindCrashBackend, world.KindCrashInPlace, world.KindQuorum}
)

// listedReasons has words from the DETAIL of an 08007, each with the words by which docs/resolve-commits.md lists that case.
var listedReasons = map[string]string{
	"no synchronous standby has confirmed that":                         "The wait ends",
	"the transaction is still open on the server":                       "The wait ends",
	"has not seen its promotion":                                        "The wait ends",
	"the server has restarted, and may have given out":                  "The primary restarted in place",
	"Fencepost has not seen the promotion":                              "Fencepost did not see the promotion",
	"the present primary is not known to continue the WAL":              "a second server also acted as the primary",
	"there was more than one promotion":                                 "that could be another transaction with the same ID",
	"the new primary was not seen to receive this part of the WAL from": "that could be another transaction with the same ID",
}

func isListed(reason string) bool {
	for words := range listedReasons {
		if strings.Contains(reason, words) {
			return true
		}
	}
	return false
}

// offencesOfResolving are what a cell of an arm with resolve_commits must not show.
func (c *Cell) offencesOfResolving(set settings) (all figures.Problems) {
	r := c.Result
	none := func(n int, what string) { all.If(n > 0, "%d %s", n, what) }
	mustKnowAll := slices.Contains(resolvable, c.Event)
	if !mustKnowAll && !slices.Contains(partlyResolvable, c.Event) {
		return nil
	}
	none(r.LostLate, "writes lost that were acknowledged when the old primary was gone")
	none(r.UnknownChecks, "health checks were told that they may have committed")
	if set.Mode != Transaction {
		return all
	}
	none(r.FailedConnects, "failed connects")
	if mustKnowAll {
		none(r.Unknown, "errors that leave the outcome unknown")
		none(r.AutocommitErrors, "errors in autocommit")
		return all
	}
	for _, reason := range figures.Ranked(r.Reasons) {
		all.Unless(isListed(reason), "%d outcomes are unknown for a reason that is not listed: %s", r.Reasons[reason], reason)
	}
	return all
}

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
