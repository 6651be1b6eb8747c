package connectcheck

import (
	"fmt"
	"slices"
	"strings"

	"fencepost/internal/config"
)

// monitorLoggingAdvice says how to keep the monitor out of the log of a server that records every query. It returns "" if no server does.
// The advice names no existing role, because the monitor often logs in as an application whose statements must stay in the log.
func monitorLoggingAdvice(s *config.Shard, attempts []*loginAttempt) string {
	logged := filter(attempts, func(v *loginAttempt) bool {
		isProbed := v.monitoredShard == s && !v.hasRoleAny
		return isProbed && (v.settings.logsAllStatements || v.settings.auditsReads)
	})
	if len(logged) == 0 {
		return ""
	}
	var commands []string
	if slices.ContainsFunc(logged, func(v *loginAttempt) bool { return v.settings.logsAllStatements }) {
		commands = append(commands, "ALTER ROLE that_role SET log_statement = 'mod';")
	}
	if slices.ContainsFunc(logged, func(v *loginAttempt) bool { return v.settings.auditsReads }) {
		commands = append(commands, "ALTER ROLE that_role SET pgaudit.log = 'write, role, ddl';")
	}
	return fmt.Sprintf("%s logs each query of the monitor, one or more a second. To leave them out, set monitor_user to a role that nothing "+
		"else uses. As a superuser on the primary, run %s Then restart Fencepost", logged[0].host, strings.Join(commands, " "))
}
