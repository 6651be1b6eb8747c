package ownsql

import "fmt"

// A mark is a shared advisory lock by which a server shows that a member of a fleet is connected to it. Every role can take one and
// sees it in pg_locks, on a standby too (docs/dev/decisions/0119-marks.md).

// markClass is the first key of every mark, "fenc" in ASCII.
const markClass = 0x66656e63

// MarkKeepalives make a server end the session about 22 s after the member's machine has vanished. Keepalives are not sent while an
// answer is unacknowledged, so that case needs tcp_user_timeout.
var MarkKeepalives = []Setting{
	{"tcp_keepalives_idle", "10"}, {"tcp_keepalives_interval", "4"}, {"tcp_keepalives_count", "3"}, {"tcp_user_timeout", "20s"},
}

// TakeMark returns true if the session has the mark from now on. pid is as for SessionSettings: behind a pooler it takes nothing.
func TakeMark(pid uint32, mark int32) string {
	return fmt.Sprintf("SELECT pg_catalog.pg_try_advisory_lock_shared(%d, %d) WHERE pg_catalog.pg_backend_pid() OPERATOR(pg_catalog.=) %d",
		markClass, mark, pid)
}

// ListMarks returns the marks in all databases of the server, as one text with spaces between them.
var ListMarks = fmt.Sprintf("%s; SELECT string_agg(objid::text, ' ') FROM pg_locks WHERE locktype = 'advisory' AND classid = '%d' AND objsubid = '2'",
	CatalogOnly, markClass)
