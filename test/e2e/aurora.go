package e2e

import (
	"fmt"
	"strings"
)

// AsAurora makes a group answer as Aurora's manual says: its instances list each other, and WAL functions fail. Its storage and its
// restarts are not imitated. The instances are named prefix-0 and so on.
func (g *Group) AsAurora(prefix string) {
	g.T.Helper()
	var ids []string
	for i, n := range g.Nodes {
		ids = append(ids, fmt.Sprintf("%s-%d", prefix, i))
		Must(g.T, n.Configure(map[string]string{"aurora.self": ids[i]}))
	}
	g.Roster(ids...)
	for _, db := range []string{"postgres", g.DB} {
		Must(g.T, g.Node.ExecIn(g.T.Context(), db,
			`CREATE FUNCTION pg_catalog.aurora_db_instance_identifier() RETURNS varchar LANGUAGE sql AS $$SELECT current_setting('aurora.self')::varchar$$`,
			`CREATE FUNCTION pg_catalog.aurora_replica_status(OUT server_id text, OUT session_id text, OUT replica_lag_in_msec real, OUT last_update_timestamp timestamptz)
			RETURNS SETOF record LANGUAGE plpgsql AS $$BEGIN
				IF current_database() <> 'postgres' THEN RAISE LOG 'status asked by a pool'; END IF;
				RETURN QUERY SELECT id, CASE WHEN id = current_setting('aurora.self') AND NOT pg_is_in_recovery() THEN 'MASTER_SESSION_ID' ELSE 'uuid' END,
					15::real, CASE WHEN id <> current_setting('aurora.self') THEN now() END
					FROM unnest(string_to_array(current_setting('aurora.all'), ' ')) id;
			END$$`,
			`ALTER FUNCTION pg_last_wal_receive_lsn() RENAME TO old_receive`,
			`CREATE FUNCTION pg_catalog.pg_last_wal_receive_lsn() RETURNS pg_lsn LANGUAGE plpgsql AS $$BEGIN RAISE feature_not_supported; END$$`))
	}
	Must(g.T, g.Cluster.CatchUp(g.T.Context()))
}

// Roster sets the instances that all servers list.
func (g *Group) Roster(ids ...string) {
	for _, n := range g.Nodes {
		Must(g.T, n.Configure(map[string]string{"aurora.all": strings.Join(ids, " ")}))
	}
}
