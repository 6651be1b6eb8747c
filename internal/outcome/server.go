package outcome

import (
	"strconv"

	"fencepost/internal/ownsql"
	"fencepost/internal/role"
)

// Server identifies one run of a primary, from its start, promotion or crash recovery until the next one. Within such a run no
// transaction ID is given out twice.
type Server struct {
	// StartedMicros is when the postmaster started, by its own clock. It stays the same when one of its processes crashes.
	StartedMicros int64
	Timeline      uint32
	// RecoveryEnd is where its promotion or its last crash recovery ended in the WAL. It is 0 after a clean start.
	RecoveryEnd uint64
}

// HasSamePostmaster reports whether no restart and no failover lies between two runs. The crash of one process may.
func (s Server) HasSamePostmaster(other Server) bool {
	return s.StartedMicros == other.StartedMicros && s.Timeline == other.Timeline
}

// serverColumns are read by parseServer. The first one is NULL on a standby.
const serverColumns = `CASE WHEN NOT pg_is_in_recovery() THEN left(pg_walfile_name(pg_current_wal_insert_lsn()), 8) END,` +
	` ` + startedMicros + `, coalesce(pg_last_wal_replay_lsn(), '0/0')`

const startedMicros = `(extract(epoch FROM pg_postmaster_start_time()) * 1000000)::bigint`

const serverColumnCount = 3

// ServerQuery is sent once on a connection, before its first receipt. It tries the Limits where an error does no harm, which also fills
// the server's caches while no statement_timeout applies. A receipt runs under whichever role the client has taken, so every role must
// be allowed what the receipt needs to check its own privileges.
var ServerQuery = ownsql.Prologue + ownsql.CatalogOnly + `;` + AllLimits.Query() + `;SELECT ` + serverColumns + `, pg_backend_pid(),` +
	` has_schema_privilege('public', 'pg_catalog', 'usage')` +
	` AND has_function_privilege('public', 'has_function_privilege(oid, text)', 'execute')` +
	` AND has_function_privilege('public', 'current_setting(text)', 'execute'), current_setting('tcp_user_timeout')`

// ReadServer takes the rows of ServerQuery. pid is the process that the server named at login. If the connection can give no receipts,
// the obstacle says why.
func ReadServer(rows [][][]byte, pid uint32) (server Server, limits Limits, obstacle string) {
	if len(rows) != 1 || len(rows[0]) != serverColumnCount+3 {
		return Server{}, AllLimits, "the server does not show its position in the WAL"
	}
	server, isPrimary := parseServer(rows[0])
	process, isAllowed := string(rows[0][serverColumnCount]), string(rows[0][serverColumnCount+1])
	switch {
	case !isPrimary:
		return Server{}, AllLimits, "the server was not a primary when the connection was first used"
	case process != strconv.FormatUint(uint64(pid), 10):
		return Server{}, AllLimits, "another pooler is between Fencepost and the server"
	case isAllowed != "t":
		return Server{}, AllLimits, "PUBLIC may not call has_function_privilege() or current_setting()"
	}
	if string(rows[0][serverColumnCount+2]) == "0" {
		limits = OnlyKeepalives
	}
	return server, limits, ""
}

func parseServer(row [][]byte) (server Server, ok bool) {
	timeline, timelineErr := strconv.ParseUint(string(row[0]), 16, 32)
	started, startedErr := strconv.ParseInt(string(row[1]), 10, 64)
	end, endErr := role.ParseLSN(string(row[2]))
	server = Server{StartedMicros: started, Timeline: uint32(timeline), RecoveryEnd: end}
	return server, timelineErr == nil && startedErr == nil && endErr == nil
}
