package monitor

import (
	"testing"

	"fencepost/internal/role"
	"fencepost/soak/rig/pgcluster"
)

// Aurora keeps the row of a deleted instance, and stops updating it.
func TestAuroraDeletedInstances(t *testing.T) {
	t.Parallel()
	c := cluster(t, pgcluster.Options{Version: "15", Conf: map[string]string{"allow_system_table_mods": "on"}})
	must(t, c.Primary().Exec(t.Context(),
		`CREATE FUNCTION pg_catalog.aurora_db_instance_identifier() RETURNS varchar LANGUAGE sql AS $$SELECT 'asked'::varchar$$`,
		`CREATE FUNCTION pg_catalog.aurora_replica_status(OUT server_id text, OUT session_id text, OUT replica_lag_in_msec float8, OUT last_update_timestamp timestamptz)
		RETURNS SETOF record LANGUAGE sql AS $$VALUES
			('asked', 'uuid', 1::float8, now() - interval '1 hour'),
			('deleted', 'uuid', 1, now() - interval '301 seconds'),
			('late', 'uuid', 1, now() - interval '299 seconds'),
			('undated', 'uuid', 1, NULL),
			('writer', 'MASTER_SESSION_ID', NULL, now() - interval '1 hour')$$`))
	s := watch(t, config(c.Primary()))
	defer s.stop()
	o := find[*Observed](t, s, "observation", nil)
	if want := (role.AuroraInstances{Self: "asked", All: "asked late undated writer"}); o.Roster != want {
		t.Errorf("%+v, want %+v", o.Roster, want)
	}
}
