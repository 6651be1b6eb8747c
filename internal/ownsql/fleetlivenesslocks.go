package ownsql

import "fmt"

// A liveness lock is a shared advisory lock that shows that a member of a fleet is connected to the server. Every role can take such a lock
// and can see it in pg_locks, even on a standby (docs/dev/decisions/0119-marks.md).

// livenessLockClass is the first key of every liveness lock, "fenc" in ASCII.
const livenessLockClass = 0x66656e63

// LivenessLockKeepalives are the settings that make a server end a session, and so release its liveness lock, about 22 s after the member's
// machine has vanished. Keepalives are not sent while an answer is unacknowledged, so that case needs tcp_user_timeout.
var LivenessLockKeepalives = []Setting{
	{"tcp_keepalives_idle", "10"}, {"tcp_keepalives_interval", "4"}, {"tcp_keepalives_count", "3"}, {"tcp_user_timeout", "20s"},
}

// TakeLivenessLockQuery returns a query that tries to take a liveness lock for the session. The query returns true if it has succeeded. pid
// is the process ID that the server reported at login. If another process runs the query, a pooler is in between, and no lock is taken.
func TakeLivenessLockQuery(pid uint32, lockKey int32) string {
	return fmt.Sprintf("SELECT pg_catalog.pg_try_advisory_lock_shared(%d, %d) WHERE pg_catalog.pg_backend_pid() OPERATOR(pg_catalog.=) %d",
		livenessLockClass, lockKey, pid)
}

// ListLivenessLocksQuery returns the keys of the liveness locks in all databases of the server, as one text with spaces between them.
var ListLivenessLocksQuery = fmt.Sprintf("%s; SELECT string_agg(objid::text, ' ') FROM pg_locks WHERE locktype = 'advisory' AND classid = '%d' AND objsubid = '2'",
	SetSafeSearchPath, livenessLockClass)
