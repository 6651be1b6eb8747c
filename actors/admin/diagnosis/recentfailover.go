package diagnosis

import (
	"fmt"
	"slices"
	"time"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/shard/lostcommits"
	"fencepost/actors/shard/story"
	"fencepost/internal/role"
	"fencepost/internal/senterrors"
)

// failoverErrorGrace is how long after an election errors are still attributed to the failover. Sessions on the old primary are ended in
// that time.
const failoverErrorGrace = 2 * time.Second

// findFailover reports the last failover while its old primary is missing, or while the errors that it has caused are remembered. A recent
// planned switchover that caused no errors gets only a notice.
func findFailover(d shardDiagnosis) {
	last := lastPrimaryChange(d.stories)
	if last == nil || last.To.Host != d.View.Elected {
		return
	}
	old := d.Host(role.Host(last.From.Host))
	if d.isAliasOfPrimary(&old) {
		return // Only the address has changed.
	}
	if slices.ContainsFunc(d.LostCommits, func(l lostcommits.Failover) bool { return l.OldPrimary == old.Host }) {
		return // The finding about lost commits covers this failover, and its steps must come first.
	}
	isSilent := (IsHostUnresponsive(&old) || old.Late) && !refusesMonitorLogin(&old)
	isMissing := isSilent && old.Last.Verdict.OutOfRecovery()
	hasCausedErrors := slices.ContainsFunc(d.run.Errors.Failures, func(e senterrors.Entry) bool { return errorDuringFailover(last, &e) })
	if !isMissing && !hasCausedErrors {
		return
	}
	if !hasCausedErrors && last.WasPlanned && d.now.Sub(last.Elected) < oldPrimaryReturnGrace {
		d.noteSwitchedOver(last)
		return
	}
	f := d.addFinding(UrgencyRecentlyOver, "has failed over to "+last.To.Host)
	f.relatedFailover = last
	f.addFact("%s at %s. %s", humanize.FailoverTitle(*last), humanize.TimeInUTC(last.Elected), humanize.FailoverClientImpact(*last))
	if !isMissing {
		f.addStep("Check that the application has recovered.")
		return
	}
	f.Urgency = UrgencyDegraded
	f.affectedNames = []string{last.From.Host}
	f.Headline += fmt.Sprintf(", and the old primary %s does not answer", old.Host)
	d.adviseOnUnresponsiveHost(f, &old)
}

// lastPrimaryChange returns the last of the stories in which the primary moved to another host, or nil.
func lastPrimaryChange(stories []story.Story) *story.Story {
	for i := range slices.Backward(stories) {
		if s := &stories[i]; s.To.Host != "" && s.To.Host != s.From.Host {
			return s
		}
	}
	return nil
}

// errorDuringFailover reports whether the error was sent to a client of the failover's shard during that failover. It returns false if
// failover is nil.
func errorDuringFailover(failover *story.Story, e *senterrors.Entry) bool {
	if failover == nil || e.Shard != failover.Shard {
		return false
	}
	// The first client can notice a crash a moment before the shard does.
	return e.At.After(failover.Began.Add(-time.Second)) && e.At.Before(failover.Elected.Add(failoverErrorGrace))
}
