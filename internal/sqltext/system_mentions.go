package sqltext

import "bytes"

// SystemMentions are the traits that FindSystemMentions reports.
const SystemMentions = ListsPreparedStatements | ReportsProcessID | ListsProcesses | SignalsProcess

const backendPID = "pg_backend_pid"

// traitOfSystemName has the system views and functions that show or address a server connection itself, which clients share.
var traitOfSystemName = map[string]Traits{
	"pg_prepared_statements": ListsPreparedStatements,
	"pg_prepared_statement":  ListsPreparedStatements,
	backendPID:               ReportsProcessID,
	cancelBackend:            SignalsProcess,
	terminateBackend:         SignalsProcess,

	"pg_stat_activity":         ListsProcesses,
	"pg_stat_get_activity":     ListsProcesses,
	"pg_stat_get_backend_pid":  ListsProcesses,
	"pg_locks":                 ListsProcesses,
	"pg_lock_status":           ListsProcesses,
	"pg_blocking_pids":         ListsProcesses,
	"pg_stat_replication":      ListsProcesses,
	"pg_stat_subscription":     ListsProcesses,
	"pg_stat_wal_receiver":     ListsProcesses,
	"pg_replication_slots":     ListsProcesses,
	"pg_stat_progress_vacuum":  ListsProcesses,
	"pg_stat_progress_analyze": ListsProcesses,
}

// FindSystemMentions returns those of SystemMentions whose view or function a text names. It does not tokenize the text, so that it also
// finds a name in dynamic SQL and in any procedural language.
func FindSystemMentions(text []byte) (found Traits) {
	for end := 0; ; {
		n := bytes.IndexByte(text[end:], '_')
		if n < 0 {
			return found
		}
		start := end + n - len("pg")
		end = skipClass(text, end+n, letter|digit)
		if start < 0 || !equalsLower(text[start:start+len("pg")], "pg") {
			continue
		}
		var b NameBuffer
		trait := traitOfSystemName[string(LowerInPlace(b[:copy(b[:], text[start:end])]))]
		if trait != ReportsProcessID || !endsInNotEqual(text[:start]) {
			found |= trait
		}
	}
}

// endsInNotEqual recognizes the beginning of pid <> pg_backend_pid(), which uses the process ID without showing it.
func endsInNotEqual(before []byte) bool {
	before = bytes.TrimRight(bytes.TrimSuffix(before, []byte("pg_catalog.")), " \t\r\n")
	return bytes.HasSuffix(before, []byte("<>")) || bytes.HasSuffix(before, []byte("!="))
}
