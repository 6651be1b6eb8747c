package role

import (
	"slices"
	"strings"
)

// Amazon Aurora needs its own queries, because it has no WAL to ask about: it has no timeline and no comparable LSN.
const (
	// DetectAuroraQuery returns one row with one boolean, which is true on Aurora and false on PostgreSQL. It fails on neither.
	DetectAuroraQuery = `SELECT pg_catalog.to_regprocedure('pg_catalog.aurora_replica_status()') IS NOT NULL`

	// AuroraIdentityQuery is the identity query for Aurora. A server is the writer if aurora_replica_status() on that server lists it as
	// the writer, and it is not in recovery. A reader's lag comes from its own row in aurora_replica_status().
	AuroraIdentityQuery = auroraHead + systemIDColumn + auroraTail

	// AuroraQueryWithoutSystemID is like AuroraIdentityQuery, but returns NULL for the system identifier.
	AuroraQueryWithoutSystemID = auroraHead + `NULL` + auroraTail

	// AuroraRecheckQuery renews a proof of Aurora's writer without aurora_replica_status(): see Identity.MatchesAuroraRecheckRow.
	AuroraRecheckQuery = `SELECT pg_catalog.pg_is_in_recovery(), pg_catalog.current_setting('default_transaction_read_only')`
)

const (
	auroraHead = `WITH self AS MATERIALIZED (SELECT pg_catalog.pg_is_in_recovery() AS in_recovery,` +
		` pg_catalog.aurora_db_instance_identifier() AS id),` +
		` status AS MATERIALIZED (SELECT server_id, session_id, replica_lag_in_msec, last_update_timestamp FROM pg_catalog.aurora_replica_status())` +
		` SELECT 'aurora', self.in_recovery OR NOT EXISTS (SELECT FROM status WHERE server_id OPERATOR(pg_catalog.=) self.id AND session_id OPERATOR(pg_catalog.=) 'MASTER_SESSION_ID'),` +
		readOnlyColumns + ` `

	// instanceExistsCondition leaves out deleted instances. Aurora keeps their rows and stops updating them. Amazon's own drivers also drop
	// a row after 300 s. The writer and the queried instance exist whatever their rows say, and the queried instance's row may have no
	// timestamp.
	instanceExistsCondition = `last_update_timestamp IS NULL` +
		` OR last_update_timestamp OPERATOR(pg_catalog.>=) (pg_catalog.now() OPERATOR(pg_catalog.-) '300 seconds'::pg_catalog.interval)` +
		` OR session_id OPERATOR(pg_catalog.=) 'MASTER_SESSION_ID'` +
		` OR server_id OPERATOR(pg_catalog.=) self.id`

	auroraTail = `, self.id, (SELECT pg_catalog.string_agg(server_id, ' ' ORDER BY server_id) FROM status WHERE ` + instanceExistsCondition + `), NULL,` +
		` (SELECT (pg_catalog.max(replica_lag_in_msec) OPERATOR(pg_catalog.*) 1000)::bigint FROM status WHERE server_id OPERATOR(pg_catalog.=) self.id AND session_id OPERATOR(pg_catalog.<>) 'MASTER_SESSION_ID'),` +
		` NULL, pg_catalog.pg_backend_pid(),` + startColumn + `, NULL, NULL, NULL FROM self`
)

// MatchesAuroraRecheckRow reports whether the result row of AuroraRecheckQuery confirms id. Both must show a server out of recovery, and
// they must agree on whether it is read-only by default.
func (id Identity) MatchesAuroraRecheckRow(row [][]byte) bool {
	readOnly := "off"
	if id.ReadOnlySource != "" {
		readOnly = "on"
	}
	return !id.InRecovery && len(row) == 2 && string(row[0]) == "f" && string(row[1]) == readOnly
}

// AuroraInstances is what an Aurora instance reports about the instances of its cluster. It is zero for PostgreSQL. A cloned cluster has
// the same system identifier as its origin, but different instances. The members of a fleet do not share this value with each other.
type AuroraInstances struct {
	Self string // the name of the instance that was queried
	// All has the names of the cluster's instances that are not deleted, separated by spaces. It is a string so that an Observation stays
	// comparable.
	All string
}

// Names returns the names of the cluster's instances.
func (r AuroraInstances) Names() []string { return strings.Fields(r.All) }

// Contains reports whether the named instance belongs to the cluster.
func (r AuroraInstances) Contains(instance string) bool { return slices.Contains(r.Names(), instance) }
