package e2e

import (
	"slices"

	"fencepost/actors/catalogs"
	"fencepost/soak/rig/product"
)

// isNoReader is a condition on pg_stat_activity. It leaves out the short connections on which Fencepost reads a catalog.
const isNoReader = "application_name <> '" + catalogs.ApplicationName + "'"

// catalogIs reports whether the catalog of the lab's database on the primary has that state in SHOW CATALOG.
func (l *lab) catalogIs(state string) bool { return l.catalogOnServerIs("primary", state) }

func (l *lab) catalogOnServerIs(server, state string) bool {
	return slices.ContainsFunc(l.rows("SHOW CATALOG"), func(row product.Row) bool {
		return row["database"] == l.db && row["server"] == server && row["state"] == state
	})
}

// knowsCatalog has a client run statements until the catalog is current, because Fencepost reads it in the background. A test that
// needs it to stay current must set a long catalog_interval.
func (l *lab) knowsCatalog(c *raw) {
	l.t.Helper()
	await(l.t, "the catalog is known", func() bool {
		c.does(l.t, "SELECT 1")
		return l.catalogIs("known")
	})
}
