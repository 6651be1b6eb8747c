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
		since := prose.UTC(l.Since)
		if l.Earlier {
			since += ", and earlier ones too,"
		}
		f.fact("%s is missing at least %s of WAL of the old primary %s, from position %s on timeline %d. "+
			"Transactions that were committed on %s since %s may be missing.", l.To, prose.Bytes(l.Bytes), l.From, l.Position(), l.Timeline, l.From, since)
		save := d.howToSave(l)
		if !slices.Contains(f.Steps, save) {
			f.step("%s", save)
		}
		dumps = append(dumps, fmt.Sprintf("pg_waldump -p pg_wal -t %d -s %s", l.Timeline, l.Position()))
		commands = append(commands, acknowledgeCommand(d.Name, l))
	}
	f.step("To check what is missing, run %s in the saved directory: it lists the commits and the changed blocks. "+
		"An error about an invalid record length marks the normal end of the WAL. If it lists no COMMIT, nothing was lost. "+
		"To read the rows, start a copy of that directory with archive_mode = off and copies of its tablespaces, where no client can reach it.", strings.Join(dumps, " or "))
	f.step("When the data is saved, resume %s, and end this warning on the admin console: %s;", theManager(d.Row), strings.Join(commands, "; "))
}

// howToSave is the first step for an old primary. It depends on what that server has become, since it must not be stopped if it is
// the primary again.
func (d shardDiagnosis) howToSave(l lost.Failover) string {
	old := l.From
	i := slices.IndexFunc(d.Hosts, func(h shard.HostRow) bool { return h.Host == old })
	if i >= 0 && hasReturned(&d.Hosts[i], l) {
		return fmt.Sprintf("Save what is left of the old primary's data: its WAL archive, backups and disk snapshots, and any standby that is left behind. "+
			"%s has been in service again, so it has probably been rewound or rebuilt.", old)
	}
	return fmt.Sprintf("Save the old primary's data: first pause %s, so that it cannot rewind or rebuild that server. "+
		"Then stop PostgreSQL on %s if it runs (in immediate mode, which removes no WAL), and copy its data directory with pg_wal and tablespaces. "+
		"It may have the only copy of these commits.", theManager(d.Row), old)
}

// hasReturned reports whether the old primary of a failover has been a primary or a working standby since.
func hasReturned(h *shard.HostRow, l lost.Failover) bool {
	follows := HostRole(h) == roleStandby && h.Lag.Measured && h.Lag.Astray == ""
	return h.Elected || follows || h.Last.Timeline > l.Timeline
}

// acknowledgeCommand is the command for a failover, as an operator can paste it.
func acknowledgeCommand(shardName string, f lost.Failover) string {
	return fmt.Sprintf("ACKNOWLEDGE %s '%s'", shard.InCommand(shardName), f.Position())
}
