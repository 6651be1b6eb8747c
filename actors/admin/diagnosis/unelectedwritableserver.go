package diagnosis

import (
	"fmt"
	"slices"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/shard"
	"fencepost/internal/role"
)

// This file has the findings that help an operator to choose a primary while Fencepost withholds writes from a writable server.

// reportBarredCopy reports that the only writable server is one that must not be elected.
func (d shardDiagnosis) reportBarredCopy() {
	f := d.addBlockingFinding(UrgencyOutage, fmt.Sprintf("has paused reads and writes, because the writable server %s may lack commits", d.Held.Candidate))
	f.addFact("%s gets no writes: %s.", d.Held.Candidate, d.Held.Why)
	d.addHint(f)
	f.addStep("Save the data of the server that you give up before you rewind or rebuild it.")
}

// reportTwoPrimaries reports that a standby was promoted while the old primary is still writable.
func (d shardDiagnosis) reportTwoPrimaries() {
	promoted := d.Held.Candidate
	old := "the old primary"
	if d.knowsOldPrimary() {
		old = string(d.Held.OldPrimary)
	}
	f := d.addBlockingFinding(UrgencyOutage, "has two primaries, so reads and writes are paused")
	f.addFact("%s was promoted, and %s is still writable by direct connections.", promoted, old)
	if hint := d.hint(); hint != "" {
		f.addFact("%s", hint)
	}
	if d.Held.Objection == role.ContestedAndLacksCommits {
		d.adviseOnStalePromotion(f, old)
		return
	}
	f.addFact("The promoted server takes over without your choice if %s.",
		automaticElectionConditions(d.Row, "the old primary stops, turns read-only or is silent for too long (unhealthy_after)"))
	d.describeDivergedWrites(f)
	f.addStep("Find out who promoted %s, and pause %s. For now, do not stop or restart the old primary, cut it off or make it read-only.", promoted, clusterManagerPhrase(d.Row))
	f.addStep("Take one of the next two steps. Commits that only the stopped server has will be missing. Save its data before you rewind or rebuild it.")
	f.addStep("Keep %s: stop %s, then run FORGET %s; on the admin console.", old, promoted, shard.InCommand(d.Name))
	f.addStep("Or switch to %[1]s: stop %[2]s, or run ACCEPT %[3]s; and then stop %[2]s.", promoted, old, shard.InCommand(d.Name))
}

// adviseOnStalePromotion completes the finding of reportTwoPrimaries if the promoted server lacks commits from well before its promotion.
// Stopping the old primary does not get such a server elected.
func (d shardDiagnosis) adviseOnStalePromotion(f *Finding, old string) {
	promoted := d.Held.Candidate
	f.addFact("%s lacks commits from well before its promotion.", promoted)
	f.addFact("It takes over without your choice only if %s.", automaticElectionConditions(d.Row, "the old primary becomes its standby"))
	d.describeDivergedWrites(f)
	f.addStep("Find out who promoted %s, and pause %s. Save the data of the server that you give up before you rewind or rebuild it.", promoted, clusterManagerPhrase(d.Row))
	f.addStep("Keep %s: run FORGET %s; on the admin console.", old, shard.InCommand(d.Name))
	f.addStep("Or switch to %s and give up those commits: run ACCEPT %s; and then stop %s.", promoted, shard.InCommand(d.Name), old)
}

func (d shardDiagnosis) knowsOldPrimary() bool {
	return d.Held.OldPrimary != "" && d.Held.OldPrimary != d.Held.Candidate
}

// hint returns the shard's hint from SHOW SHARDS. It leaves out the parts for which a finding has better steps.
func (d shardDiagnosis) hint() string {
	if d.Held.OldPrimaryStillWrites() && d.View.HintTopic == shard.HintOfHold {
		return sourceHint(d.Row)
	}
	isAboutTheirPrimary := d.View.HintTopic == shard.HintOfOthersPrimary && d.lacksAddressOfPrimary()
	if isAboutTheirPrimary { // The view's hint offers FORGET in case the server is gone, but the server still answers other members.
		return sourceHint(d.Row)
	}
	return primaryOrMonitorHint(d.Row)
}

func (d shardDiagnosis) addHint(f *Finding) {
	if hint := d.hint(); hint != "" && !slices.Contains(f.Steps, hint) {
		f.addStep("%s", hint)
	}
}

// describeDivergedWrites adds facts about what the old primary and the promoted server have each written since they diverged.
func (d shardDiagnosis) describeDivergedWrites(f *Finding) {
	promoted := d.Host(d.Held.Candidate).Last
	// The position at which recovery ended stands in for the fork. After a crash recovery that followed the promotion, it lies past the
	// real fork. The reported sizes are therefore lower bounds.
	fork := max(promoted.Recovered, d.HoldStart.Candidate.Recovered)
	if d.knowsOldPrimary() {
		old := d.Host(d.Held.OldPrimary).Last
		first := d.HoldStart.OldPrimary
		// The promoted server's count of ended transactions includes all that it has replayed. Comparing with that count therefore also
		// reveals the old primary's commits from just before the hold.
		replayed := d.HoldStart.Candidate.Ended
		if replayed != 0 && replayed < old.Ended {
			first.Ended = replayed
		}
		f.addFact("The old primary %s %s. %s", d.Held.OldPrimary, describeWALSinceFork(fork, old), describeTransactionsSince(first, old))
	}
	f.addFact("The promoted server %s %s. %s", d.Held.Candidate, describeWALSinceFork(fork, promoted), describeTransactionsSince(d.HoldStart.Candidate, promoted))
}

func describeWALSinceFork(fork uint64, last role.Observation) string {
	switch {
	case fork == 0 || last.LSN < fork:
		return "has written an unknown amount of WAL since the two diverged"
	case last.LSN == fork:
		return "was not seen to write WAL since the two diverged"
	}
	return fmt.Sprintf("has written at least %s of WAL since the two diverged", humanize.Bytes(last.LSN-fork))
}

// describeTransactionsSince returns a sentence that says whether a server has ended any writing transaction between two observations. That
// distinguishes clients' work from the WAL that even an idle server writes. The sentence gives no number, because the server's count
// includes subtransactions.
func describeTransactionsSince(first, last role.Observation) string {
	switch {
	case first.Ended == 0 || last.Ended == 0:
		return "Whether that includes commits is unknown."
	case last.Ended > first.Ended:
		return "It has committed or rolled back writes that the other server lacks."
	}
	return fmt.Sprintf("It has committed no write since %s; earlier ones are unknown.", humanize.TimeInUTC(first.Answered))
}
