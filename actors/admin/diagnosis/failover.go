package diagnosis

import (
	"fmt"
	"slices"
	"time"

	"fencepost/actors/admin/prose"
	"fencepost/actors/shard/lost"
	"fencepost/actors/shard/story"
	"fencepost/internal/role"
	"fencepost/internal/senterrors"
)

// aftermath is how long after an election errors still count as the failover's. Sessions on the old primary are ended in that time.
const aftermath = 2 * time.Second

// findFailover reports the last failover while its old primary is missing, or while the errors that it has caused are remembered.
func findFailover(d shardDiagnosis) {
	last := lastMove(d.stories)
	if last == nil || last.To.Host != d.View.Elected {
		return
	}
	old := d.Host(role.Host(last.From.Host))
	if d.isAliasOfPrimary(&old) {
		return // Only the address has changed.
	}
	if slices.ContainsFunc(d.LostCommits, func(l lost.Failover) bool { return l.From == old.Host }) {
		return // That finding tells of the failover, and its steps must come first.
	}
	isSilent := (IsSilent(&old) || old.Late) && !refusesProbe(&old)
	isMissing := isSilent && old.Last.Verdict.OutOfRecovery()
	hasCausedErrors := slices.ContainsFunc(d.check.Errors.Failures, func(e senterrors.Entry) bool { return happenedIn(last, &e) })
	if !isMissing && !hasCausedErrors {
		return
	}
	if !hasCausedErrors && last.WasPlanned && d.now.Sub(last.Elected) < oldPrimaryReturnsIn {
		d.noteSwitchedOver(last)
		return
	}
	f := d.add(Past, "has failed over to "+last.To.Host)
	f.during = last
	f.fact("%s at %s. %s", prose.Title(*last), prose.UTC(last.Elected), prose.Summary(*last))
	if !isMissing {
		f.step("Check that the application has recovered.")
		return
	}
	f.Urgency = Degraded
	f.names = []string{last.From.Host}
	f.Headline += fmt.Sprintf(", and the old primary %s does not answer", old.Host)
	d.adviseOnSilentHost(f, &old)
}

// lastMove returns the last story in which writes went to another host, or nil.
func lastMove(stories []story.Story) *story.Story {
	for i := range slices.Backward(stories) {
		if s := &stories[i]; s.To.Host != "" && s.To.Host != s.From.Host {
			return s
		}
	}
	return nil
}

// happenedIn reports whether a client of the shard got an error during a failover, which may be nil.
func happenedIn(failover *story.Story, e *senterrors.Entry) bool {
	if failover == nil || e.Shard != failover.Shard {
		return false
	}
	// The first client can notice a crash a moment before the shard does.
	return e.At.After(failover.Began.Add(-time.Second)) && e.At.Before(failover.Elected.Add(aftermath))
}
