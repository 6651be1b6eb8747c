package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"fencepost/actors/admin/prose"
	"fencepost/actors/shard"
	"fencepost/actors/shard/lost"
)

// findLostCommits reports the failovers that no operator has acknowledged.
func findLostCommits(d shardDiagnosis) {
	if len(d.LostCommits) == 0 {
		return
	}
	failovers := "a failover"
	if len(d.LostCommits) > 1 {
		failovers = prose.Count(len(d.LostCommits), "failover")
	}
	f := d.add(DataAtRisk, "may have lost commits in "+failovers)
	var dumps, commands []string
	for _, l := range d.LostCommits {
		f.names = append(f.names, string(l.From))
		f.fact("%s", describeLoss(l))
		save := d.howToSave(l)
		if !slices.Contains(f.Steps, save) {
			f.step("%s", save)
		}
		dumps = append(dumps, fmt.Sprintf("pg_waldump -p pg_wal -t %d -s %s", l.Timeline, l.Position()))
		commands = append(commands, acknowledgeCommand(d.Name, l))
	}
	f.step("To check what is missing, run %s in the saved directory: it lists the commits and the changed blocks. "+
		"An error about an invalid record length marks the normal end of the WAL. If it lists no COMMIT, nothing was lost, provided that it lists other records. "+
		"If it lists no record, that directory lacks the WAL, so try the old primary's WAL archive. "+
		"To read the rows, start a copy of that directory with archive_mode = off and copies of its tablespaces, where no client can reach it.", strings.Join(dumps, " or "))
	f.step("When the data is saved, resume %s, and end this warning on the admin console: %s;", theManager(d.Row), strings.Join(commands, "; "))
}

func describeLoss(l lost.Failover) string {
	successor, old := string(l.To), "the old primary "+string(l.From)
	if l.From == l.To {
		successor, old = "The new primary at "+string(l.To), "the old primary that had this address"
	}
	since := prose.UTC(l.Since)
	if l.Earlier {
		since += ", and earlier ones too,"
	}
	return fmt.Sprintf("%s is missing at least %s of WAL of %s, from position %s on timeline %d. "+
		"Transactions that were committed on the old primary since %s may be missing.", successor, prose.Bytes(l.Bytes), old, l.Position(), l.Timeline, since)
}

// howToSave is the first step for an old primary. Fencepost knows a server only by its address. If that address is in service again, the
// old primary may have been rewound, or it may be intact while the address has moved. The step must be safe in both cases.
func (d shardDiagnosis) howToSave(l lost.Failover) string {
	const stopAndCopy = "(in immediate mode, which removes no WAL), and copy its data directory with pg_wal and tablespaces. " +
		"It may have the only copy of these commits."
	pause := fmt.Sprintf("Save the old primary's data: first pause %s, so that it cannot rewind or rebuild that server.", theManager(d.Row))
	if !d.isAddressInService(l) {
		return fmt.Sprintf("%s Then stop PostgreSQL on %s if it runs %s", pause, l.From, stopAndCopy)
	}
	return fmt.Sprintf("%s A server at %s has been in service since the failover. Do not stop a server that is in service. "+
		"That address may have moved, so find the old primary's own machine. If that server is out of service, shut it down %s "+
		"If it is in service or gone, save its WAL archive, backups and disk snapshots, and any standby that is left behind.", pause, l.From, stopAndCopy)
}

// isAddressInService reports whether a primary or a working standby has answered at the old primary's address since the failover.
func (d shardDiagnosis) isAddressInService(l lost.Failover) bool {
	h := d.Host(l.From)
	follows := HostRole(&h) == roleStandby && h.Lag.Measured && h.Lag.Astray == ""
	return l.From == l.To || h.Elected || follows || h.Last.Timeline > l.Timeline
}

// acknowledgeCommand is the command for a failover, as an operator can paste it.
func acknowledgeCommand(shardName string, f lost.Failover) string {
	return fmt.Sprintf("ACKNOWLEDGE %s '%s'", shard.InCommand(shardName), f.Position())
}
