package recovery

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/relay"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

// A client hears the same whatever kills its server, at each point of the protocol.
func TestReplayDeaths(t *testing.T) {
	const row, unknown, lost = "D[1] C[SELECT 1] Z[I]", "E[08007] Z[I]", "E[57P01] Z[E]"
	begin, rollback := Says("BEGIN; INSERT INTO w VALUES (1)", "C[BEGIN] C[INSERT 0 1] Z[T]"), Says("ROLLBACK", "C[ROLLBACK] Z[I]")
	set, show := Says("SET application_name = mine", "C[SET] Z[I]"), Says("SHOW application_name", "T D[mine] C[SHOW] Z[I]")
	points := []struct {
		name, database string
		before, after  Conversation
	}{
		{"idle", "transaction", Conversation{set}, Conversation{show}},
		{"an idle session", "session", Conversation{set}, Conversation{{nil, "E[57P01] EOF"}}},
		{"an idle session that can move", "moves", Conversation{Says("SET work_mem = 77", "C[SET] Z[I]"), {Script(Parse("s", "SHOW work_mem"), Sync), "1 Z[I]"}},
			Conversation{{Script(Bind("", "s"), Execute("", 0), Sync), "2 D[77kB] C[SHOW] Z[I]"}}},
		{"a read", "transaction", Conversation{set, Says("SELECT gate()", "")}, Conversation{{nil, "T " + row}, show}},
		{"a prepared read", "transaction", Conversation{{Script(Parse("s", "SELECT gate()"), Bind("", "s"), Execute("", 0), Sync), ""}}, Conversation{{nil, "1 2 " + row}}},
		{"a write", "transaction", Conversation{Says("INSERT INTO w SELECT gate()", "")}, Conversation{{nil, unknown}, set}},
		{"between messages", "transaction", Conversation{{Script(Run("SELECT 1 FROM pg_am LIMIT 1"), Flush), "1 2 D[1] C[SELECT 1]"}}, Conversation{{nil, "E[08007] EOF"}}},
		{"a pipeline", "transaction", Conversation{{Script(Query("SELECT gate()"), Query("SELECT 1")), ""}}, Conversation{{nil, "E[08007] EOF"}}},
		{"COPY in", "transaction", Conversation{begin, Says("COPY w FROM STDIN", "G")}, Conversation{{nil, "E[57P01] EOF"}}},
		{"COPY out", "transaction", Conversation{Says("COPY (SELECT gate()) TO STDOUT", "")}, Conversation{{nil, unknown}}},
		{"a quiet block", "transaction", Conversation{begin}, Conversation{Says("COMMIT", "E[57P01] Z[I]"), set}},
		{"a quiet block of a session", "session", Conversation{begin}, Conversation{Says("COMMIT", "E[57P01] EOF")}},
		{"a quiet block of reads", "repeats", Conversation{Says("BEGIN READ ONLY", "C[BEGIN] Z[T]"), Says("TABLE w", "T C[SELECT 0] Z[T]")}, Conversation{Says("COMMIT", "C[COMMIT] Z[I]")}},
		{"a statement of a block", "transaction", Conversation{begin, Says("SELECT gate()", "")}, Conversation{{nil, lost}, rollback}},
		{"COMMIT", "transaction", Conversation{begin, Says("COMMIT", "")}, Conversation{{nil, unknown}, set}},
	}
	deaths := []string{"terminated", "immediate", "frozen"}
	if Full {
		deaths = []string{"terminated", "reset", "fast", "immediate", "killed", "frozen", "superseded", "cut"}
	}
	replayVersions(t, func(t *testing.T, version string) {
		var g *Group
		var network *relay.Relay
		for _, death := range deaths {
			if g == nil || g.Node != g.Nodes[0] {
				g, network = gatedGroup(t, version)
			}
			old, ctx := g.Node, t.Context()
			g.SQL("UPDATE gate SET closed = true")
			var clients []*Raw
			sleep := 0
			for _, p := range points {
				clients = append(clients, MustLogin(t, g.Mode(p.database)))
				Must(t, clients[len(clients)-1].Hold(p.before), death, p.name)
				if p.before[len(p.before)-1].Want == "" {
					sleep++
				}
			}
			g.Eventually(sleep, "wait_event = 'PgSleep'")
			g.SQL("UPDATE gate SET closed = false")
			Must(t, g.Cluster.CatchUp(ctx))
			held := map[string]bool{}
			for _, r := range g.Rows("SHOW SERVERS") {
				held[r["id"]] = r["state"] == "active"
			}
			pids := strings.ReplaceAll(g.PIDs(), " ", ",")
			terminate := func() error { return old.Exec(ctx, "SELECT pg_terminate_backend(unnest(ARRAY["+pids+"]))") }
			Must(t, map[string]func() error{
				"terminated": terminate, "reset": func() error { network.Reset(); return terminate() }, "killed": old.Kill, "frozen": old.Freeze, "cut": network.Cut,
				"fast": func() error { return old.Stop(ctx, pgcluster.Fast) }, "immediate": func() error { return old.Stop(ctx, pgcluster.Immediate) },
				"superseded": func() error { return nil },
			}[death]())
			if !old.Running() {
				Must(t, old.Start(ctx))
			} else if death != "terminated" && death != "reset" {
				g.Promote(g.Nodes[1])
			}
			Await(t, "Fencepost has lost all connections", func() bool {
				for _, r := range g.Rows("SHOW SERVERS") {
					if held[r["id"]] {
						return false
					}
				}
				return true
			})
			for i, p := range points {
				Should(t, clients[i].Hold(p.after), death, p.name)
				clients[i].Terminate()
			}
			Same(t, death+": rows", g.Value("SELECT count(*)::text FROM w"), "0")
			if g.Node != old {
				Must(t, old.Kill())
			}
		}
	}, "15")
}

// gatedGroup has a relay before its primary, and a function that sleeps while a gate is closed. A COMMIT of rows in w calls it.
func gatedGroup(t *testing.T, version string) (*Group, *relay.Relay) {
	o := ServerOptions(version)
	o.Standbys, o.Databases = 1, []string{"e2e"}
	c := pgcluster.New(t, o)
	g := &Group{Lab: &Lab{T: t, Node: c.Primary(), DB: "e2e"}, Cluster: c, Nodes: c.Nodes}
	g.SQL(`CREATE TABLE gate AS SELECT true AS closed; CREATE TABLE w (n int); GRANT ALL ON gate, w TO PUBLIC;
		CREATE FUNCTION gate() RETURNS int LANGUAGE plpgsql AS $$BEGIN PERFORM pg_sleep(600) FROM gate WHERE closed; RETURN 1; END$$;
		CREATE FUNCTION late() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN PERFORM gate(); RETURN NULL; END$$;
		CREATE CONSTRAINT TRIGGER late AFTER INSERT ON w INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION late()`)
	network, err := relay.Listen(g.Node.Addr())
	Must(t, err)
	t.Cleanup(network.Close)
	g.Pooler = StartPooler(t, Settings{Shard: fmt.Sprintf("hosts = [%q, %q]", network.Addr(), g.Nodes[1].Addr()), DBName: "e2e", Sections: MoreDatabases("e2e"),
		Lines: []string{`failover_max_reconnect = "1m"`, `server_login_retry = "200ms"`, `failover_replay_functions = ["public.gate"]`}})
	return g, network
}

// killRun is what clients found while their backends were terminated.
type killRun struct {
	sync.Mutex
	told        map[int]string // by the number of a write: its error's code, or ""
	reads, lost int            // lost: reads that failed
	sessions    int            // that ended
	idle        int            // kills after which an idle session went on with its setting
}

// Backends are terminated under mixed load (FENCEPOST_KILLS times). The control, a client that repeats whatever failed, must be caught.
func TestReplayUnderKills(t *testing.T) {
	t.Parallel()
	kills, err := strconv.Atoi(os.Getenv("FENCEPOST_KILLS"))
	if err != nil {
		kills = 25
	}
	l := NewLab(t, "18", "default_pool_size = 4")
	const createPut = `CREATE OR REPLACE FUNCTION put(n int) RETURNS int LANGUAGE plpgsql AS $$
		BEGIN RAISE LOG '%% ran %%.', current_database(), n; INSERT INTO w VALUES (n); PERFORM pg_sleep(%g); RETURN n; END$$`
	l.SQL(fmt.Sprintf(createPut, 0.002), `CREATE TABLE w (n int); GRANT ALL ON w TO PUBLIC;
		CREATE FUNCTION stable(n int) RETURNS int STABLE LANGUAGE plpgsql AS $$BEGIN RETURN put(n); END$$; CREATE DOMAIN checked AS int CHECK (put(VALUE) > 0)`)
	var next atomic.Int64
	r := underKills(l, kills, &next, false)
	t.Logf("an idle session noticed nothing of %d kills", r.idle)
	if wrong := r.wrong(l); len(wrong) > 0 {
		t.Error(wrong)
	}
	survived := len(l.Pooler.Lines(time.Time{}, "failover survived", `"kind":"select"`))
	t.Logf("%d kills, %d writes, %d reads: %d replayed, %d failed; %d sessions ended", kills, len(r.told), r.reads, survived, r.lost, r.sessions)
	for _, reason := range []string{"lost_again", "partial_answer", "session_state"} {
		t.Logf("%s: %d", reason, len(l.Pooler.Lines(time.Time{}, "failover failed", reason)))
	}
	l.SQL(fmt.Sprintf(createPut, 0.2))
	Await(t, "the control is caught", func() bool { return len(underKills(l, 1, &next, true).wrong(l)) > 0 })
}

// wrong holds what the clients were told against the rows, and against the server's log, which shows runs that were rolled back.
func (r *killRun) wrong(l *Lab) (wrong []string) {
	runs, rows := map[string]int{}, map[string]int{}
	log, err := os.ReadFile(l.Node.LogFile())
	Must(l.T, err)
	for _, line := range strings.Split(string(log), l.DB+" ran ")[1:] {
		n, _, _ := strings.Cut(line, ".")
		runs[n]++
	}
	for n := range strings.FieldsSeq(l.Value("SELECT coalesce(string_agg(n::text, ' '), '') FROM w")) {
		rows[n]++
	}
	for number, code := range r.told {
		if n := fmt.Sprint(number); runs[n] > 1 || code == "" && rows[n] != 1 || code != "" && code != "08007" && rows[n] != 0 {
			wrong = append(wrong, fmt.Sprintf("write %s, told %q: %d runs, %d rows", n, code, runs[n], rows[n]))
		}
	}
	return wrong
}

func underKills(l *Lab, kills int, next *atomic.Int64, naive bool) *killRun {
	r := &killRun{told: map[int]string{}}
	var over atomic.Bool
	var made [4]atomic.Int64 // transactions of each client since the last kill
	killer := l.Admin()
	defer killer.Close(l.T.Context())
	idler := MustLogin(l.T, l.Transaction(), "work_mem", "77kB")
	defer idler.Terminate()
	victims := "query <> ''"
	if naive { // The control shows only if a write has run, so its kills aim at the sleep in put().
		victims = "wait_event = 'PgSleep'"
	}
	l.Each(4, func(i int) error {
		defer over.Store(true)
		for i == 0 && kills > 0 && !over.Load() {
			tag := try.Get(killer.Exec(l.T.Context(), `SELECT pg_terminate_backend(pid), pg_sleep(0.005), set_config('killed.pid', pid::text, false) FROM (SELECT pid FROM pg_stat_activity
				WHERE datname = current_database() AND usename <> 'postgres' AND `+IsNoReader+` AND `+victims+` ORDER BY random() LIMIT 1) x`))
			kills -= int(tag.RowsAffected())
			for i := range made {
				made[i].Store(0)
			}
			// A request is replayed once, so the next kill waits until the last one is dealt with.
			try.To(poll.Eventually(func() (bool, error) {
				left, err := killer.Exec(l.T.Context(), "SELECT FROM pg_stat_activity WHERE pid::text = current_setting('killed.pid', true)")
				return over.Load() || left.RowsAffected() == 0 && min(made[1].Load(), made[2].Load(), made[3].Load()) >= 2, err
			}))
			if got := try.Get(idler.Exchange(1, Query("SHOW work_mem"))); got != "T D[77kB] C[SHOW] Z[I]" {
				return fmt.Errorf("the idle session: %s", got)
			}
			r.idle += int(tag.RowsAffected())
		}
		for i > 0 && !over.Load() {
			try.To(l.Transaction().With(func(c *Raw) error {
				for !over.Load() && r.work(c, int(next.Add(1)), naive) {
					made[i].Add(1)
				}
				return nil
			}))
		}
		return nil
	})
	return r
}

// work makes one transaction and reports whether the session goes on.
func (r *killRun) work(c *Raw, n int, naive bool) bool {
	kind := rand.IntN(6)
	sql := fmt.Sprintf([]string{"SELECT put(%d)", "SELECT stable(%d)", "SELECT %d::checked", "BEGIN; SELECT %d::checked", "SELECT max(%d) FROM generate_series(1, 5000)"}[min(kind, 4)], n)
	request := Script(Query(sql))
	if kind != 3 && n%2 == 0 {
		request = Script(Run(sql), Sync)
	}
	exchange := func(request Conversation) string {
		c.Send(request[0].Send...) //nolint:errcheck // the last error can still be read
		return try.Get(c.Answers(1))
	}
	got := exchange(Conversation{{Send: request}})
	if naive && got == "E[08007] Z[I]" {
		got = exchange(Conversation{{Send: request}})
	}
	if kind == 3 && !strings.HasSuffix(got, "EOF") {
		got += exchange(Conversation{Says("COMMIT", "")})
	}
	_, code, failed := strings.Cut(got, "E[")
	code, _, _ = strings.Cut(code, "]")
	ended := strings.HasSuffix(got, "EOF")
	if right := strings.Count(got, fmt.Sprintf("D[%d]", n)); right != strings.Count(got, "D[") || right > 1 || !failed && right == 0 && !ended {
		try.To(fmt.Errorf("%s: %s", sql, got))
	}
	r.Lock()
	defer r.Unlock()
	switch {
	case ended && !failed: // a reset has taken the error with it
		r.told[n] = "08007"
	case kind < 4:
		r.told[n] = code
	case failed && code != "57P01": // which is for the session, and was due before this read
		r.lost++
	default:
		r.reads++
	}
	if ended {
		r.sessions++
	}
	return !ended
}
