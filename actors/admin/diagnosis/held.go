package diagnosis

import (
	"fmt"
	"slices"

	"fencepost/actors/admin/prose"
	"fencepost/actors/shard"
	"fencepost/internal/role"
)

// This file helps an operator to choose while a writable server is kept from the writes.

// barredCopy reports that the only writable server is one that must not be elected.
func (d shardDiagnosis) barredCopy() {
	f := d.addStop(Outage, fmt.Sprintf("has paused reads and writes, because the writable server %s may lack commits", d.Held.Candidate))
	f.fact("%s gets no writes: %s.", d.Held.Candidate, d.Held.Why)
	d.addHint(f)
	f.step("Save the data of the server that you give up before you rewind or rebuild it.")
}

// twoPrimaries reports a promotion beside a working primary.
func (d shardDiagnosis) twoPrimaries() {
	promoted := d.Held.Candidate
	old := "the old primary"
	if d.knowsOldPrimary() {
		old = string(d.Held.OldPrimary)
	}
	f := d.addStop(Outage, "has two primaries, so reads and writes are paused")
	f.fact("%s was promoted, and %s is still writable by direct connections.", promoted, old)
	if hint := d.hint(); hint != "" {
		f.fact("%s", hint)
	}
	if d.Held.Objection == role.ContestedAndStale {
		d.stalePromotion(f, old)
		return
	}
	f.fact("The promoted server takes over without your choice if %s.",
		endorsements(d.Row, "the old primary stops, turns read-only or is silent for too long (unhealthy_after)"))
	d.compareWrites(f)
	f.step("Find out who promoted %s, and pause %s. For now, do not stop or restart the old primary, cut it off or make it read-only.", promoted, theManager(d.Row))
	f.step("Take one of the next two steps. Commits that only the stopped server has will be missing. Save its data before you rewind or rebuild it.")
	f.step("Keep %s: stop %s, then run FORGET %s; on the admin console.", old, promoted, shard.InCommand(d.Name))
	f.step("Or switch to %[1]s: stop %[2]s, or run ACCEPT %[3]s; and then stop %[2]s.", promoted, old, shard.InCommand(d.Name))
}

// stalePromotion is the rest of twoPrimaries for a promoted server that the old primary's stop does not elect.
func (d shardDiagnosis) stalePromotion(f *Finding, old string) {
	promoted := d.Held.Candidate
	f.fact("%s lacks commits from well before its promotion.", promoted)
	f.fact("It takes over without your choice only if %s.", endorsements(d.Row, "the old primary becomes its standby"))
	d.compareWrites(f)
	f.step("Find out who promoted %s, and pause %s. Save the data of the server that you give up before you rewind or rebuild it.", promoted, theManager(d.Row))
	f.step("Keep %s: run FORGET %s; on the admin console.", old, shard.InCommand(d.Name))
	f.step("Or switch to %s and give up those commits: run ACCEPT %s; and then stop %s.", promoted, shard.InCommand(d.Name), old)
}

func (d shardDiagnosis) knowsOldPrimary() bool {
	return d.Held.OldPrimary != "" && d.Held.OldPrimary != d.Held.Candidate
}

// hint is that of SHOW SHARDS, without the part that a finding has better steps for.
func (d shardDiagnosis) hint() string {
	if d.Held.Contested() && d.View.HintTopic == shard.HintOfHold {
		return sourceHint(d.Row)
	}
	isAboutTheirPrimary := d.View.HintTopic == shard.HintOfOthersPrimary && d.lacksAddressOfPrimary()
	if isAboutTheirPrimary { // That hint offers FORGET for a server that is gone, but this one answers other members.
		return sourceHint(d.Row)
	}
	return hintBesidesStandbys(d.Row)
}

func (d shardDiagnosis) addHint(f *Finding) {
	if hint := d.hint(); hint != "" && !slices.Contains(f.Steps, hint) {
		f.step("%s", hint)
	}
}

// compareWrites says what each server has written that the other one lacks.
func (d shardDiagnosis) compareWrites(f *Finding) {
	promoted := d.Host(d.Held.Candidate).Last
	// A crash recovery since the promotion makes this position too late, so the sizes are lower bounds.
	fork := max(promoted.Recovered, d.HoldStart.Candidate.Recovered)
	if d.knowsOldPrimary() {
		old := d.Host(d.Held.OldPrimary).Last
		first := d.HoldStart.OldPrimary
		// The promoted server's count includes all that it has replayed, so it reveals the old primary's commits just before the hold.
		replayed := d.HoldStart.Candidate.Ended
		if replayed != 0 && replayed < old.Ended {
			first.Ended = replayed
		}
		f.fact("The old primary %s %s. %s", d.Held.OldPrimary, walSince(fork, old), transactionsSince(first, old))
	}
	f.fact("The promoted server %s %s. %s", d.Held.Candidate, walSince(fork, promoted), transactionsSince(d.HoldStart.Candidate, promoted))
}

func walSince(fork uint64, last role.Observation) string {
	switch {
	case fork == 0 || last.LSN < fork:
		return "has written an unknown amount of WAL since the two diverged"
	case last.LSN == fork:
		return "was not seen to write WAL since the two diverged"
	}
	return fmt.Sprintf("has written at least %s of WAL since the two diverged", prose.Bytes(last.LSN-fork))
}

// transactionsSince tells clients' work from the WAL that an idle server writes too. It gives no number, because the
// server's count includes subtransactions.
func transactionsSince(first, last role.Observation) string {
	switch {
	case first.Ended == 0 || last.Ended == 0:
		return "Whether that includes commits is unknown."
	case last.Ended > first.Ended:
		return "It has committed or rolled back writes that the other server lacks."
	}
	return fmt.Sprintf("It has committed no write since %s; earlier ones are unknown.", prose.UTC(first.Answered))
}
