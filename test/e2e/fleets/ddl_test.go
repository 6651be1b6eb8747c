package fleets

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

func clientAt(t *testing.T, m *fleet.Member, mode string) *Raw {
	t.Helper()
	return MustLogin(t, Place{Name: mode, Addr: m.Addr, Database: mode}, "user", fleet.User)
}

// catalogAt returns a member's rows of SHOW CATALOG, and whether that catalog is current.
func catalogAt(t *testing.T, m *fleet.Member) (rows []product.Row, isKnown bool) {
	t.Helper()
	rows, err := m.Console(t.Context(), "SHOW CATALOG")
	Must(t, err)
	return rows, slices.ContainsFunc(rows, func(row product.Row) bool { return row["state"] == "known" })
}

// The catalogs last for an hour, so only a message can tell a member of DDL. The first member is a released one, which must not complain of it.
func TestDDLReachesTheFleet(t *testing.T) {
	t.Parallel()
	old, _ := ReleasedProgram(t)
	l := StartFleet(t, fleet.Config{Programs: []string{old}, Lines: []string{CatalogStaysKnown}})
	Must(t, l.Primary().ExecIn(t.Context(), fleet.Database, "GRANT ALL ON SCHEMA public TO PUBLIC"))
	relaying, hearing := l.Members[1], l.Members[2]
	for _, mode := range []string{"transaction", "session"} {
		owner, other, migration := clientAt(t, hearing, "transaction"), clientAt(t, hearing, "transaction"), clientAt(t, relaying, mode)
		migration.Does(t, "BEGIN", fmt.Sprintf(`CREATE TABLE in_%s (n int);
			CREATE FUNCTION in_%[1]s() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN SET app.tenant = 2; RETURN NEW; END$$;
			CREATE TRIGGER g BEFORE INSERT ON in_%[1]s FOR EACH ROW EXECUTE FUNCTION in_%[1]s()`, mode))
		awaitCatalog := func(has func(product.Row) bool) {
			Await(t, "the other member has a current catalog", func() bool {
				owner.Does(t, "SELECT 1")
				rows, isKnown := catalogAt(t, hearing)
				return isKnown && slices.ContainsFunc(rows, has)
			})
		}
		awaitCatalog(func(product.Row) bool { return true })
		migration.Does(t, "COMMIT")
		awaitCatalog(func(row product.Row) bool { return row["function"] == "public.in_"+mode })
		owner.Does(t, "INSERT INTO in_"+mode+" VALUES (1)")
		other.Asks(t, ShowTenant, ".")
		owner.Asks(t, ShowTenant, "2.")
	}
	for _, m := range l.Members {
		for _, alarm := range []string{"another version", "operation"} {
			Same(t, m.Name+" logs "+alarm, len(m.Lines(time.Time{}, alarm)), 0)
		}
	}
}
