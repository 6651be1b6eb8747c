package role

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// quorumColumns has synchronous_standby_names and, if that is set on a primary, a line for each WAL sender. Every role sees a sender's
// process and name. Its state and position need pg_read_all_stats.
const quorumColumns = `, ` + standbyNamesForAll + `, (SELECT pg_catalog.string_agg(` +
	`pg_catalog.format('%s,%s,%s,%s', w.pid, w.sync_state, w.write_lsn, a.application_name), E'\n')` +
	` FROM pg_catalog.pg_stat_get_wal_senders() AS w LEFT JOIN pg_catalog.pg_stat_get_activity(w.pid) AS a ON true` +
	` WHERE NOT server.in_recovery AND ` + standbyNames + ` OPERATOR(pg_catalog.<>) '')`

// standbyNamesForAll is NULL if the commits of some role or database do not wait. A client may then have been told of any commit.
const standbyNamesForAll = `CASE WHEN server.in_recovery OR ` + standbyNames + ` OPERATOR(pg_catalog.=) '' THEN NULL` +
	` WHEN NOT EXISTS (SELECT FROM pg_catalog.` + roleSettings + ` AS r, pg_catalog.unnest(r.setconfig) AS s` +
	` WHERE s OPERATOR(pg_catalog.~*) '^synchronous_commit=(off|local|false|no|0)$') THEN ` + standbyNames + ` END`

const roleSettings = "pg_db_role_setting"

const standbyNames = `pg_catalog.current_setting('synchronous_standby_names')`

// Quorum says who can confirm the commits of a primary with synchronous replication. It is immutable.
type Quorum struct {
	// Needed is how many standbys must confirm a commit. It is at least 1.
	Needed  int
	Senders []Sender
}

// Sender is the primary's end of the connection of a standby, a subscriber or a backup tool.
type Sender struct {
	PID string
	// IsNamed is set if synchronous_standby_names lists it.
	IsNamed bool
	// MayConfirm is IsNamed, unless the primary says that the sender is only a substitute at present.
	MayConfirm bool
	// Written is how much WAL the other end has reported. It is 0 if the role may not see that, and before the first report.
	Written uint64
}

// The forms of synchronous_standby_names are "a, b", "2 (a, b)", "FIRST 2 (a, b)" and "ANY 2 (a, b)". Case matters nowhere.
var (
	countedList = regexp.MustCompile(`(?s)^\s*(?:first|any)?\s*(\d+)\s*\((.*)`)
	listedName  = regexp.MustCompile(`"((?:[^"]|"")*)"|([^\s,()"]+)`)
)

func parseStandbyNames(setting string) (needed int, names []string) {
	needed, list := 1, strings.ToLower(setting)
	if m := countedList.FindStringSubmatch(list); m != nil {
		list = m[2]
		if n, err := strconv.Atoi(m[1]); err == nil {
			needed = max(n, 1)
		}
	}
	for _, m := range listedName.FindAllStringSubmatch(list, -1) {
		names = append(names, strings.ReplaceAll(m[1], `""`, `"`)+m[2])
	}
	return needed, names
}

// parseQuorum reads the two quorumColumns.
func parseQuorum(setting, senders string) (*Quorum, error) {
	needed, names := parseStandbyNames(setting)
	q := &Quorum{Needed: needed}
	for line := range strings.Lines(senders) {
		fields := strings.SplitN(strings.TrimSuffix(line, "\n"), ",", 4)
		if len(fields) != 4 {
			return nil, fmt.Errorf("identity: %q is not a WAL sender", clip([]byte(line)))
		}
		state, written, name := fields[1], fields[2], strings.ToLower(fields[3])
		s := Sender{PID: fields[0]}
		s.IsNamed = name == "" || slices.Contains(names, "*") || slices.Contains(names, name) // a process that is ending has no name
		s.MayConfirm = s.IsNamed && state != "potential" && state != "async"
		if lsn, err := ParseLSN(written); err == nil {
			s.Written = lsn
		}
		q.Senders = append(q.Senders, s)
	}
	return q, nil
}
