package role

import (
	"slices"
	"strings"
)

// Amazon Aurora has no WAL of its own to ask about: no timeline, no comparable LSN.
const (
	// AuroraCheck tells Aurora from PostgreSQL: one row with one boolean. It fails on neither.
	AuroraCheck = `SELECT pg_catalog.to_regprocedure('pg_catalog.aurora_replica_status()') IS NOT NULL`

	// AuroraQuery is its identity query. The writer is the server that says so of itself in aurora_replica_status() and is not in
	// recovery. The row for the reader asked gives the lag.
	AuroraQuery = auroraHead + systemIDColumn + auroraTail

	// AuroraQueryNoControl leaves the system identifier unknown.
	AuroraQueryNoControl = auroraHead + `NULL` + auroraTail

	// BriefQuery renews a proof of Aurora's writer without aurora_replica_status(): see Identity.Unchanged.
	BriefQuery = `SELECT pg_catalog.pg_is_in_recovery(), pg_catalog.current_setting('default_transaction_read_only')`
)

const (
	auroraHead = `WITH self AS MATERIALIZED (SELECT pg_catalog.pg_is_in_recovery() AS in_recovery,` +
		` pg_catalog.aurora_db_instance_identifier() AS id),` +
		` status AS MATERIALIZED (SELECT server_id, session_id, replica_lag_in_msec, last_update_timestamp FROM pg_catalog.aurora_replica_status())` +
		` SELECT 'aurora', self.in_recovery OR NOT EXISTS (SELECT FROM status WHERE server_id OPERATOR(pg_catalog.=) self.id AND session_id OPERATOR(pg_catalog.=) 'MASTER_SESSION_ID'),` +
		readOnlyColumns + ` `

	// instanceExists leaves out deleted instances. Aurora keeps their rows and stops updating them; Amazon's own drivers drop a row
	// after 300 s, too. The writer and the instance that answers exist whatever their rows say, and the latter's may have no timestamp.
	instanceExists = `last_update_timestamp IS NULL` +
		` OR last_update_timestamp OPERATOR(pg_catalog.>=) (pg_catalog.now() OPERATOR(pg_catalog.-) '300 seconds'::pg_catalog.interval)` +
		` OR session_id OPERATOR(pg_catalog.=) 'MASTER_SESSION_ID'` +
		` OR server_id OPERATOR(pg_catalog.=) self.id`

	auroraTail = `, self.id, (SELECT pg_catalog.string_agg(server_id, ' ' ORDER BY server_id) FROM status WHERE ` + instanceExists + `), NULL,` +
		` (SELECT (pg_catalog.max(replica_lag_in_msec) OPERATOR(pg_catalog.*) 1000)::bigint FROM status WHERE server_id OPERATOR(pg_catalog.=) self.id AND session_id OPERATOR(pg_catalog.<>) 'MASTER_SESSION_ID'),` +
		` NULL, pg_catalog.pg_backend_pid(),` + startColumn + `, NULL, NULL, NULL FROM self`
)

// Unchanged reports whether the row of BriefQuery agrees with the identity of a server out of recovery.
func (id Identity) Unchanged(row [][]byte) bool {
	readOnly := "off"
	if id.ReadOnlySource != "" {
		readOnly = "on"
	}
	return !id.InRecovery && len(row) == 2 && string(row[0]) == "f" && string(row[1]) == readOnly
}

// Roster is what an instance of Aurora says of its cluster; zero for PostgreSQL. A clone has the system identifier of its origin, and
// other instances. Members of a fleet do not tell it each other.
type Roster struct {
	Self string // the instance that was asked
	All  string // the cluster's that are not deleted, with blanks between them: an Observation stays comparable
}

// Instances are those of All.
func (r Roster) Instances() []string { return strings.Fields(r.All) }

// Lists reports whether an instance is one of the cluster's.
func (r Roster) Lists(instance string) bool { return slices.Contains(r.Instances(), instance) }
