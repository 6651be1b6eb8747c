package sessions

import (
	"fmt"
	"strings"
	"testing"

	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

// Nothing that one client leaves in its session reaches another one, whether it stays, says goodbye or vanishes; itself it
// finds everything as it was.
func TestStateBelongsToItsClient(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "14", "18") {
		l := NewLab(t, version, "default_pool_size = 2")
		l.SQL("GRANT pg_monitor TO " + AnyUser)
		l.SQL(LeaveFunction)
		for _, x := range Leavings {
			for _, extended := range []bool{false, true} {
				if extended && strings.Contains(x.Leave, ";") && x.Name != "DO" {
					continue
				}
				t.Run(fmt.Sprintf("%s/%s/extended=%v", version, x.Name, extended), func(t *testing.T) {
					at := l.Transaction()
					others := []*Raw{MustLogin(t, at), MustLogin(t, at), MustLogin(t, at)}
					clean := func(when string) {
						t.Helper()
						for range 3 {
							for _, c := range others {
								got, err := c.Query(x.Ask)
								Check(t, "another client "+when, got, err, x.Clean)
							}
						}
					}
					clean("before")
					c := MustLogin(t, at)
					if extended {
						_, err := c.Exchange(1, Parse("", x.Leave), Bind("", ""), Execute("", 0), Sync)
						Must(t, err)
					} else if _, err := c.Query(x.Leave); err != nil {
						t.Fatal(err)
					}
					clean("while it is there")
					got, err := c.Query(x.Ask)
					if Must(t, err); got == x.Clean {
						t.Errorf("the client itself finds %q", got)
					}
					c.Terminate()
					clean("after it has gone")
				})
			}
		}
	}
}

// Who keeps a server connection is seen on the console, and only as long as it does. Where that is refused the session ends, and
// what it had left is gone.
func TestPinsAreVisible(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1")
	at := l.Transaction()
	c := MustLogin(t, at)
	for _, step := range [][2]string{{"CREATE TEMP TABLE x (a int)", "temporary_objects"}, {"SELECT pg_advisory_lock(1)", "temporary_objects,advisory_locks"},
		{"DROP TABLE x", "advisory_locks"}, {"SELECT pg_advisory_unlock(1)", ""}, {"SELECT pg_advisory_lock(1)", "advisory_locks"}, {"DISCARD ALL", ""}} {
		_, err := c.Query(step[0])
		Must(t, err)
		Must(t, poll.Eventually(func() (bool, error) {
			for _, row := range l.Rows("SHOW CLIENTS") {
				if row["database"] == at.Database && row["pinned"] == step[1] {
					return true, nil
				}
			}
			return false, nil
		}))
	}
	refusing := StartPooler(t, Settings{Host: l.Node.Addr(), DBName: l.DB, Lines: []string{"default_pool_size = 1"},
		Sections: "[databases.refusing]\nshard = \"main\"\ndbname = \"" + l.DB + "\"\npin = \"refuse\""})
	at = Place{Name: "refusing", Addr: refusing.Addr, Database: "refusing"}
	c = MustLogin(t, at)
	for _, sql := range []string{"SELECT pg_advisory_lock(1)", "CREATE TEMP TABLE x (a int)", "PREPARE x AS SELECT 1", "DECLARE x CURSOR WITH HOLD FOR SELECT 1"} {
		c.Says(t, "E[0A000] Z[I]", Query(sql))
		c.Says(t, "E[0A000] Z[I]", Parse("", sql), Bind("", ""), Execute("", 0), Sync)
		c.Says(t, "E[0A000] Z[I]", Parse("s", sql), Sync)
	}
	c.Says(t, "C[BEGIN] Z[T]", Query("BEGIN"))
	c.Says(t, "C[CREATE TABLE] Z[T]", Query("CREATE TEMP TABLE x (a int) ON COMMIT DROP"))
	c.Says(t, "E[0A000] Z[E]", Query("CREATE TEMP TABLE y (a int)"))
	c.Says(t, "C[ROLLBACK] Z[I]", Query("COMMIT"))
	_, err := c.Query("DO 'BEGIN PERFORM pg_advisory_lock(1); END'") // not to be seen before
	Must(t, err)
	got, err := c.Answers(1)
	Check(t, "after an advisory lock", got, err, "E[0A000] EOF")
	got, err = MustLogin(t, at).Query("SELECT count(*) FROM pg_locks AS l JOIN pg_database AS d ON d.oid = l.database WHERE locktype = 'advisory' AND datname = current_database()")
	Check(t, "locks left", got, err, "0")
}

// The number that a client has drawn from a sequence is told to nobody else: in a later transaction there is none.
func TestSequencesBelongToTheirClient(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1")
	l.SQL("CREATE TABLE numbered (id serial, x int)", "GRANT ALL ON numbered, numbered_id_seq TO PUBLIC")
	at := l.Transaction()
	a, b := MustLogin(t, at), MustLogin(t, at)
	for _, ask := range []string{"SELECT lastval()", "SELECT CURRVAL ('numbered_id_seq')"} {
		a.Says(t, "C[INSERT 0 1] Z[I]", Query("INSERT INTO numbered (x) VALUES (1)"))
		b.Says(t, "T E[55000] Z[I]", Query(ask))
		c := MustLogin(t, at)
		a.Says(t, "C[INSERT 0 1] Z[I]", Query("INSERT INTO numbered (x) VALUES (1)"))
		c.Says(t, "1 Z[I]", Parse("s", ask), Sync)
		c.Says(t, "2 E[55000] Z[I]", Bind("", "s"), Execute("", 0), Sync)
	}
	b.Says(t, "C[BEGIN] Z[T]", Query("BEGIN"))
	b.Says(t, "T E[55000] Z[E]", Query("SELECT lastval()"))
	b.Says(t, "C[ROLLBACK] Z[I]", Query("ROLLBACK"))
	b.Says(t, "C[INSERT 0 1] T D[5] C[SELECT 1] Z[I]", Query("INSERT INTO numbered (x) VALUES (1); SELECT lastval()"))
}
