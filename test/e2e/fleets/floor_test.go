package fleets

import (
	"fmt"
	"testing"
	"time"

	"fencepost/soak/fleet"
	. "fencepost/test/e2e"
)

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
	AtMost(t, "the old primary's last write", leftBehind(t, fleet.Moved).Last, 500*time.Millisecond)
}

func leftBehind(t *testing.T, how fleet.Left) fleet.SplitResult {
	c := how.Config()
	c.Lines = LoginWait
	c.Follows = true
	r, err := StartFleet(t, c).LeftBehind(t.Context(), how)
	Must(t, err)
	t.Log(r)
	return r
}

// A member that hears no other one may be alone with an old primary. With isolated = "fence" it grants writes only as long as it sees for
// itself that no other server was promoted.
func TestIsolatedMember(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Follows: true, Lines: LoginWait, Fleet: []string{`isolated = "fence"`}})
	m, old, next := l.Members[0], l.Servers[0], l.Servers[1]
	for _, o := range l.Members[1:] {
		Must(t, l.Net.Cut(m.Name, o.Name))
	}
	for _, o := range l.Members[1:] {
		missed(t, o, m)
	}
	alone := time.Now()
	w := l.Write("transaction", 2, m.Addr)
	defer w.End()
	Must(t, w.Await(t.Context(), old.Port, alone.Add(time.Second)))
	Must(t, l.Net.Cut(m.Name, l.ServerName(next)))
	Await(t, "no primary", func() bool {
		row, err := m.Shard(t.Context())
		Must(t, err)
		return row["elected"] == "NULL"
	})
	at := Promoted(t, next.Node)
	Must(t, l.Net.Heal(m.Name, l.ServerName(next)))
	Should(t, w.Await(t.Context(), next.Port, at))
	w.End()
	if n, _ := Late(w, old, at); n > 0 {
		t.Errorf("the old primary got %d writes after the promotion", n)
	}
}

// A promoted server is rebuilt as a standby and, after FORGET, promoted again to the same timeline. A member that cannot reach it
// believes both reports.
func TestPromotedAgain(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Lines: LoginWait})
	m, old, next := l.Members[0], l.Servers[0], l.Servers[1]
	elects := func(want bool) {
		t.Helper()
		Await(t, fmt.Sprintf("a primary: %v", want), func() bool {
			row, err := m.Shard(t.Context())
			Must(t, err)
			return (row["elected"] != "NULL") == want
		})
	}
	promoteUnseen := func() {
		t.Helper()
		Must(t, l.Net.Cut(m.Name, l.ServerName(next)))
		Promoted(t, next.Node)
		elects(false)
	}
	promoteUnseen()
	Must(t, next.Kill())
	Must(t, next.Rebuild(t.Context(), old.Node))
	Must(t, l.Net.Heal(m.Name, l.ServerName(next)))
	Await(t, "the member sees the standby", func() bool {
		rows, err := m.Console(t.Context(), "SHOW REPLICATION")
		Must(t, err)
		return rows[1]["reads"] == "yes"
	})
	elects(false)
	_, err := l.Forget(t.Context(), m)
	Must(t, err)
	Must(t, l.Whole(t.Context(), old))
	promoteUnseen()
}
