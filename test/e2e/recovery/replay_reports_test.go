package recovery

import (
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// A server may send ParameterStatus and NoticeResponse at any time. They are no part of a statement's result, so they do not keep a
// transaction from being repeated. The client still learns the values that its new server connection has.
func TestReplayBesideAsynchronousMessages(t *testing.T) {
	t.Parallel()
	const row = "T D[1] C[SELECT 1] Z[T]"
	// The settings of the server are changed below, so it cannot be a shared one.
	node := pgcluster.New(t, pgcluster.Options{Version: "18", Roles: []pgcluster.Role{{Name: AnyUser}}}).Primary()
	l, snare := SnaredLabOn(t, node, "postgres")

	// reload returns when the postmaster has read the new value. By then it has signalled its children.
	reload := func(t *testing.T, name, value string) {
		Must(t, node.Exec(t.Context(), "ALTER SYSTEM SET "+name+" = '"+value+"'", "SELECT pg_reload_conf()"))
		Await(t, "the reload", func() bool {
			var current string
			Must(t, node.QueryRow(t.Context(), "SHOW "+name, &current))
			return current == value
		})
	}
	begin := func(t *testing.T) *Raw {
		c := MustLogin(t, l.Mode("repeats"))
		c.Says(t, "C[BEGIN] Z[T]", Query("BEGIN"))
		c.Says(t, row, Query("TABLE t"))
		return c
	}
	// report makes the server report a new value with an answer inside the client's transaction.
	report := func(t *testing.T, c *Raw, name, value string) {
		reload(t, name, value)
		c.Says(t, row, Query("TABLE t"))
		Same(t, "the reported "+name, c.Params[name], value)
	}
	// lose ends the server connection in place of the answer to the next read.
	lose := func(t *testing.T, c *Raw, want string) {
		snare.Set("TABLE")
		c.Says(t, want, Query("TABLE t"))
		Same(t, "snares left", len(snare.Set()), 0)
	}
	rollback := func(t *testing.T, c *Raw) { c.Says(t, "C[ROLLBACK] Z[I]", Query("ROLLBACK")) }

	t.Run("a parameter that the new server does not share", func(t *testing.T) {
		c := begin(t)
		defer c.Terminate()
		report(t, c, "scram_iterations", "5000")
		reload(t, "scram_iterations", "4096")
		lose(t, c, row)
		Same(t, "scram_iterations", c.Params["scram_iterations"], "4096")
		rollback(t, c)
	})
	t.Run("a parameter that follows the client", func(t *testing.T) {
		c := begin(t)
		defer c.Terminate()
		report(t, c, "TimeZone", "Asia/Tokyo")
		lose(t, c, row)
		c.Says(t, "T D[Asia/Tokyo] C[SHOW] Z[T]", Query("SHOW TimeZone"))
		Same(t, "TimeZone", c.Params["TimeZone"], "Asia/Tokyo")
		rollback(t, c)
	})
	t.Run("a notice", func(t *testing.T) {
		c := begin(t)
		defer c.Terminate()
		reload(t, "log_statement", "all")
		reload(t, "client_min_messages", "log")
		c.Says(t, "N[statement: TABLE t] "+row, Query("TABLE t"))
		reload(t, "client_min_messages", "notice")
		reload(t, "log_statement", "none")
		lose(t, c, row)
		rollback(t, c)
	})
	t.Run("a parameter that changes a result", func(t *testing.T) {
		c := begin(t)
		defer c.Terminate()
		report(t, c, "scram_iterations", "6000")
		c.Says(t, "T D[6000] C[SHOW] Z[T]", Query("SHOW scram_iterations"))
		reload(t, "scram_iterations", "7000")
		lose(t, c, "E[40001] Z[E]")
		Same(t, "scram_iterations", c.Params["scram_iterations"], "7000")
		rollback(t, c)
	})
	// Only a proof shows that the transaction did not set the value itself. Without one, the value after the rollback is unknown.
	t.Run("a parameter and no proof", func(t *testing.T) {
		c := begin(t)
		defer c.Terminate()
		c.Says(t, "T D[t] C[SELECT 1] Z[T]", Query("TABLE outside"))
		report(t, c, "TimeZone", "Europe/Rome")
		lose(t, c, "E[57P01] EOF")
	})
	t.Run("a parameter and a rollback", func(t *testing.T) {
		c := begin(t)
		defer c.Terminate()
		report(t, c, "TimeZone", "America/Lima")
		l.Terminate()
		c.Says(t, "E[57P01] EOF", Query("ROLLBACK"))
	})
}
