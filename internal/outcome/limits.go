package outcome

import (
	"fmt"
	"strings"
)

// Limits make a server end the session, and so its locks, if our machine does not answer for 20 seconds while it holds back a commit.
// They are settings that last until the transaction ends. Stricter ones stay (docs/dev/decisions/0088-a-held-commit-does-no-harm.md).
type Limits uint8

// The limits.
const (
	AllLimits Limits = iota
	// OnlyKeepalives is for a server that has no tcp_user_timeout, and would log a line for each attempt to set it.
	OnlyKeepalives
)

var keepalives = []string{lowerTo("tcp_keepalives_idle", 10), lowerTo("tcp_keepalives_interval", 2)}

// Query applies the limits, and returns no row. It does nothing if the role may not call set_config(), or if the extension set_user is
// loaded, which refuses that call at times. SET LOCAL would put a warning into the log outside a transaction block.
func (l Limits) Query() string {
	rows := strings.Join(keepalives, ", ")
	if l == AllLimits {
		rows += ", " + lowerTo("tcp_user_timeout", 20000) // no keepalive is sent while the receipt is unacknowledged
	}
	return `SELECT FROM (VALUES ` + rows + `) AS limits WHERE ` + mayCall("set_config") +
		` AND pg_catalog.current_setting('set_user.block_alter_system', true) IS NULL OFFSET 3`
}

// lowerTo is a row of Limits.Query. These settings show their values without a unit, and 0 for no limit.
func lowerTo(setting string, limit int) string {
	const format = `(CASE WHEN NOT pg_catalog.current_setting('%[1]s')::integer OPERATOR(pg_catalog.<@) '[1,%[2]d]'::pg_catalog.int4range` +
		` THEN pg_catalog.set_config('%[1]s', '%[2]d', true) END)`
	return fmt.Sprintf(format, setting, limit)
}
