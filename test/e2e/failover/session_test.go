package failover

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"fencepost/internal/wire"
	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

// superseded are the predicaments of clients in session mode whose server loses its role while it lives or stands still,
// and what each of them is told (docs/failover.md has the same table).
var superseded = []struct {
	name  string
	talk  Conversation
	asks  string // what it sends behind the failover; "" for what hears of it unasked
	want  string
	text  string // part of the error's detail or hint
	count bool   // in pg_stat_activity as active until then
}{
	{name: "idle", talk: Conversation{{Script(Query("SELECT 1")), "T D[1] C[SELECT 1] Z[I]"}}, want: "57P01", text: "No transaction was open"},
	{name: "in a transaction, which asks", talk: Conversation{{Script(Query("BEGIN; INSERT INTO written VALUES ('asks', 1)")), "C[BEGIN] C[INSERT 0 1] Z[T]"}},
		asks: "SELECT 1", want: "57P01", text: "not committed"},
	{name: "in a transaction, which commits", talk: Conversation{{Script(Query("BEGIN; INSERT INTO written VALUES ('commits', 1)")), "C[BEGIN] C[INSERT 0 1] Z[T]"}},
		asks: "COMMIT", want: "57P01", text: "not committed"},
	{name: "in a statement of a transaction", talk: Conversation{{Script(Query("BEGIN; INSERT INTO written VALUES ('in', 1)")), "C[BEGIN] C[INSERT 0 1] Z[T]"},
		{Script(Query("SELECT pg_sleep(60)")), ""}}, want: "57P01", text: "not committed", count: true},
	{name: "in a statement", talk: Conversation{{Script(Query("SELECT pg_sleep(60), pg_notify('a', '')")), ""}}, want: "08007",
		text: "may or may not have taken effect", count: true},
	{name: "in a health check", talk: Conversation{{Script(Query("SELECT pg_sleep(60), pg_is_in_recovery()")), ""}}, want: "08006", count: true},
	{name: "in a commit", talk: Conversation{{Script(Query("BEGIN; INSERT INTO written VALUES ('commit', 1)")), "C[BEGIN] C[INSERT 0 1] Z[T]"},
		{Script(Query("COMMIT")), ""}}, want: "08007", text: "may or may not have taken effect", count: true},
}

// A client in session mode learns that its server is the primary no more, and no more than is certain about what it was
// doing; it reconnects and is served. A client that reads from a standby is left alone.
func TestFailoverSessionMode(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"promoted beside the living primary", "promoted while the primary stands still"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			g := NewGroup(t, Front{Standbys: 2, Shard: []string{FollowPromotions}})
			old, next, reader := g.Nodes[0], g.Nodes[1], g.Nodes[2]
			reads := MustLogin(t, g.Session(), "options", "-c fencepost.target=standby")
			by, err := reads.Where(false)
			if err != nil || by == fmt.Sprint(old.Port) {
				t.Fatalf("a session that reads from a standby: %s, %v", by, err)
			}
			if by == fmt.Sprint(next.Port) { // the other one is to be promoted
				next, reader = reader, next
			}
			// Commits wait for a standby that does not exist: so one can be caught in the middle.
			Must(t, old.Configure(map[string]string{"synchronous_standby_names": "nobody"}))
			Must(t, poll.Eventually(func() (bool, error) { return g.Value("SHOW synchronous_standby_names") == "nobody", nil }))
			// Commits wait only after the checkpointer has read that setting too, which it does before its next checkpoint.
			g.SQL("CHECKPOINT")

			var clients []*Raw
			active := 0
			for _, s := range superseded {
				c := MustLogin(t, g.Session())
				Must(t, c.Hold(s.talk), s.name)
				clients = append(clients, c)
				if s.count {
					active++
				}
			}
			g.Eventually(active, "state = 'active' AND usename = '"+AnyUser+"'")
			if strings.Contains(how, "still") {
				Must(t, old.Freeze())
			}
			since := g.Promote(next)
			for i, s := range superseded {
				ends(g, s.name, clients[i], s.asks, s.want, s.text)
			}
			t.Logf("all sessions heard of it within %s", time.Since(since).Round(time.Millisecond))
			g.By("a session that reads from a standby", reader)(reads.Where(false))
			g.Elects(next, "healthy")
			for range superseded {
				g.By("a write after it", next)(Served(g.Session(), true))
			}
			// What was told not to be committed is not; of the commit under way either may be true.
			Same(t, "rows at the new primary of transactions that were not committed", g.Value("SELECT count(*)::text FROM written WHERE who NOT IN ('probe', 'commit')"), "0")
			reads.Terminate()
			// The old server goes on with what nobody waits for any more.
			Must(t, old.Thaw())
			Must(t, old.Exec(t.Context(), "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE state = 'active' AND usename = '"+AnyUser+"'"))
			g.None()
		})
	}
}

// ends checks how a session ends: unasked, or at what it asks next.
func ends(g *Group, what string, c *Raw, asks, code, text string) {
	g.T.Helper()
	if asks != "" {
		// What it hears unasked would be too early: many drivers do not read between their statements.
		if m, err := c.Conn.Next(time.Now().Add(300 * time.Millisecond)); err == nil || Gone(err) {
			g.T.Errorf("%s: heard %q, %v before it asked", what, m.Type, err)
			return
		}
		if err := c.Send(Query(asks)); err != nil {
			g.T.Errorf("%s: %v", what, err)
			return
		}
	}
	for {
		m, err := c.Next()
		switch {
		case err != nil:
			g.T.Errorf("%s: %v without an error before", what, err)
			return
		case m.Type != wire.MsgErrorResponse:
			continue
		}
		said := strings.Join([]string{Field(m.Body, wire.FieldMessage), Field(m.Body, wire.FieldDetail), Field(m.Body, wire.FieldHint)}, "\n")
		if Field(m.Body, wire.FieldLocalizedSeverity) != "FATAL" || Field(m.Body, wire.FieldCode) != code || !strings.Contains(said, text) {
			g.T.Errorf("%s: %s %s, want FATAL %s with %q:\n%s", what, Field(m.Body, wire.FieldLocalizedSeverity), Field(m.Body, wire.FieldCode), code, text, said)
		}
		if _, err := c.Next(); !Gone(err) {
			g.T.Errorf("%s: the session goes on after a FATAL: %v", what, err)
		}
		return
	}
}

// Sessions through a switchover in order, a crash and a restart: writers in session mode are bound to primaries alone and
// go on.
func TestFailoverSessionModeWriters(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	ctx := t.Context()
	w := g.StartWriters("session", 3)
	old, next := g.Nodes[0], g.Nodes[1]
	Must(t, old.Kill())
	first, last := w.All("crash", g.Promote(next), next)
	t.Logf("crash: after the primary took writes the first client wrote after %s, the last after %s", first, last)
	Must(t, old.Rebuild(ctx, next))
	Must(t, next.Restart(ctx))
	w.All("restart", time.Now(), next)
	w.Verdict(lossCodes)
	g.None()
}

// Somebody ends all idle sessions of a healthy primary, the monitor's among them, again and again. Each hears what all hear at
// a shutdown. It is none: transactions go on, and nothing is given up.
func TestIdleSessionsAreEnded(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	c := MustLogin(t, g.Transaction())
	if got, err := c.Exchange(1, Query("BEGIN; INSERT INTO written VALUES ('kept', 1)")); err != nil || !strings.HasSuffix(got, "Z[T]") {
		t.Fatalf("%s, %v", got, err)
	}
	for range 20 {
		g.Value("SELECT count(pg_terminate_backend(pid))::text FROM pg_stat_activity WHERE state = 'idle' AND backend_type = 'client backend' AND pid <> pg_backend_pid()")
		// A statement may meet a connection that is being ended just then, and hears of it.
		Must(t, poll.Eventually(func() (bool, error) { _, err := Served(g.Transaction(), true); return err == nil, nil }))
	}
	c.Says(t, "C[COMMIT] Z[I]", Query("COMMIT"))
	g.Elects(g.Node, "healthy")
	if lines := g.Pooler.Lines(time.Time{}, "shard: state", `"state":"failover"`); len(lines) > 0 {
		t.Errorf("given up: %v", lines)
	}
}
