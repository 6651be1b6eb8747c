package sessions

import (
	"slices"
	"strings"
	"testing"

	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

// However a client calls nextval() and then currval(), that works although the catalog lacks the code.
func TestCurrvalWithoutACurrentCatalog(t *testing.T) {
	t.Parallel()
	const (
		schema = `CREATE TABLE orders (id serial); CREATE TABLE lines (order_id int DEFAULT currval('orders_id_seq'));
			CREATE VIEW last_order AS SELECT currval('orders_id_seq');
			CREATE FUNCTION last_id() RETURNS bigint LANGUAGE sql AS 'SELECT lastval()';
			CREATE OR REPLACE FUNCTION place() RETURNS void LANGUAGE sql AS 'INSERT INTO orders DEFAULT VALUES'`
		order = "INSERT INTO orders DEFAULT VALUES"
		line  = "INSERT INTO lines DEFAULT VALUES"
	)
	l := NewLab(t, "", "default_pool_size = 1", `lastval_wait = "10s"`, `catalog_interval = "1h"`)
	first := MustLogin(t, l.Transaction())
	first.Does(t, "CREATE FUNCTION place() RETURNS void LANGUAGE sql AS ''")
	l.KnowsCatalog(first)
	// No further read of the catalog succeeds.
	MustLogin(t, l.Direct(), "user", "postgres").Does(t, "BEGIN", blockCatalogReads)
	first.Does(t, schema)
	first.Terminate()

	other := MustLogin(t, l.Transaction())
	for _, steps := range [][]string{
		{order, line},
		{order, "SELECT * FROM last_order"},
		{order, "SELECT last_id()"},
		slices.Concat([]string{order}, slices.Repeat([]string{line}, 20)),
		{"WITH new AS (" + order + ") SELECT 1", "SELECT lastval()"},
		{"BEGIN; " + order + "; COMMIT", "SELECT lastval()"},
		{"DO 'BEGIN " + order + "; END'", "SELECT lastval()"},
		{"SELECT place()", "SELECT lastval()"},
	} {
		c := MustLogin(t, l.Transaction())
		c.Does(t, steps[0])
		Must(t, other.Send(Query("SELECT 1")))
		Await(t, "the other client waits, or has had the connection", func() bool {
			return l.Rows("SHOW SERVERS")[0]["state"] == "idle" || slices.ContainsFunc(l.Rows("SHOW CLIENTS"), isWaiting)
		})
		for _, sql := range steps[1:] {
			_, err := c.Query(sql)
			Should(t, err, Short(strings.Join(steps, ", ")))
		}
		c.Terminate()
		Must(t, other.Expect("T D[1] C[SELECT 1] Z[I]"))
	}
}

func isWaiting(client product.Row) bool { return client["state"] == "waiting" }

// With a CACHE, other clients' values stay on a connection until somebody asks for one. An argument that becomes dynamic SQL does so.
func TestLastvalInAnArgument(t *testing.T) {
	t.Parallel()
	l := newTenantLab(t, "")
	l.SQL("CREATE SEQUENCE s CACHE 10", "GRANT ALL ON s TO PUBLIC")
	owner, other := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	l.KnowsCatalog(owner)
	owner.Does(t, "SELECT nextval('s')")
	answers, err := other.Exchange(1, Query("SELECT run('SELECT LastVal()')"))
	Must(t, err)
	Mentions(t, "the answer", answers, "55000")
}
