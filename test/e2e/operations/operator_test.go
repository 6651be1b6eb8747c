package operations

import (
	"testing"

	. "fencepost/test/e2e"
)

// What an operator does to a database from the console: DISABLE keeps new clients out, KILL ends everything at once and holds new work until
// RESUME, SET holds until RELOAD.
func TestOperatorCommands(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 2", "cancel_on_disconnect = false")
	one := Conversation{{Script(Query("SELECT 1")), "T D[1] C[SELECT 1] Z[I]"}}
	idle, busy, other := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction()), MustLogin(t, l.Session())
	Must(t, busy.Send(Query("SELECT pg_sleep(60)")))
	l.Eventually(1, "query LIKE '%pg_sleep(60)%' AND state = 'active'")

	l.Command("DISABLE transaction")
	if c, err := l.Transaction().Login(); err == nil {
		t.Errorf("%v: let in", c)
	}
	Must(t, idle.Hold(one))
	l.Command("ENABLE transaction")
	Must(t, MustLogin(t, l.Transaction()).Hold(one))

	l.Command("KILL transaction")
	for c, want := range map[*Raw]string{idle: "E[57P01]", busy: "E[08007]"} { // a SELECT may write
		if got, err := c.First("E"); err != nil || got != want && got != "T "+want {
			t.Error(got, err)
		}
	}
	l.Eventually(0, "query LIKE '%pg_sleep(60)%' AND state = 'active'")
	Must(t, other.Hold(one))
	next := MustLogin(t, l.Transaction())
	Must(t, next.Send(Query("SELECT 1")))
	l.Waiting(1)
	l.Command("RESUME transaction")
	Must(t, next.Expect(one[0].Want))

	for _, c := range []struct{ command, want string }{{"SET default_pool_size = 7", "7"}, {"RELOAD", "2"}} {
		l.Command(c.command)
		for _, r := range l.Rows("SHOW DATABASES") {
			if r["name"] == "transaction" && r["pool_size"] != c.want {
				t.Errorf("after %s pool_size is %s", c.command, r["pool_size"])
			}
		}
	}
}
