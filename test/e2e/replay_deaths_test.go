package e2e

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
)

// A client hears the same whatever kills its server, at each point of the protocol.
func TestReplayDeaths(t *testing.T) {
	const row, unknown, lost = "D[1] C[SELECT 1] Z[I]", "E[08007] Z[I]", "E[57P01] Z[E]"
	begin, rollback := says("BEGIN; INSERT INTO w VALUES (1)", "C[BEGIN] C[INSERT 0 1] Z[T]"), says("ROLLBACK", "C[ROLLBACK] Z[I]")
	set, show := says("SET application_name = mine", "C[SET] Z[I]"), says("SHOW application_name", "T D[mine] C[SHOW] Z[I]")
	points := []struct {
		name, database string
		before, after  conversation
	}{
		{"idle", "transaction", conversation{set}, conversation{show}},
		{"an idle session", "session", conversation{set}, conversation{{nil, "E[57P01] EOF"}}},
		{"an idle session that can move", "moves", conversation{says("SET work_mem = 77", "C[SET] Z[I]"), {script(parse("s", "SHOW work_mem"), sync_), "1 Z[I]"}},
			conversation{{script(bind("", "s"), execute("", 0), sync_), "2 D[77kB] C[SHOW] Z[I]"}}},
		{"a read", "transaction", conversation{set, says("SELECT gate()", "")}, conversation{{nil, "T " + row}, show}},
		{"a prepared read", "transaction", conversation{{script(parse("s", "SELECT gate()"), bind("", "s"), execute("", 0), sync_), ""}}, conversation{{nil, "1 2 " + row}}},
		{"a write", "transaction", conversation{says("INSERT INTO w SELECT gate()", "")}, conversation{{nil, unknown}, set}},
		{"between messages", "transaction", conversation{{script(run("SELECT 1"), flush), "1 2 D[1] C[SELECT 1]"}}, conversation{{nil, "E[08007] EOF"}}},
		{"a pipeline", "transaction", conversation{{script(query("SELECT gate()"), query("SELECT 1")), ""}}, conversation{{nil, "E[08007] EOF"}}},
		{"COPY in", "transaction", conversation{begin, says("COPY w FROM STDIN", "G")}, conversation{{nil, "E[57P01] EOF"}}},
		{"COPY out", "transaction", conversation{says("COPY (SELECT gate()) TO STDOUT", "")}, conversation{{nil, unknown}}},
		{"a quiet block", "transaction", conversation{begin}, conversation{says("COMMIT", "E[57P01] Z[I]"), set}},
		{"a quiet block of a session", "session", conversation{begin}, conversation{says("COMMIT", "E[57P01] EOF")}},
		{"a quiet block of reads", "repeats", conversation{says("BEGIN READ ONLY", "C[BEGIN] Z[T]"), says("TABLE w", "T C[SELECT 0] Z[T]")}, conversation{says("COMMIT", "C[COMMIT] Z[I]")}},
		{"a statement of a block", "transaction", conversation{begin, says("SELECT gate()", "")}, conversation{{nil, lost}, rollback}},
		{"COMMIT", "transaction", conversation{begin, says("COMMIT", "")}, conversation{{nil, unknown}, set}},
	}
	deaths := []string{"terminated", "immediate", "frozen"}
	if full {
		deaths = []string{"terminated", "reset", "fast", "immediate", "killed", "frozen", "superseded", "cut"}
	}
	replayVersions(t, func(t *testing.T, version string) {
		var g *group
		var network *relay.Relay
		for _, death := range deaths {
			if g == nil || g.node != g.nodes[0] {
				g, network = gatedGroup(t, version)
			}
			old, ctx := g.node, t.Context()
			g.sql("UPDATE gate SET closed = true")
			var clients []*raw
			sleep := 0
			for _, p := range points {
				clients = append(clients, mustLogin(t, g.mode(p.database)))
				must(t, clients[len(clients)-1].hold(p.before), death, p.name)
				if p.before[len(p.before)-1].want == "" {
					sleep++
				}
			}
			g.eventually(sleep, "wait_event = 'PgSleep'")
			g.sql("UPDATE gate SET closed = false")
			must(t, g.cluster.CatchUp(ctx))
			held := map[string]bool{}
			for _, r := range g.rows("SHOW SERVERS") {
				held[r["id"]] = r["state"] == "active"
			}
			pids := strings.ReplaceAll(g.pids(), " ", ",")
			terminate := func() error { return old.Exec(ctx, "SELECT pg_terminate_backend(unnest(ARRAY["+pids+"]))") }
			must(t, map[string]func() error{
				"terminated": terminate, "reset": func() error { network.Reset(); return terminate() }, "killed": old.Kill, "frozen": old.Freeze, "cut": network.Cut,
				"fast": func() error { return old.Stop(ctx, pgcluster.Fast) }, "immediate": func() error { return old.Stop(ctx, pgcluster.Immediate) },
				"superseded": func() error { return nil },
			}[death]())
			if !old.Running() {
				must(t, old.Start(ctx))
			} else if death != "terminated" && death != "reset" {
				g.promote(g.nodes[1])
			}
			await(t, "Fencepost has lost all connections", func() bool {
				for _, r := range g.rows("SHOW SERVERS") {
					if held[r["id"]] {
						return false
					}
				}
				return true
			})
			for i, p := range points {
				should(t, clients[i].hold(p.after), death, p.name)
				clients[i].close()
			}
			same(t, death+": rows", g.value("SELECT count(*)::text FROM w"), "0")
			if g.node != old {
				must(t, old.Kill())
			}
		}
	}, "15")
}

// gatedGroup has a relay before its primary, and a function that sleeps while a gate is closed. A COMMIT of rows in w calls it.
func gatedGroup(t *testing.T, version string) (*group, *relay.Relay) {
	o := serverOptions(version)
	o.Standbys, o.Databases = 1, []string{"e2e"}
	c := pgcluster.New(t, o)
	g := &group{lab: &lab{t: t, node: c.Primary(), db: "e2e"}, cluster: c, nodes: c.Nodes}
	g.sql(`CREATE TABLE gate AS SELECT true AS closed; CREATE TABLE w (n int); GRANT ALL ON gate, w TO PUBLIC;
		CREATE FUNCTION gate() RETURNS int LANGUAGE plpgsql AS $$BEGIN PERFORM pg_sleep(600) FROM gate WHERE closed; RETURN 1; END$$;
		CREATE FUNCTION late() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN PERFORM gate(); RETURN NULL; END$$;
		CREATE CONSTRAINT TRIGGER late AFTER INSERT ON w INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION late()`)
	network, err := relay.Listen(g.node.Addr())
	must(t, err)
	t.Cleanup(network.Close)
	g.pooler = startPooler(t, settings{shard: fmt.Sprintf("hosts = [%q, %q]", network.Addr(), g.nodes[1].Addr()), dbname: "e2e", sections: moreDatabases("e2e"),
		lines: []string{`failover_max_reconnect = "1m"`, `server_login_retry = "200ms"`, `failover_replay_functions = ["public.gate"]`}})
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
	l := newLab(t, "18", "default_pool_size = 4")
	const createPut = `CREATE OR REPLACE FUNCTION put(n int) RETURNS int LANGUAGE plpgsql AS $$
		BEGIN RAISE LOG '%% ran %%.', current_database(), n; INSERT INTO w VALUES (n); PERFORM pg_sleep(%g); RETURN n; END$$`
	l.sql(fmt.Sprintf(createPut, 0.002), `CREATE TABLE w (n int); GRANT ALL ON w TO PUBLIC;
		CREATE FUNCTION stable(n int) RETURNS int STABLE LANGUAGE plpgsql AS $$BEGIN RETURN put(n); END$$; CREATE DOMAIN checked AS int CHECK (put(VALUE) > 0)`)
	var next atomic.Int64
	r := l.underKills(kills, &next, false)
	t.Logf("an idle session noticed nothing of %d kills", r.idle)
	if wrong := r.wrong(l); len(wrong) > 0 {
		t.Error(wrong)
	}
	survived := len(l.pooler.Lines(time.Time{}, "failover survived", `"kind":"select"`))
	t.Logf("%d kills, %d writes, %d reads: %d replayed, %d failed; %d sessions ended", kills, len(r.told), r.reads, survived, r.lost, r.sessions)
	for _, reason := range []string{"lost_again", "partial_answer", "session_state"} {
		t.Logf("%s: %d", reason, len(l.pooler.Lines(time.Time{}, "failover failed", reason)))
	}
	l.sql(fmt.Sprintf(createPut, 0.2))
	await(t, "the control is caught", func() bool { return len(l.underKills(1, &next, true).wrong(l)) > 0 })
}

// wrong holds what the clients were told against the rows, and against the server's log, which shows runs that were rolled back.
func (r *killRun) wrong(l *lab) (wrong []string) {
	runs, rows := map[string]int{}, map[string]int{}
	log, err := os.ReadFile(l.node.LogFile())
	must(l.t, err)
	for _, line := range strings.Split(string(log), l.db+" ran ")[1:] {
		n, _, _ := strings.Cut(line, ".")
		runs[n]++
	}
	for n := range strings.FieldsSeq(l.value("SELECT coalesce(string_agg(n::text, ' '), '') FROM w")) {
		rows[n]++
	}
	for number, code := range r.told {
		if n := fmt.Sprint(number); runs[n] > 1 || code == "" && rows[n] != 1 || code != "" && code != "08007" && rows[n] != 0 {
			wrong = append(wrong, fmt.Sprintf("write %s, told %q: %d runs, %d rows", n, code, runs[n], rows[n]))
		}
	}
	return wrong
}

func (l *lab) underKills(kills int, next *atomic.Int64, naive bool) *killRun {
	r := &killRun{told: map[int]string{}}
	var over atomic.Bool
	var made [4]atomic.Int64 // transactions of each client since the last kill
	killer := l.admin()
	defer killer.Close(l.t.Context())
	idler := mustLogin(l.t, l.transaction(), "work_mem", "77kB")
	defer idler.close()
	victims := "query <> ''"
	if naive { // The control shows only if a write has run, so its kills aim at the sleep in put().
		victims = "wait_event = 'PgSleep'"
	}
	l.each(4, func(i int) error {
		defer over.Store(true)
		for i == 0 && kills > 0 && !over.Load() {
			tag := try.Get(killer.Exec(l.t.Context(), `SELECT pg_terminate_backend(pid), pg_sleep(0.005), set_config('killed.pid', pid::text, false) FROM (SELECT pid FROM pg_stat_activity
				WHERE datname = current_database() AND usename <> 'postgres' AND `+isNoReader+` AND `+victims+` ORDER BY random() LIMIT 1) x`))
			kills -= int(tag.RowsAffected())
			for i := range made {
				made[i].Store(0)
			}
			// A request is replayed once, so the next kill waits until the last one is dealt with.
			try.To(poll.Eventually(func() (bool, error) {
				left, err := killer.Exec(l.t.Context(), "SELECT FROM pg_stat_activity WHERE pid::text = current_setting('killed.pid', true)")
				return over.Load() || left.RowsAffected() == 0 && min(made[1].Load(), made[2].Load(), made[3].Load()) >= 2, err
			}))
			if got := try.Get(idler.exchange(1, query("SHOW work_mem"))); got != "T D[77kB] C[SHOW] Z[I]" {
				return fmt.Errorf("the idle session: %s", got)
			}
			r.idle += int(tag.RowsAffected())
		}
		for i > 0 && !over.Load() {
			try.To(l.transaction().with(func(c *raw) error {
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
func (r *killRun) work(c *raw, n int, naive bool) bool {
	kind := rand.IntN(6)
	sql := fmt.Sprintf([]string{"SELECT put(%d)", "SELECT stable(%d)", "SELECT %d::checked", "BEGIN; SELECT %d::checked", "SELECT max(%d) FROM generate_series(1, 5000)"}[min(kind, 4)], n)
	request := script(query(sql))
	if kind != 3 && n%2 == 0 {
		request = script(run(sql), sync_)
	}
	exchange := func(request conversation) string {
		c.send(request[0].send...) //nolint:errcheck // the last error can still be read
		return try.Get(c.answers(1))
	}
	got := exchange(conversation{{send: request}})
	if naive && got == "E[08007] Z[I]" {
		got = exchange(conversation{{send: request}})
	}
	if kind == 3 && !strings.HasSuffix(got, "EOF") {
		got += exchange(conversation{says("COMMIT", "")})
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
