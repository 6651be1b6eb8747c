package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/shard"
	"fencepost/actors/shard/lostcommits"
)

// findLostCommits reports the failovers that may have lost commits, and that no operator has acknowledged.
func findLostCommits(d shardDiagnosis) {
	if len(d.LostCommits) == 0 {
		return
	}
	failovers := "a failover"
	if len(d.LostCommits) > 1 {
		failovers = humanize.CountWithNoun(len(d.LostCommits), "failover")
	}
	f := d.addFinding(UrgencyDataAtRisk, "may have lost commits in "+failovers)
	var dumps, commands []string
	for _, l := range d.LostCommits {
		f.affectedNames = append(f.affectedNames, string(l.OldPrimary))
		f.addFact("%s", describeLostCommits(l))
		save := d.saveOldPrimaryAdvice(l)
		if !slices.Contains(f.Steps, save) {
			f.addStep("%s", save)
		}
		dumps = append(dumps, fmt.Sprintf("pg_waldump -p pg_wal -t %d -s %s", l.Timeline, l.ForkLSNText()))
		commands = append(commands, acknowledgeCommand(d.Name, l))
	}
	f.addStep("To check what is missing, run %s in the saved directory: it lists the commits and the changed blocks. "+
		"An error about an invalid record length marks the normal end of the WAL. If it lists no COMMIT, nothing was lost, provided that it lists other records. "+
		"If it lists no record, that directory lacks the WAL, so try the old primary's WAL archive. "+
		"To read the rows, start a copy of that directory with archive_mode = off and copies of its tablespaces, where no client can reach it.", strings.Join(dumps, " or "))
	f.addStep("When the data is saved, resume %s, and end this warning on the admin console: %s;", clusterManagerPhrase(d.Row), strings.Join(commands, "; "))
}

func describeLostCommits(l lostcommits.Failover) string {
	successor, old := string(l.NewPrimary), "the old primary "+string(l.OldPrimary)
	if l.OldPrimary == l.NewPrimary {
		successor, old = "The new primary at "+string(l.NewPrimary), "the old primary that had this address"
	}
	since := humanize.TimeInUTC(l.Since)
	if l.MayIncludeEarlier {
		since += ", and earlier ones too,"
	}
	return fmt.Sprintf("%s is missing at least %s of WAL of %s, from position %s on timeline %d. "+
		"Transactions that were committed on the old primary since %s may be missing.", successor, humanize.Bytes(l.LostBytes), old, l.ForkLSNText(), l.Timeline, since)
}

// saveOldPrimaryAdvice returns the first step after a failover with lost commits, which is to save the old primary's data. Fencepost knows
// a server only by its address. If that address is in service again, the old primary may have been rewound, or it may be intact while the
// address has moved. The step must be safe in both cases.
func (d shardDiagnosis) saveOldPrimaryAdvice(l lostcommits.Failover) string {
	const stopAndCopy = "(in immediate mode, which removes no WAL), and copy its data directory with pg_wal and tablespaces. " +
		"It may have the only copy of these commits."
	pause := fmt.Sprintf("Save the old primary's data: first pause %s, so that it cannot rewind or rebuild that server.", clusterManagerPhrase(d.Row))
	if !d.isAddressInService(l) {
		return fmt.Sprintf("%s Then stop PostgreSQL on %s if it runs %s", pause, l.OldPrimary, stopAndCopy)
	}
	return fmt.Sprintf("%s A server at %s has been in service since the failover. Do not stop a server that is in service. "+
		"That address may have moved, so find the old primary's own machine. If that server is out of service, shut it down %s "+
		"If it is in service or gone, save its WAL archive, backups and disk snapshots, and any standby that is left behind.", pause, l.OldPrimary, stopAndCopy)
}

// isAddressInService reports whether the old primary's address is in use again. That is so if the server there is the failover's new
// primary, is elected, follows the primary as a standby, or has reported a later timeline.
func (d shardDiagnosis) isAddressInService(l lostcommits.Failover) bool {
	h := d.Host(l.OldPrimary)
	follows := HostRoleLabel(&h) == roleStandby && h.Lag.Measured && h.Lag.Astray == ""
	return l.OldPrimary == l.NewPrimary || h.Elected || follows || h.Last.Timeline > l.Timeline
}

// acknowledgeCommand returns the ACKNOWLEDGE command for a failover, in a form that an operator can paste.
func acknowledgeCommand(shardName string, f lostcommits.Failover) string {
	return fmt.Sprintf("ACKNOWLEDGE %s '%s'", shard.InCommand(shardName), f.ForkLSNText())
}
