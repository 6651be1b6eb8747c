package role

import (
	"slices"
	"strings"

	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
)

// An operator may revoke EXECUTE on any function. PostgreSQL checks the privilege even in a branch of CASE that it does not take, so a
// query can avoid a function only by not naming it. This file lists the functions that the identity queries can leave out. The remaining
// functions show whether a connection leads to the current primary, so no login succeeds without them.

// optionalQueryPart is a group of functions that an identity query can leave out. The columns that depend on them are then unknown.
type optionalQueryPart struct {
	functions []string
	// replacements substitutes placeholders for the expressions that call the functions.
	replacements *strings.Replacer
	// isNeededForElection is set if an election without this part could choose a server that has lost commits, or that was given up.
	isNeededForElection bool
}

// omittedColumnValue is the value of a column that was left out, where NULL would be an invalid answer.
const omittedColumnValue = "hidden"

const nullLSN = `NULL::pg_catalog.pg_lsn`

var optionalParts = []optionalQueryPart{
	{
		// This part needs no isNeededForElection. The election itself refuses a writable answer that has no system identifier, and says
		// why: see Observation.Lacks.
		functions:    []string{"pg_control_system"},
		replacements: strings.NewReplacer(systemIDColumn, `NULL`),
	},
	{
		functions:    []string{"pg_control_checkpoint", "pg_control_recovery"},
		replacements: strings.NewReplacer(controlTimeline, `NULL`),
	},
	{
		functions:    []string{"pg_show_all_settings"},
		replacements: strings.NewReplacer(readOnlySource, `'`+omittedColumnValue+`'`),
	},
	{
		functions:    []string{"pg_last_xact_replay_timestamp", "clock_timestamp"},
		replacements: strings.NewReplacer(replayAge, `NULL`),
	},
	{
		// These two functions are left out together. Without the WAL senders, a cascaded standby would seem to have chosen to follow a
		// promoted server.
		functions: []string{"pg_stat_get_wal_receiver", "pg_stat_get_wal_senders"},
		replacements: strings.NewReplacer(receiverPID, `NULL`, receivedTimeline, `NULL::pg_catalog.int4`,
			senderCount, `NULL`, senderCountIfAny, `NULL`),
	},
	{
		functions:           []string{"pg_postmaster_start_time"},
		replacements:        strings.NewReplacer(startColumn, ` '`+omittedColumnValue+`'`),
		isNeededForElection: true,
	},
	{
		// pg_walfile_name shows the current timeline for any position, so a dummy position is enough. The dummy is a subquery, because the
		// planner would call pg_walfile_name for a constant, and that call fails on a standby.
		functions: []string{"pg_current_wal_insert_lsn", "pg_current_wal_flush_lsn"},
		replacements: strings.NewReplacer(`pg_catalog.pg_current_wal_insert_lsn()`, `(SELECT '0/0'::pg_catalog.pg_lsn)`,
			`pg_catalog.pg_current_wal_flush_lsn()`, nullLSN),
		isNeededForElection: true,
	},
	{
		functions:           []string{"pg_last_wal_receive_lsn", "pg_last_wal_replay_lsn"},
		replacements:        strings.NewReplacer(`pg_catalog.pg_last_wal_receive_lsn()`, nullLSN, `pg_catalog.pg_last_wal_replay_lsn()`, nullLSN),
		isNeededForElection: true,
	},
	{
		functions:           []string{"txid_current_snapshot", "txid_snapshot_xmax", "txid_snapshot_xip"},
		replacements:        strings.NewReplacer(endedCount, `NULL::pg_catalog.int8`),
		isNeededForElection: true,
	},
}

// omissionCommentPrefix begins the SQL comment that is appended to a query for each denied function. The text of a query is therefore
// enough to find out which functions it lacks.
const omissionCommentPrefix = " /* without "

// optionalPartCalling returns the part that calls a function, and false if the function is not optional.
func optionalPartCalling(function string) (optionalQueryPart, bool) {
	for _, p := range optionalParts {
		if slices.Contains(p.functions, function) {
			return p, true
		}
	}
	return optionalQueryPart{}, false
}

// FallbackQuery returns the query to try next after a server has refused query with the given SQLSTATE and message. It returns "" if there
// is no fallback. Each fallback calls fewer functions than the query that it replaces, so a chain of fallbacks ends.
func FallbackQuery(query, code, message string) string {
	function := ownsql.DeniedFunction(query, message)
	part, isOptional := optionalPartCalling(function)
	isProbe := query == ProbeQuery || query == probeWithoutQuorum
	deniesQuorum := function == "pg_stat_get_activity" || strings.Contains(message, roleSettingsCatalog)
	switch {
	case query == ProbeQuery && code == pgerr.InsufficientPrivilege && deniesQuorum:
		return probeWithoutQuorum
	case isProbe && (pgerr.Unsupported(code) || isFileError(code)):
		return IdentityQuery
	case code == pgerr.InsufficientPrivilege && isOptional:
		return part.replacements.Replace(query) + omissionCommentPrefix + function + " */"
	case query == AuroraIdentityQuery && pgerr.Unsupported(code): // Aurora's manual does not promise pg_control_system().
		return AuroraQueryWithoutSystemID
	}
	return ""
}

// OmittedFunctions returns the denied functions that made FallbackQuery leave parts out of query.
func OmittedFunctions(query string) (functions []string) {
	for _, comment := range strings.Split(query, omissionCommentPrefix)[1:] {
		functions = append(functions, strings.TrimSuffix(comment, " */"))
	}
	return functions
}

// DeniedFunctionForElection returns one of the query's OmittedFunctions that a monitor needs for the election, or "" if there is none.
func DeniedFunctionForElection(query string) string {
	for _, function := range OmittedFunctions(query) {
		if part, _ := optionalPartCalling(function); part.isNeededForElection {
			return function
		}
	}
	return ""
}

// StandbyPositionQueryFor returns StandbyPositionQuery for a connection whose role may not call some functions. identityQuery is the
// FallbackQuery that the connection had to use, and shows which those are. The result leaves out the same functions, except those that
// return the WAL positions and the snapshot, which are the purpose of the query.
func StandbyPositionQueryFor(identityQuery string) string {
	query := StandbyPositionQuery
	for _, function := range OmittedFunctions(identityQuery) {
		if part, _ := optionalPartCalling(function); !part.isNeededForElection {
			query = part.replacements.Replace(query)
		}
	}
	return query
}

// IsAuroraDetectionDenied reports whether an error says that the role may not run DetectAuroraQuery. The server is then assumed to be plain
// PostgreSQL.
func IsAuroraDetectionDenied(code, message string) bool {
	return code == pgerr.InsufficientPrivilege && ownsql.DeniedFunction(DetectAuroraQuery, message) != ""
}
