package role

import (
	"slices"
	"strings"

	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
)

// An operator may revoke EXECUTE on any function. PostgreSQL checks that even in a branch of CASE that it does not take, so a query
// can do without a function only by not naming it. This file has what the identity queries can leave out. The rest shows whether a
// connection leads to the present primary, so no login goes without it.

// optionalPart is something that an identity query can leave unknown.
type optionalPart struct {
	functions []string
	// standIns replaces the expressions that call them.
	standIns *strings.Replacer
	// electionNeeds says that an election without it could choose a server that has lost commits, or was given up.
	electionNeeds bool
}

// hidden is the value of a column that was left out, where NULL would be an invalid answer.
const hidden = "hidden"

const noLSN = `NULL::pg_catalog.pg_lsn`

var optionalParts = []optionalPart{
	{
		// The election refuses an answer without this part by itself, and says why: see Observation.Lacks.
		functions: []string{"pg_control_system"},
		standIns:  strings.NewReplacer(systemIDColumn, `NULL`),
	},
	{
		functions: []string{"pg_control_checkpoint", "pg_control_recovery"},
		standIns:  strings.NewReplacer(controlTimeline, `NULL`),
	},
	{
		functions: []string{"pg_show_all_settings"},
		standIns:  strings.NewReplacer(readOnlySource, `'`+hidden+`'`),
	},
	{
		functions: []string{"pg_last_xact_replay_timestamp", "clock_timestamp"},
		standIns:  strings.NewReplacer(replayAge, `NULL`),
	},
	{
		// These go together. Without the senders, a cascaded standby would seem to have chosen to follow a promoted server.
		functions: []string{"pg_stat_get_wal_receiver", "pg_stat_get_wal_senders"},
		standIns: strings.NewReplacer(receiverPID, `NULL`, receivedTimeline, `NULL::pg_catalog.int4`,
			senderCount, `NULL`, senderCountIfAny, `NULL`),
	},
	{
		functions:     []string{"pg_postmaster_start_time"},
		standIns:      strings.NewReplacer(startColumn, ` '`+hidden+`'`),
		electionNeeds: true,
	},
	{
		// pg_walfile_name shows the present timeline for any position. The planner would call it for a constant, which fails on a standby.
		functions: []string{"pg_current_wal_insert_lsn", "pg_current_wal_flush_lsn"},
		standIns: strings.NewReplacer(`pg_catalog.pg_current_wal_insert_lsn()`, `(SELECT '0/0'::pg_catalog.pg_lsn)`,
			`pg_catalog.pg_current_wal_flush_lsn()`, noLSN),
		electionNeeds: true,
	},
	{
		functions:     []string{"pg_last_wal_receive_lsn", "pg_last_wal_replay_lsn"},
		standIns:      strings.NewReplacer(`pg_catalog.pg_last_wal_receive_lsn()`, noLSN, `pg_catalog.pg_last_wal_replay_lsn()`, noLSN),
		electionNeeds: true,
	},
	{
		functions:     []string{"txid_current_snapshot", "txid_snapshot_xmax", "txid_snapshot_xip"},
		standIns:      strings.NewReplacer(endedCount, `NULL::pg_catalog.int8`),
		electionNeeds: true,
	},
}

// omissionMark begins the comment that a query gets for each function that was refused. So its text alone says what it lacks.
const omissionMark = " /* without "

// partOf returns the part that calls a function, and false if the function is not optional.
func partOf(function string) (optionalPart, bool) {
	for _, p := range optionalParts {
		if slices.Contains(p.functions, function) {
			return p, true
		}
	}
	return optionalPart{}, false
}

// Fallback is the query for a server that has refused one with that SQLSTATE and message, or "" if there is none. Each fallback calls
// fewer functions than its query, so a chain of them ends.
func Fallback(query, code, message string) string {
	function := ownsql.DeniedFunction(query, message)
	part, isOptional := partOf(function)
	isProbe := query == ProbeQuery || query == probeWithoutQuorum
	deniesQuorum := function == "pg_stat_get_activity" || strings.Contains(message, roleSettings)
	switch {
	case query == ProbeQuery && code == pgerr.InsufficientPrivilege && deniesQuorum:
		return probeWithoutQuorum
	case isProbe && (pgerr.Unsupported(code) || isFileError(code)):
		return IdentityQuery
	case code == pgerr.InsufficientPrivilege && isOptional:
		return part.standIns.Replace(query) + omissionMark + function + " */"
	case query == AuroraQuery && pgerr.Unsupported(code): // Aurora's manual does not promise pg_control_system().
		return AuroraQueryNoControl
	}
	return ""
}

// Omitted returns the revoked functions that have led to a Fallback.
func Omitted(query string) (functions []string) {
	for _, comment := range strings.Split(query, omissionMark)[1:] {
		functions = append(functions, strings.TrimSuffix(comment, " */"))
	}
	return functions
}

// NeededForElection returns one of the Omitted functions that a monitor cannot do without, or "".
func NeededForElection(query string) string {
	for _, function := range Omitted(query) {
		if part, _ := partOf(function); part.electionNeeds {
			return function
		}
	}
	return ""
}

// ReplayQueryFor is ReplayQuery for a connection that needed that identity query. It keeps the positions, which it is about.
func ReplayQueryFor(identityQuery string) string {
	query := ReplayQuery
	for _, function := range Omitted(identityQuery) {
		if part, _ := partOf(function); !part.electionNeeds {
			query = part.standIns.Replace(query)
		}
	}
	return query
}

// DeniesAuroraCheck reports whether an error says that the role may not run AuroraCheck. The server is then taken for PostgreSQL.
func DeniesAuroraCheck(code, message string) bool {
	return code == pgerr.InsufficientPrivilege && ownsql.DeniedFunction(AuroraCheck, message) != ""
}
