package reads

import (
	"fmt"
	"strings"
	"testing"
	"time"

	. "fencepost/test/e2e"
)

const (
	// onStandby is true on the standbys of newReaders. It names a column, so that it is not computed while the statement is planned.
	onStandby = "(n < 0 OR public.server() = 'S')"
	// endlessSeries has one row on the primary.
	endlessSeries = "generate_series(1, CASE WHEN " + onStandby + " THEN 1e12 ELSE 1 END)"
	endlessRead   = readCounter + " WHERE (SELECT count(*) FROM (SELECT " + endlessSeries + ") AS s) > 0"
	endlessRows   = "SELECT repeat('x', 30000), " + endlessSeries + " FROM counter"
	mayLag        = "-c fencepost.reads=lagging"
)

// newPatientReaders has standbys that never end a read themselves.
func newPatientReaders(t *testing.T, f Front) *readers {
	g := newReaders(t, f)
	for _, n := range g.Nodes[1:] {
		Must(t, n.Configure(map[string]string{"max_standby_streaming_delay": "-1", "max_standby_archive_delay": "-1", "hot_standby_feedback": "off"}))
	}
	return g
}

// startsOnStandby sends a read until the first standby has one whose row in pg_stat_activity meets a condition.
func (g *readers) startsOnStandby(t *testing.T, c *Raw, sql, condition string) {
	t.Helper()
	g.diverted(t, c, oneRow, Query(readCounter))
	before := g.whyPrimary()
	Must(t, c.Send(Query(sql)))
	Await(t, "the read runs on the standby", func() bool {
		if now := g.whyPrimary(); now != before {
			before = now
			_, err := c.Answers(1)
			Must(t, err)
			Must(t, c.Send(Query(sql)))
		}
		return g.Holds(g.Nodes[1], "EXISTS (SELECT FROM pg_stat_activity WHERE query ~ '1[e]12' AND backend_xmin IS NOT NULL AND "+condition+")")
	})
}

// withSnapshot returns a client that is idle in a REPEATABLE READ transaction on a standby.
func (g *readers) withSnapshot(t *testing.T) *Raw {
	t.Helper()
	c := MustLogin(t, g.Transaction(), "options", mayLag)
	Await(t, "a transaction runs on a standby", func() bool {
		c.Does(t, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
		at, _ := c.Query(readCounter)
		if at != atStandby {
			c.Does(t, "ROLLBACK")
		}
		return at == atStandby
	})
	return c
}

// commitsAfter runs statements on the primary, and then waits for a commit under remote_apply.
func (g *readers) commitsAfter(t *testing.T, statements ...string) {
	t.Helper()
	c := MustLogin(t, g.Direct())
	g.SQL(statements...)
	began := time.Now()
	c.Does(t, "SET synchronous_commit = remote_apply", "INSERT INTO written SELECT 'yield', count(*) FROM written")
	t.Logf("the commit waited %v", time.Since(began))
	c.Terminate()
}

// awaitOlderSnapshots is needed because VACUUM keeps a row that a query on the primary can still see, even a probe of Fencepost.
const awaitOlderSnapshots = `DO $$ BEGIN
	WHILE EXISTS (SELECT FROM pg_stat_activity, counter
		WHERE pid <> pg_backend_pid() AND greatest(age(backend_xmin), age(backend_xid)) >= age(counter.xmin))
	LOOP
		PERFORM pg_sleep(0.005), pg_stat_clear_snapshot();
	END LOOP;
END $$`

var vacuumCounter = []string{"UPDATE counter SET n = n", awaitOlderSnapshots, "VACUUM (TRUNCATE false) counter"}

func TestReadsYieldToReplay(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "15") {
		g := newPatientReaders(t, Front{Version: version, Standbys: 1, Lines: []string{"cancel_on_disconnect = false"}})
		Must(t, g.Node.Configure(map[string]string{"synchronous_standby_names": "*", "synchronous_commit": "local"}))
		Await(t, "the standby is synchronous", func() bool {
			return g.Holds(g.Node, "EXISTS (SELECT FROM pg_stat_replication WHERE sync_state = 'sync')")
		})
		g.Checkup(true, "hot_standby_feedback = off", "max_standby_streaming_delay = -1", "what replay waits for")
		t.Run("errors", func(t *testing.T) { readsThatFail(t, g) })
		t.Run("without pg_monitor", func(t *testing.T) { readsYield(t, g, vacuumCounter...) })
		t.Run("lock", func(t *testing.T) { readsYield(t, g, "BEGIN; LOCK counter; COMMIT") })
		g.commitsAfter(t, "GRANT pg_monitor TO "+AnyUser+", "+AppUser)
		t.Run("snapshot", func(t *testing.T) { readsYield(t, g, vacuumCounter...) })
		t.Run("bystander", func(t *testing.T) { readsInNobodysWay(t, g) })
	}
}

// A row that was rolled back is in nobody's snapshot, so replay waits only for the read's pin on the page. The name of that wait event
// depends on the version. The second conflict is with the read's snapshot.
func TestReadsYieldTheirBufferPin(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "15", "19") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			g := newPatientReaders(t, Front{Version: version, Standbys: 1})
			Must(t, g.Node.Configure(map[string]string{"synchronous_standby_names": "*", "synchronous_commit": "local"}))
			Await(t, "the standby is synchronous", func() bool {
				return g.Holds(g.Node, "EXISTS (SELECT FROM pg_stat_replication WHERE sync_state = 'sync')")
			})
			g.commitsAfter(t, "GRANT pg_monitor TO "+AnyUser+", "+AppUser)
			for _, conflict := range [][]string{{"BEGIN; INSERT INTO counter VALUES (0); ROLLBACK", "VACUUM (TRUNCATE false) counter"}, vacuumCounter} {
				c := g.warm(t, g.Transaction())
				g.startsOnStandby(t, c, endlessRead, "query ~ 'count[(]'")
				g.commitsAfter(t, conflict...)
				Must(t, c.Expect(fmt.Sprintf(oneRow, g.row(atPrimary))))
			}
		})
	}
}

func readsYield(t *testing.T, g *readers, conflict ...string) {
	idle := g.withSnapshot(t)
	idle.Does(t, "SET TimeZone = 'Asia/Tokyo'")
	movable := MustLogin(t, g.Transaction())
	g.inBlock(t, movable)
	deaf := g.warm(t, g.Transaction())
	running := g.warm(t, g.Transaction())
	leaving := g.warm(t, g.Transaction(), "application_name", "leaving")
	suspended := g.withSnapshot(t)
	suspended.Says(t, "1 2 D[1] s", Parse("", "SELECT generate_series(1, 3) FROM counter"), Bind("", ""), Execute("", 1), Flush)
	g.startsOnStandby(t, deaf, endlessRows, "wait_event = 'ClientWrite'")
	g.startsOnStandby(t, running, endlessRead, "query ~ 'count[(]'")
	g.startsOnStandby(t, leaving, endlessRead, "application_name = 'leaving'")
	leaving.Reset()

	g.commitsAfter(t, conflict...)

	Must(t, running.Expect(fmt.Sprintf(oneRow, g.row(atPrimary))))
	movable.Does(t, readCounter, "COMMIT")
	got, err := deaf.Answers(1)
	if err != nil || !strings.HasSuffix(got, "E[40001] Z[I]") {
		t.Errorf("a client that did not read got %s, %v", Short(got), err)
	}
	suspended.Says(t, "E[40001] Z[E]", Execute("", 1), Sync)
	idle.Says(t, "E[40001] Z[E]", Query(readCounter))
	for _, c := range []*Raw{suspended, idle} {
		c.Says(t, "E[25P02] Z[E]", Query(readCounter))
		c.Says(t, "C[ROLLBACK] Z[I]", Query("COMMIT"))
	}
	idle.Asks(t, "SELECT current_setting('TimeZone') = 'Asia/Tokyo'", "f")
	g.diverted(t, deaf, oneRow, Query(readCounter))
}

// checksPass waits until Fencepost has checked the first standby for conflicts more often than any of its rules needs.
func (g *readers) checksPass(t *testing.T) {
	t.Helper()
	seen := map[string]bool{}
	Await(t, "the standby is checked", func() bool {
		var last string
		const sql = "SELECT coalesce(max(query_start)::text, '') FROM pg_stat_activity WHERE application_name = 'fencepost conflicts'"
		Must(t, g.Nodes[1].QueryRow(t.Context(), sql, &last))
		seen[last] = true
		return len(seen) > 9
	})
}

// readsInNobodysWay leaves the standby delayed.
func readsInNobodysWay(t *testing.T, g *readers) {
	standby := g.Nodes[1]
	report, lagging := g.withSnapshot(t), g.warm(t, g.Transaction(), "options", mayLag)
	own := MustLogin(t, g.Transaction(), "options", "-c fencepost.target=standby")
	own.Does(t, "BEGIN", "SELECT count(*) FROM written")
	g.SQL("BEGIN; LOCK written; INSERT INTO written VALUES ('own', 1); COMMIT")
	g.checksPass(t)
	own.Does(t, "SELECT count(*) FROM written", "COMMIT")
	g.commitsAfter(t)

	// The delayed standby replays the lock at once, and its release in an hour.
	Must(t, standby.Configure(map[string]string{"recovery_min_apply_delay": "1h"}))
	Await(t, "the standby has the lock", func() bool {
		g.SQL("BEGIN; LOCK written; INSERT INTO written SELECT 'delayed', count(*) FROM written; COMMIT")
		return g.Holds(standby, "EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'RecoveryApplyDelay')")
	})
	lagging.Asks(t, "SELECT public.server() FROM written LIMIT 1", atPrimary)
	report.Asks(t, readCounter, atStandby)
	report.Does(t, "COMMIT")
}

func readsThatFail(t *testing.T, g *readers) {
	c := g.warm(t, g.Transaction())
	const divides = readCounter + " WHERE 1 / $1::int > 0"
	const pooled = "ARRAY(SELECT pid FROM pg_stat_activity WHERE datname = 'e2e' AND application_name !~ '^fencepost')"
	var pids string
	Must(t, g.Nodes[1].QueryRow(t.Context(), "SELECT "+pooled+"::text", &pids))
	refusedBefore := g.stayed("refused")
	Await(t, "the primary is asked", func() bool {
		c.Says(t, "1 E[22012] Z[I]", Script(Run(divides, "0"), Sync)...)
		c.Says(t, "3 1 E[22012] Z[I]", CloseStatement("d"), Parse("d", divides), Bind("", "d", "0"), Execute("", 0), Sync)
		return g.stayed("refused") >= refusedBefore+10
	})
	Await(t, "the primary is asked on a connection that must prepare the statement first", func() bool {
		holder := MustLogin(t, g.Transaction())
		defer holder.Terminate()
		holder.Does(t, "BEGIN")
		refusedBefore = g.stayed("refused")
		c.Says(t, "E[22P02] Z[I]", Bind("", "d", "bad"), Execute("", 0), Sync)
		return g.stayed("refused") > refusedBefore
	})
	c.Says(t, "1 t T Z[I]", Parse("", divides), DescribeStatement(""), Sync)
	c.Says(t, "E[22P02] Z[I]", Bind("", "", "bad"), Execute("", 0), Sync)
	g.diverted(t, c, "2 %s C[SELECT 1] Z[I]", Bind("", "d", "1"), Execute("", 0), Sync)
	Same(t, "reads that a bad parameter has kept on the primary", g.stayed("refused_before"), 0)
	Same(t, "the standby's connections are still open", g.Holds(g.Nodes[1], pooled+" @> '"+pids+"'"), true)

	Must(t, g.Nodes[1].Configure(map[string]string{"temp_file_limit": "0", "work_mem": "1MB"}))
	Await(t, "the refusal is remembered", func() bool {
		c.Asks(t, "SELECT count(*) FROM generate_series(1, 50000)", "50000")
		return g.stayed("refused_before") > 0
	})
	Must(t, g.Nodes[1].Configure(map[string]string{"temp_file_limit": "-1"}))
}

// Replay is paused until the promotion, so that the conflict begins only when the primary is gone.
func TestReadsYieldToPromotion(t *testing.T) {
	t.Parallel()
	g := newPatientReaders(t, Front{Standbys: 1})
	next := g.Nodes[1]
	report := g.withSnapshot(t)
	g.replays(t, next, false)
	g.SQL(vacuumCounter...)
	g.Fill("flushed", 1)
	end := g.Position(g.Node, "pg_current_wal_flush_lsn")
	Await(t, "the standby has the VACUUM", func() bool { return g.Position(next, "pg_last_wal_receive_lsn") >= end })
	Must(t, g.Node.Kill())
	g.replays(t, next, true)
	began := time.Now()
	t.Logf("the promotion took %v", g.Promote(next).Sub(began))
	report.Says(t, "E[40001] Z[E]", Query(readCounter))
}

func TestReadsLeaveAReplayedLock(t *testing.T) {
	t.Parallel()
	g := newPatientReaders(t, Front{Standbys: 2, Shard: []string{`standby_balance = "round_robin"`}})
	next, orphan := g.Nodes[1], g.Nodes[2]
	g.warm(t, g.Transaction())
	MustLogin(t, g.Direct()).Does(t, "BEGIN", "LOCK counter")
	g.Fill("flushed", 1)
	Must(t, g.Cluster.CatchUp(t.Context()))
	var clients []*Raw
	for _, mode := range []string{"fresh", "lagging"} {
		Await(t, "a read waits on the standby that is not promoted", func() bool {
			c := MustLogin(t, g.Transaction(), "options", "-c fencepost.reads="+mode)
			// Some of these wait on the primary, from where a read with a user's function would not be repeated.
			Must(t, c.Send(Query("SELECT n FROM counter AS "+mode)))
			clients = append(clients, c)
			g.Seen(orphan)
			return g.Holds(orphan, "EXISTS (SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query ~ '"+mode+"')")
		})
	}
	Must(t, next.Configure(map[string]string{"default_transaction_read_only": "off"}))
	Must(t, g.Node.Kill())
	promoted := g.Promote(next)
	for _, c := range clients {
		got, err := c.Answers(1)
		Check(t, "a read", got, err, "T D[0] C[SELECT 1] Z[I]")
	}
	t.Logf("the reads were answered %v after the promotion", time.Since(promoted))
	Await(t, "nothing waits there", func() bool { return g.Holds(orphan, "NOT EXISTS (SELECT FROM pg_locks WHERE NOT granted)") })
}
