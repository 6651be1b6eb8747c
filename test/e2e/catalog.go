package e2e

import (
	"slices"

	"fencepost/actors/catalogs"
	"fencepost/soak/rig/product"
)

// IsNoReader is a condition on pg_stat_activity. It leaves out the short connections on which Fencepost reads a catalog.
const IsNoReader = "application_name <> '" + catalogs.ApplicationName + "'"

// GuardRanAfter returns a condition on pg_stat_activity. It finds the connections on which a client's transaction has ended after the given
// timestamp, because the guard that follows a transaction is then the connection's last query. The guard's run at a login does not count.
func GuardRanAfter(timestamp string) string {
	return "query LIKE 'SELECT /* fencepost: guard */%' AND query_start > '" + timestamp + "'"
}

// CatalogIs reports whether the catalog of the lab's database on the primary has that state in SHOW CATALOG.
func (l *Lab) CatalogIs(state string) bool { return l.CatalogOnServerIs("primary", state) }

// CatalogOnServerIs is CatalogIs for the catalog of any server.
func (l *Lab) CatalogOnServerIs(server, state string) bool {
	return slices.ContainsFunc(l.Rows("SHOW CATALOG"), func(row product.Row) bool {
		return row["database"] == l.DB && row["server"] == server && row["state"] == state
	})
}

// KnowsCatalog has a client run statements until the catalog is current, because Fencepost reads it in the background. A test that
// needs it to stay current must set a long catalog_interval.
func (l *Lab) KnowsCatalog(c *Raw) {
	l.T.Helper()
	Await(l.T, "the catalog is known", func() bool {
		// A statement that runs without the catalog is followed by a query of Fencepost's own, which the test must not meet.
		wasKnown := l.CatalogIs("known")
		c.Does(l.T, "SELECT 1")
		return wasKnown && l.CatalogIs("known")
	})
}
