package catalog

import (
	"strings"

	"fencepost/internal/sqltext"
)

// SystemMentions are the effects that correspond to sqltext.SystemMentions.
const SystemMentions = ListsPreparedStatements | ReportsProcessID | ListsProcesses | SignalsProcess

// mentionedSystemViews are fetched for their OIDs, by which a user's view refers to them.
var mentionedSystemViews = strings.Fields("pg_prepared_statements pg_stat_activity pg_locks")

// FlagsOfMentions translates the sqltext.SystemMentions among a text's traits into effects.
func FlagsOfMentions(traits sqltext.Traits) (flags EffectFlags) {
	if traits&sqltext.ListsPreparedStatements != 0 {
		flags |= ListsPreparedStatements
	}
	if traits&sqltext.ReportsProcessID != 0 {
		flags |= ReportsProcessID
	}
	if traits&sqltext.ListsProcesses != 0 {
		flags |= ListsProcesses
	}
	if traits&sqltext.SignalsProcess != 0 {
		flags |= SignalsProcess
	}
	return flags
}

func findSystemMentions(text []byte) EffectFlags {
	return FlagsOfMentions(sqltext.FindSystemMentions(text))
}
