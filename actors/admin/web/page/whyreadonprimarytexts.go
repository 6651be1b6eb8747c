package page

import "strings"

// readReasons maps each name in the column why_primary of SHOW READS to a description for the page.
var readReasons = map[string]string{
	"pinned":             "the session needed the primary",
	"pipeline":           "part of a pipeline",
	"serializable":       "a SERIALIZABLE transaction",
	"repeatable_read":    "a REPEATABLE READ transaction",
	"transaction_state":  "the transaction needed the primary",
	"catalog_due":        "a routine check of the catalog was due",
	"no_standby":         "no standby was usable",
	"no_primary":         "the primary was missing or unconfirmed",
	"no_position":        "WAL positions could not be compared",
	"no_answer":          "the servers reported their WAL positions too late",
	"timeline":           "no standby was known to follow the primary",
	"behind":             "no standby caught up in time",
	"stalled":            "the standbys kept lagging",
	"hidden_commit":      "a commit was waiting for a synchronous standby",
	"no_connection":      "no connection to a standby was available",
	"refused":            "failed on a standby",
	"conflict":           "a recovery conflict on a standby",
	"lost":               "the connection to a standby was lost",
	"defaults":           "the standby has other default settings",
	"collations":         "the standby may sort text differently",
	"clock":              "the standby's clock differs",
	"undescribed":        "the statement's columns could not be compared",
	"custom_setting":     "a custom setting differs on the standby",
	"transaction_time":   "needs the transaction's start time",
	"refused_before":     "a similar statement had failed on a standby",
	"no_catalog":         "the catalog had not been read yet",
	"unknown_object":     "uses a new, temporary or unknown object",
	"volatile_function":  "calls a volatile function",
	"server_state":       "reads the server's own state",
	"unreplicated_table": "reads an unlogged or foreign table",
	"sequence":           "uses a sequence",
	"locks":              "takes locks",
	"writes":             "writes data",
	"unreadable":         "the statement could not be analyzed",
	"comment":            "a comment asked for the primary",
	"several_statements": "several statements in one query",
}

// readReason is one entry of the column why_primary of SHOW READS. The page shows Name as a tooltip, so that users can search the manual
// for it.
type readReason struct{ Name, Words, Count string }

func parsePrimaryReadReasons(column string) (reasons []readReason) {
	for entry := range strings.SplitSeq(column, ", ") {
		if name, count, found := strings.Cut(entry, "="); found {
			reasons = append(reasons, readReason{name, readReasons[name], count})
		}
	}
	return reasons
}
