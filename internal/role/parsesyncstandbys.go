package role

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// quorumColumns are the two columns that parseQuorum reads. The first is synchronous_standby_names. If that setting is set on a primary,
// the second has a line for each WAL sender. Every role can see a sender's process ID and name, but its state and position need
// pg_read_all_stats.
const quorumColumns = `, ` + standbyNamesIfAllCommitsWait + `, (SELECT pg_catalog.string_agg(` +
	`pg_catalog.format('%s,%s,%s,%s', w.pid, w.sync_state, w.write_lsn, a.application_name), E'\n')` +
	` FROM pg_catalog.pg_stat_get_wal_senders() AS w LEFT JOIN pg_catalog.pg_stat_get_activity(w.pid) AS a ON true` +
	` WHERE NOT server.in_recovery AND ` + standbyNamesExpr + ` OPERATOR(pg_catalog.<>) '')`

// standbyNamesIfAllCommitsWait is an SQL expression for a primary's synchronous_standby_names. It is NULL on a standby, and if the setting
// is empty. It is also NULL if some role or database is configured to commit without waiting for a standby, because a client may then have
// been told of a commit that no standby has.
const standbyNamesIfAllCommitsWait = `CASE WHEN server.in_recovery OR ` + standbyNamesExpr + ` OPERATOR(pg_catalog.=) '' THEN NULL` +
	` WHEN NOT EXISTS (SELECT FROM pg_catalog.` + roleSettingsCatalog + ` AS r, pg_catalog.unnest(r.setconfig) AS s` +
	` WHERE s OPERATOR(pg_catalog.~*) '^synchronous_commit=(off|local|false|no|0)$') THEN ` + standbyNamesExpr + ` END`

const roleSettingsCatalog = "pg_db_role_setting"

const standbyNamesExpr = `pg_catalog.current_setting('synchronous_standby_names')`

// SyncQuorum describes which standbys can confirm the commits of a primary with synchronous replication. It is immutable.
type SyncQuorum struct {
	// Needed is how many standbys must confirm a commit. It is at least 1.
	Needed  int
	Senders []WALSender
}

// WALSender is the primary's end of the connection of a standby, a subscriber or a backup tool.
type WALSender struct {
	PID string
	// IsNamed is set if synchronous_standby_names lists this sender, by name or with "*". It is also set if the sender has no name.
	IsNamed bool
	// MayConfirm is set if IsNamed is set, unless the primary reports the sender's sync_state as "potential" or "async".
	MayConfirm bool
	// Written is the WAL position that the receiving end has reported as written. It is 0 if the role may not see the position, and before
	// the first report.
	Written uint64
}

// The forms of synchronous_standby_names are "a, b", "2 (a, b)", "FIRST 2 (a, b)" and "ANY 2 (a, b)". Case matters nowhere.
var (
	standbyCountPattern = regexp.MustCompile(`(?s)^\s*(?:first|any)?\s*(\d+)\s*\((.*)`)
	standbyNamePattern  = regexp.MustCompile(`"((?:[^"]|"")*)"|([^\s,()"]+)`)
)

func parseStandbyNames(setting string) (needed int, names []string) {
	needed, list := 1, strings.ToLower(setting)
	if m := standbyCountPattern.FindStringSubmatch(list); m != nil {
		list = m[2]
		if n, err := strconv.Atoi(m[1]); err == nil {
			needed = max(n, 1)
		}
	}
	for _, m := range standbyNamePattern.FindAllStringSubmatch(list, -1) {
		names = append(names, strings.ReplaceAll(m[1], `""`, `"`)+m[2])
	}
	return needed, names
}

// parseQuorum reads the two quorumColumns.
func parseQuorum(setting, senders string) (*SyncQuorum, error) {
	needed, names := parseStandbyNames(setting)
	q := &SyncQuorum{Needed: needed}
	for line := range strings.Lines(senders) {
		fields := strings.SplitN(strings.TrimSuffix(line, "\n"), ",", 4)
		if len(fields) != 4 {
			return nil, fmt.Errorf("identity: %q is not a WAL sender", clip([]byte(line)))
		}
		state, written, name := fields[1], fields[2], strings.ToLower(fields[3])
		s := WALSender{PID: fields[0]}
		s.IsNamed = name == "" || slices.Contains(names, "*") || slices.Contains(names, name) // a process that is ending has no name
		s.MayConfirm = s.IsNamed && state != "potential" && state != "async"
		if lsn, err := ParseLSN(written); err == nil {
			s.Written = lsn
		}
		q.Senders = append(q.Senders, s)
	}
	return q, nil
}
