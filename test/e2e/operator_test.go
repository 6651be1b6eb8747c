package e2e

import "testing"

// What an operator does to a database from the console: DISABLE keeps new clients out, KILL ends everything at once and holds new work until
// RESUME, SET holds until RELOAD.
func TestOperatorCommands(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", "default_pool_size = 2", "cancel_on_disconnect = false")
	one := conversation{{script(query("SELECT 1")), "T D[1] C[SELECT 1] Z[I]"}}
	idle, busy, other := mustLogin(t, l.transaction()), mustLogin(t, l.transaction()), mustLogin(t, l.session())
	must(t, busy.send(query("SELECT pg_sleep(60)")))
	l.eventually(1, "query LIKE '%pg_sleep(60)%' AND state = 'active'")

	l.command("DISABLE transaction")
	if c, err := l.transaction().login(); err == nil {
		t.Errorf("%v: let in", c)
	}
	must(t, idle.hold(one))
	l.command("ENABLE transaction")
	must(t, mustLogin(t, l.transaction()).hold(one))

	l.command("KILL transaction")
	for c, want := range map[*raw]string{idle: "E[57P01]", busy: "E[08007]"} { // a SELECT may write
		if got, err := c.first("E"); err != nil || got != want && got != "T "+want {
			t.Error(got, err)
		}
	}
	l.eventually(0, "query LIKE '%pg_sleep(60)%' AND state = 'active'")
	must(t, other.hold(one))
	next := mustLogin(t, l.transaction())
	must(t, next.send(query("SELECT 1")))
	l.waiting(1)
	l.command("RESUME transaction")
	must(t, next.expect(one[0].want))

	for _, c := range []struct{ command, want string }{{"SET default_pool_size = 7", "7"}, {"RELOAD", "2"}} {
		l.command(c.command)
		for _, r := range l.rows("SHOW DATABASES") {
			if r["name"] == "transaction" && r["pool_size"] != c.want {
				t.Errorf("after %s pool_size is %s", c.command, r["pool_size"])
			}
		}
	}
}
