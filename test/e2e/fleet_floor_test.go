package e2e

import (
	"fmt"
	"testing"
	"time"

	"fencepost/soak/fleet"
)

// loginWait lets writes wait for a login and a fence on a machine that is busy: one that ends before closes its connection, and the next begins
// with a login again.
var loginWait = []string{`query_wait_timeout = "5s"`}

// A member that is restarted beside an old primary that lives, when nobody sees its successor any more, writes nothing there: what it and the
// others have heard is kept, and only FORGET ends it.
func TestLeftBehind(t *testing.T) {
	t.Parallel()
	for _, how := range []fleet.Left{fleet.Generation, fleet.Witness, fleet.Seed} {
		t.Run(string(how), func(t *testing.T) {
			t.Parallel()
			if r := leftBehind(t, how); r.AfterRestart > 0 {
				t.Errorf("the old primary acknowledged %d writes after the restart", r.AfterRestart)
			}
		})
	}
}

// The open connections of all members stay with the old primary when its address leads to the new one. Once a new connection of one
// member has shown that, all of them stop writing to the old one within 500 ms.
func TestTimedAddressMovesInAFleet(t *testing.T) {
	atMost(t, "the old primary's last write", leftBehind(t, fleet.Moved).Last, 500*time.Millisecond)
}

func leftBehind(t *testing.T, how fleet.Left) fleet.SplitResult {
	c := how.Config()
	c.Lines = loginWait
	r, err := startFleet(t, c).LeftBehind(t.Context(), how)
	must(t, err)
	t.Log(r)
	return r
}

// A member that hears no other one may be alone with an old primary. With isolated = "fence" it grants writes only as long as it sees for
// itself that no other server was promoted.
func TestIsolatedMember(t *testing.T) {
	t.Parallel()
	l := startFleet(t, fleet.Config{Lines: loginWait, Fleet: []string{`isolated = "fence"`}})
	m, old, next := l.Members[0], l.Servers[0], l.Servers[1]
	for _, o := range l.Members[1:] {
		must(t, l.Net.Cut(m.Name, o.Name))
	}
	for _, o := range l.Members[1:] {
		missed(t, o, m)
	}
	alone := time.Now()
	w := l.Write("transaction", 2, m.Addr)
	defer w.End()
	must(t, w.Await(t.Context(), old.Port, alone.Add(time.Second)))
	must(t, l.Net.Cut(m.Name, l.ServerName(next)))
	await(t, "no primary", func() bool {
		row, err := m.Shard(t.Context())
		must(t, err)
		return row["elected"] == "NULL"
	})
	at := promoted(t, next.Node)
	must(t, l.Net.Heal(m.Name, l.ServerName(next)))
	should(t, w.Await(t.Context(), next.Port, at))
	w.End()
	if n, _ := late(w, old, at); n > 0 {
		t.Errorf("the old primary got %d writes after the promotion", n)
	}
}

// A promoted server is rebuilt as a standby and, after FORGET, promoted again to the same timeline. A member that cannot reach it
// believes both reports.
func TestPromotedAgain(t *testing.T) {
	t.Parallel()
	l := startFleet(t, fleet.Config{Lines: loginWait})
	m, old, next := l.Members[0], l.Servers[0], l.Servers[1]
	elects := func(want bool) {
		t.Helper()
		await(t, fmt.Sprintf("a primary: %v", want), func() bool {
			row, err := m.Shard(t.Context())
			must(t, err)
			return (row["elected"] != "NULL") == want
		})
	}
	promoteUnseen := func() {
		t.Helper()
		must(t, l.Net.Cut(m.Name, l.ServerName(next)))
		promoted(t, next.Node)
		elects(false)
	}
	promoteUnseen()
	must(t, next.Kill())
	must(t, next.Rebuild(t.Context(), old.Node))
	must(t, l.Net.Heal(m.Name, l.ServerName(next)))
	await(t, "the member sees the standby", func() bool {
		rows, err := m.Console(t.Context(), "SHOW REPLICATION")
		must(t, err)
		return rows[1]["reads"] == "yes"
	})
	elects(false)
	_, err := l.Forget(t.Context(), m)
	must(t, err)
	must(t, l.Whole(t.Context(), old))
	promoteUnseen()
}
