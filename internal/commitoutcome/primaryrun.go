package commitoutcome

import (
	"strconv"

	"fencepost/internal/ownsql"
	"fencepost/internal/role"
)

// PrimaryRun identifies one run of a primary, from its start, promotion or crash recovery until the next one. Within such a run no
// transaction ID is given out twice.
type PrimaryRun struct {
	// StartedMicros is when the postmaster started, by its own clock. It stays the same when one of its processes crashes.
	StartedMicros int64
	Timeline      uint32
	// RecoveryEndLSN is the WAL position at which the server's promotion or its last crash recovery ended. It is 0 after a clean start.
	RecoveryEndLSN uint64
}

// HasSamePostmaster reports whether there was no restart and no failover between two runs. There may have been a recovery from the crash of
// one server process.
func (s PrimaryRun) HasSamePostmaster(other PrimaryRun) bool {
	return s.StartedMicros == other.StartedMicros && s.Timeline == other.Timeline
}

// primaryRunColumns is the select list that parsePrimaryRun reads. Its first column is NULL on a standby.
const primaryRunColumns = `CASE WHEN NOT pg_is_in_recovery() THEN left(pg_walfile_name(pg_current_wal_insert_lsn()), 8) END,` +
	` ` + startedMicros + `, coalesce(pg_last_wal_replay_lsn(), '0/0')`

const startedMicros = `(extract(epoch FROM pg_postmaster_start_time()) * 1000000)::bigint`

const primaryRunColumnCount = 3

// ReceiptSupportQuery finds out whether a connection can give receipts. It is sent once, before the first receipt. It tries to set the TCP
// timeouts for a held-back commit (HeldCommitTCPTimeouts) at a moment when an error does no harm. That also fills the server's caches while
// no statement_timeout applies.
//
// A receipt query runs under whichever role the client has taken. So this query also checks that PUBLIC may call the functions with which a
// receipt query checks its own privileges.
var ReceiptSupportQuery = ownsql.Prologue + ownsql.SetSafeSearchPath + `;` + KeepalivesAndUserTimeout.SetLocalQuery() + `;SELECT ` + primaryRunColumns + `, pg_backend_pid(),` +
	` has_schema_privilege('public', 'pg_catalog', 'usage')` +
	` AND has_function_privilege('public', 'has_function_privilege(oid, text)', 'execute')` +
	` AND has_function_privilege('public', 'current_setting(text)', 'execute'), current_setting('tcp_user_timeout')`

// ParseReceiptSupport parses the rows of ReceiptSupportQuery. pid is the process ID that the server reported at login. If the connection
// cannot give receipts, obstacle says why.
func ParseReceiptSupport(rows [][][]byte, pid uint32) (server PrimaryRun, limits HeldCommitTCPTimeouts, obstacle string) {
	if len(rows) != 1 || len(rows[0]) != primaryRunColumnCount+3 {
		return PrimaryRun{}, KeepalivesAndUserTimeout, "the server does not show its position in the WAL"
	}
	server, isPrimary := parsePrimaryRun(rows[0])
	process, isAllowed := string(rows[0][primaryRunColumnCount]), string(rows[0][primaryRunColumnCount+1])
	switch {
	case !isPrimary:
		return PrimaryRun{}, KeepalivesAndUserTimeout, "the server was not a primary when the connection was first used"
	case process != strconv.FormatUint(uint64(pid), 10):
		return PrimaryRun{}, KeepalivesAndUserTimeout, "another pooler is between Fencepost and the server"
	case isAllowed != "t":
		return PrimaryRun{}, KeepalivesAndUserTimeout, "PUBLIC may not call has_function_privilege() or current_setting()"
	}
	if string(rows[0][primaryRunColumnCount+2]) == "0" {
		limits = OnlyKeepalives
	}
	return server, limits, ""
}

func parsePrimaryRun(row [][]byte) (server PrimaryRun, ok bool) {
	timeline, timelineErr := strconv.ParseUint(string(row[0]), 16, 32)
	started, startedErr := strconv.ParseInt(string(row[1]), 10, 64)
	end, endErr := role.ParseLSN(string(row[2]))
	server = PrimaryRun{StartedMicros: started, Timeline: uint32(timeline), RecoveryEndLSN: end}
	return server, timelineErr == nil && startedErr == nil && endErr == nil
}
