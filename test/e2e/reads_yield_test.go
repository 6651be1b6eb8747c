package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

const (
	// onStandby is true on the standbys of newReaders. It names a column, so that it is not computed while the statement is planned.
	onStandby = "(n < 0 OR 'S'::bytea::text = 'S')"
	// endlessSeries has one row on the primary.
	endlessSeries = "generate_series(1, CASE WHEN " + onStandby + " THEN 1e12 ELSE 1 END)"
	endlessRead   = readCounter + " WHERE (SELECT count(*) FROM (SELECT " + endlessSeries + ") AS s) > 0"
	endlessRows   = "SELECT repeat('x', 30000), " + endlessSeries + " FROM counter"
	mayLag        = "-c fencepost.reads=lagging"
)

// newPatientReaders has standbys that never end a read themselves.
func newPatientReaders(t *testing.T, f front) *readers {
	g := newReaders(t, f)
	for _, n := range g.nodes[1:] {
		must(t, n.Configure(map[string]string{"max_standby_streaming_delay": "-1", "max_standby_archive_delay": "-1", "hot_standby_feedback": "off"}))
	}
	return g
}

// startsOnStandby sends a read until the first standby has one whose row in pg_stat_activity meets a condition.
func (g *readers) startsOnStandby(t *testing.T, c *raw, sql, condition string) {
	t.Helper()
	g.diverted(t, c, oneRow, query(readCounter))
	onPrimary := func() (reasons string) {
		for _, row := range g.rows("SHOW READS") {
			reasons += row["why_primary"]
		}
		return reasons
	}
	before := onPrimary()
	must(t, c.send(query(sql)))
	await(t, "the read runs on the standby", func() bool {
		if now := onPrimary(); now != before {
			before = now
			_, err := c.answers(1)
			must(t, err)
			must(t, c.send(query(sql)))
		}
		return g.holds(g.nodes[1], "EXISTS (SELECT FROM pg_stat_activity WHERE query ~ '1[e]12' AND backend_xmin IS NOT NULL AND "+condition+")")
	})
}

// withSnapshot returns a client that is idle in a REPEATABLE READ transaction on a standby.
func (g *readers) withSnapshot(t *testing.T) *raw {
	t.Helper()
	c := mustLogin(t, g.transaction(), "options", mayLag)
	await(t, "a transaction runs on a standby", func() bool {
		c.does(t, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
		at, _ := c.query(readCounter)
		if at != atStandby {
			c.does(t, "ROLLBACK")
		}
		return at == atStandby
	})
	return c
}

// commitsAfter runs statements on the primary, and then waits for a commit under remote_apply.
func (g *readers) commitsAfter(t *testing.T, statements ...string) {
	t.Helper()
	c := mustLogin(t, g.direct())
	g.sql(statements...)
	began := time.Now()
	c.does(t, "SET synchronous_commit = remote_apply", "INSERT INTO written SELECT 'yield', count(*) FROM written")
	t.Logf("the commit waited %v", time.Since(began))
	c.close()
}

var vacuumCounter = []string{"UPDATE counter SET n = n", "VACUUM (TRUNCATE false) counter"}

func TestReadsYieldToReplay(t *testing.T) {
	t.Parallel()
	for _, version := range versions(t, "15") {
		g := newPatientReaders(t, front{version: version, standbys: 1, lines: []string{"cancel_on_disconnect = false"}})
		must(t, g.node.Configure(map[string]string{"synchronous_standby_names": "*", "synchronous_commit": "local"}))
		await(t, "the standby is synchronous", func() bool {
			return g.holds(g.node, "EXISTS (SELECT FROM pg_stat_replication WHERE sync_state = 'sync')")
		})
		g.checkup(true, "hot_standby_feedback = off", "max_standby_streaming_delay = -1", "what replay waits for")
		t.Run("errors", func(t *testing.T) { readsThatFail(t, g) })
		if !testing.Short() {
			t.Run("without pg_monitor", func(t *testing.T) { readsYield(t, g, vacuumCounter...) })
			t.Run("lock", func(t *testing.T) { readsYield(t, g, "BEGIN; LOCK counter; COMMIT") })
		}
		g.commitsAfter(t, "GRANT pg_monitor TO "+anyUser+", "+appUser)
		t.Run("snapshot", func(t *testing.T) { readsYield(t, g, vacuumCounter...) })
		t.Run("bystander", func(t *testing.T) { readsInNobodysWay(t, g) })
	}
}

func readsYield(t *testing.T, g *readers, conflict ...string) {
	idle := g.withSnapshot(t)
	idle.does(t, "SET TimeZone = 'Asia/Tokyo'")
	movable := mustLogin(t, g.transaction())
	g.inBlock(t, movable)
	deaf := g.warm(t, g.transaction())
	running := g.warm(t, g.transaction())
	leaving := g.warm(t, g.transaction(), "application_name", "leaving")
	suspended := g.withSnapshot(t)
	suspended.says(t, "1 2 D[1] s", parse("", "SELECT generate_series(1, 3) FROM counter"), bind("", ""), execute("", 1), flush)
	g.startsOnStandby(t, deaf, endlessRows, "wait_event = 'ClientWrite'")
	g.startsOnStandby(t, running, endlessRead, "query ~ 'count[(]'")
	g.startsOnStandby(t, leaving, endlessRead, "application_name = 'leaving'")
	leaving.Reset()

	g.commitsAfter(t, conflict...)

	must(t, running.expect(fmt.Sprintf(oneRow, g.row(atPrimary))))
	movable.does(t, readCounter, "COMMIT")
	got, err := deaf.answers(1)
	if err != nil || !strings.HasSuffix(got, "E[40001] Z[I]") {
		t.Errorf("a client that did not read got %s, %v", short(got), err)
	}
	suspended.says(t, "E[40001] Z[E]", execute("", 1), sync_)
	idle.says(t, "E[40001] Z[E]", query(readCounter))
	for _, c := range []*raw{suspended, idle} {
		c.says(t, "E[25P02] Z[E]", query(readCounter))
		c.says(t, "C[ROLLBACK] Z[I]", query("COMMIT"))
	}
	idle.asks(t, "SELECT current_setting('TimeZone') = 'Asia/Tokyo'", "f")
	g.diverted(t, deaf, oneRow, query(readCounter))
}

// checksPass waits until Fencepost has checked the first standby for conflicts more often than any of its rules needs.
func (g *readers) checksPass(t *testing.T) {
	t.Helper()
	seen := map[string]bool{}
	await(t, "the standby is checked", func() bool {
		var last string
		const sql = "SELECT coalesce(max(query_start)::text, '') FROM pg_stat_activity WHERE application_name = 'fencepost conflicts'"
		must(t, g.nodes[1].QueryRow(t.Context(), sql, &last))
		seen[last] = true
		return len(seen) > 9
	})
}

// readsInNobodysWay leaves the standby delayed.
func readsInNobodysWay(t *testing.T, g *readers) {
	standby := g.nodes[1]
	report, lagging := g.withSnapshot(t), g.warm(t, g.transaction(), "options", mayLag)
	own := mustLogin(t, g.transaction(), "options", "-c fencepost.target=standby")
	own.does(t, "BEGIN", "SELECT count(*) FROM written")
	g.sql("BEGIN; LOCK written; INSERT INTO written VALUES ('own', 1); COMMIT")
	g.checksPass(t)
	own.does(t, "SELECT count(*) FROM written", "COMMIT")
	g.commitsAfter(t)

	// The delayed standby replays the lock at once, and its release in an hour.
	must(t, standby.Configure(map[string]string{"recovery_min_apply_delay": "1h"}))
	await(t, "the standby has the lock", func() bool {
		g.sql("BEGIN; LOCK written; INSERT INTO written SELECT 'delayed', count(*) FROM written; COMMIT")
		return g.holds(standby, "EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'RecoveryApplyDelay')")
	})
	lagging.asks(t, "SELECT 'S'::bytea FROM written LIMIT 1", atPrimary)
	report.asks(t, readCounter, atStandby)
	report.does(t, "COMMIT")
}

func readsThatFail(t *testing.T, g *readers) {
	c := g.warm(t, g.transaction())
	const divides = readCounter + " WHERE 1 / $1::int > 0"
	const pooled = "ARRAY(SELECT pid FROM pg_stat_activity WHERE datname = 'e2e' AND application_name !~ '^fencepost')"
	var pids string
	must(t, g.nodes[1].QueryRow(t.Context(), "SELECT "+pooled+"::text", &pids))
	refusedBefore := g.stayed("refused")
	await(t, "the primary is asked", func() bool {
		c.says(t, "1 E[22012] Z[I]", script(run(divides, "0"), sync_)...)
		c.says(t, "3 1 E[22012] Z[I]", closeStatement("d"), parse("d", divides), bind("", "d", "0"), execute("", 0), sync_)
		return g.stayed("refused") >= refusedBefore+10
	})
	await(t, "the primary is asked on a connection that must prepare the statement first", func() bool {
		holder := mustLogin(t, g.transaction())
		defer holder.close()
		holder.does(t, "BEGIN")
		refusedBefore = g.stayed("refused")
		c.says(t, "E[22P02] Z[I]", bind("", "d", "bad"), execute("", 0), sync_)
		return g.stayed("refused") > refusedBefore
	})
	c.says(t, "1 t T Z[I]", parse("", divides), describeStatement(""), sync_)
	c.says(t, "E[22P02] Z[I]", bind("", "", "bad"), execute("", 0), sync_)
	g.diverted(t, c, "2 %s C[SELECT 1] Z[I]", bind("", "d", "1"), execute("", 0), sync_)
	same(t, "reads that a bad parameter has kept on the primary", g.stayed("refused_before"), 0)
	same(t, "the standby's connections are still open", g.holds(g.nodes[1], pooled+" @> '"+pids+"'"), true)

	must(t, g.nodes[1].Configure(map[string]string{"temp_file_limit": "0", "work_mem": "1MB"}))
	await(t, "the refusal is remembered", func() bool {
		c.asks(t, "SELECT count(*) FROM generate_series(1, 50000)", "50000")
		return g.stayed("refused_before") > 0
	})
	must(t, g.nodes[1].Configure(map[string]string{"temp_file_limit": "-1"}))
}

// Replay is paused until the promotion, so that the conflict begins only when the primary is gone.
func TestReadsYieldToPromotion(t *testing.T) {
	if testing.Short() {
		t.Skip("needs two servers of its own")
	}
	t.Parallel()
	g := newPatientReaders(t, front{standbys: 1})
	next := g.nodes[1]
	report := g.withSnapshot(t)
	g.replays(t, next, false)
	g.sql(vacuumCounter...)
	g.fill("flushed", 1)
	end := g.position(g.node, "pg_current_wal_flush_lsn")
	await(t, "the standby has the VACUUM", func() bool { return g.position(next, "pg_last_wal_receive_lsn") >= end })
	must(t, g.node.Kill())
	g.replays(t, next, true)
	began := time.Now()
	t.Logf("the promotion took %v", g.promote(next).Sub(began))
	report.says(t, "E[40001] Z[E]", query(readCounter))
}

func TestReadsLeaveAReplayedLock(t *testing.T) {
	if testing.Short() {
		t.Skip("needs three servers of its own")
	}
	t.Parallel()
	g := newPatientReaders(t, front{standbys: 2, shard: []string{`standby_balance = "round_robin"`}})
	next, orphan := g.nodes[1], g.nodes[2]
	g.warm(t, g.transaction())
	mustLogin(t, g.direct()).does(t, "BEGIN", "LOCK counter")
	g.fill("flushed", 1)
	must(t, g.cluster.CatchUp(t.Context()))
	var clients []*raw
	for _, mode := range []string{"fresh", "lagging"} {
		await(t, "a read waits on the standby that is not promoted", func() bool {
			c := mustLogin(t, g.transaction(), "options", "-c fencepost.reads="+mode)
			must(t, c.send(query(readCounter+" AS "+mode)))
			clients = append(clients, c)
			g.seen(orphan)
			return g.holds(orphan, "EXISTS (SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query ~ '"+mode+"')")
		})
	}
	must(t, next.Configure(map[string]string{"default_transaction_read_only": "off"}))
	must(t, g.node.Kill())
	promoted := g.promote(next)
	for _, c := range clients {
		g.fresh(t, c)
	}
	t.Logf("the reads were answered %v after the promotion", time.Since(promoted))
	await(t, "nothing waits there", func() bool { return g.holds(orphan, "NOT EXISTS (SELECT FROM pg_locks WHERE NOT granted)") })
}
