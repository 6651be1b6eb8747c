package commitoutcome

import (
	"fmt"
	"strings"
)

// HeldCommitTCPTimeouts selects the TCP timeouts that are set on a server while Fencepost holds back a commit. They make the server end the
// session, and so release its locks, if Fencepost's machine does not answer for 20 seconds. They last until the transaction ends, and
// stricter values are left unchanged (docs/dev/decisions/0088-a-held-commit-does-no-harm.md).
type HeldCommitTCPTimeouts uint8

// The sets of timeouts.
const (
	KeepalivesAndUserTimeout HeldCommitTCPTimeouts = iota
	// OnlyKeepalives is for a server that has no tcp_user_timeout, and would log a line for each attempt to set it.
	OnlyKeepalives
)

var keepalives = []string{capSettingSQL("tcp_keepalives_idle", 10), capSettingSQL("tcp_keepalives_interval", 2)}

// SetLocalQuery returns a query that sets the timeouts until the end of the transaction, and returns no row. The query does nothing if the
// role may not call set_config(), or if the extension set_user is loaded, which sometimes refuses that call. It avoids SET LOCAL, which
// would log a warning outside a transaction block.
func (l HeldCommitTCPTimeouts) SetLocalQuery() string {
	rows := strings.Join(keepalives, ", ")
	if l == KeepalivesAndUserTimeout {
		rows += ", " + capSettingSQL("tcp_user_timeout", 20000) // no keepalive is sent while the receipt is unacknowledged
	}
	return `SELECT FROM (VALUES ` + rows + `) AS limits WHERE ` + hasExecutePrivilegeSQL("set_config") +
		` AND pg_catalog.current_setting('set_user.block_alter_system', true) IS NULL OFFSET 3`
}

// capSettingSQL returns a VALUES row for HeldCommitTCPTimeouts.SetLocalQuery that sets a setting to limit, unless its value is already between 1
// and limit. The TCP settings show their values without a unit, and 0 for no limit.
func capSettingSQL(setting string, limit int) string {
	const format = `(CASE WHEN NOT pg_catalog.current_setting('%[1]s')::integer OPERATOR(pg_catalog.<@) '[1,%[2]d]'::pg_catalog.int4range` +
		` THEN pg_catalog.set_config('%[1]s', '%[2]d', true) END)`
	return fmt.Sprintf(format, setting, limit)
}
