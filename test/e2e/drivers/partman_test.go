package drivers

import (
	"fmt"
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// pg_partman's functions change search_path in dynamic SQL, and change it back. The pool has one connection and every client stays
// connected, so a single pinned client would block the next.
func TestDriverPartman(t *testing.T) {
	if !Full {
		t.Skip("needs pg_partman: make test-drivers")
	}
	t.Parallel()
	pgcluster.NeedExactly(t, "15") // Only the system's version has the extension.
	for _, hasCatalog := range []bool{true, false} {
		t.Run(fmt.Sprint("catalog=", hasCatalog), func(t *testing.T) {
			t.Parallel()
			settings := []string{"default_pool_size = 1", `catalog_interval = "1h"`, `lastval_wait = "0s"`}
			if !hasCatalog {
				settings = append(settings, "max_catalog_bytes = 1")
			}
			l := NewLab(t, "15", settings...)
			l.SQL("CREATE SCHEMA partman", "CREATE EXTENSION pg_partman SCHEMA partman",
				"GRANT ALL ON SCHEMA partman, public TO PUBLIC", "GRANT ALL ON ALL TABLES IN SCHEMA partman TO PUBLIC")
			neighbour := MustLogin(t, l.Transaction())
			neighbour.Does(t, "CREATE TABLE events (id int NOT NULL) PARTITION BY RANGE (id)")
			if hasCatalog {
				l.KnowsCatalog(neighbour)
			}
			for i, step := range []struct{ sql, partitions string }{
				{"SELECT partman.create_parent('public.events', 'id', 'native', '10', p_premake := 2)", "3"},
				{"INSERT INTO events VALUES (25); SELECT partman.run_maintenance()", "5"},
				{"INSERT INTO events VALUES (100); SELECT partman.partition_data_id('public.events')", "6"},
				{"CALL partman.run_maintenance_proc()", "8"},
				{"SELECT partman.drop_partition_id('public.events', 75, p_keep_table := false)", "6"},
			} {
				path := fmt.Sprintf("tenant%d, public", i)
				client := MustLogin(t, l.Transaction())
				client.Does(t, "SET search_path = "+path, step.sql)
				neighbour.Asks(t, "SELECT count(*) FROM partman.show_partitions('public.events')", step.partitions)
				neighbour.Asks(t, "SHOW search_path", `"$user", public`)
				client.Asks(t, "SHOW search_path", path)
			}
		})
	}
}
