package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
)

// The functions that name a server keep a statement on the primary. So the standbys of these tests write a bytea in another way.
const (
	readCounter = "SELECT 'S'::bytea, n FROM counter"
	atPrimary   = `\x53`
	atStandby   = "S"
)

// readers is a group with the table counter, in which the test knows the last commit.
type readers struct {
	*group
	n int
}

// newReaders starts one whose fresh reads wait for as long as a test may, unless they are those of the database brief.
func newReaders(t *testing.T, f front, prepare ...func(*group)) *readers {
	t.Helper()
	f.lines = append(f.lines, `reads = "fresh"`, `reads_wait = "1m"`, `catalog_interval = "1h"`)
	f.sections += "\n[databases.brief]\nshard = \"main\"\ndbname = \"e2e\"\nreads_wait = \"20ms\"\n"
	g := &readers{group: startGroup(t, f)}
	g.sql("CREATE TABLE counter (n int)", "INSERT INTO counter VALUES (0)", "GRANT ALL ON counter TO PUBLIC",
		"CREATE UNLOGGED TABLE scratch AS SELECT 7 AS n", "GRANT ALL ON scratch TO PUBLIC")
	for _, p := range prepare {
		p(g.group)
	}
	for _, n := range g.nodes[1:] {
		must(t, n.Configure(map[string]string{"bytea_output": "escape", "default_transaction_read_only": "on", "max_standby_streaming_delay": "0"}))
	}
	must(t, g.cluster.CatchUp(t.Context()))
	g.pooler = startPooler(t, g.settings)
	mustLogin(t, g.transaction()).close() // a monitor that is refused borrows its login
	g.elects(g.node, "healthy")
	for _, n := range g.nodes[1:] {
		g.notes(n.Addr(), "reads=yes", "role=standby")
	}
	return g
}

// write commits beside Fencepost.
func (g *readers) write() {
	g.t.Helper()
	g.n++
	g.sql(fmt.Sprintf("UPDATE counter SET n = %d", g.n))
}

func (g *readers) row(at string) string { return fmt.Sprintf("D[%s|%d]", at, g.n) }

// diverted repeats a request until a standby answers it, and fails if any answer differs otherwise. want has the row as %s. The first read of a
// catalog, and one that finds no connection open soon, goes to the primary.
func (g *readers) diverted(t testing.TB, c *raw, want string, request ...pgproto3.FrontendMessage) {
	t.Helper()
	err := poll.Eventually(func() (bool, error) {
		got, err := c.exchange(strings.Count(want, "Z["), request...)
		must(t, err)
		if got != fmt.Sprintf(want, g.row(atPrimary)) && got != fmt.Sprintf(want, g.row(atStandby)) {
			t.Fatalf("got %s, want %s", got, fmt.Sprintf(want, g.row(atStandby)))
		}
		return strings.Contains(got, g.row(atStandby)), nil
	})
	if err != nil {
		t.Fatalf("no standby answers %s: %v\n%v", want, err, g.rows("SHOW READS"))
	}
}

const oneRow = "T %s C[SELECT 1] Z[I]"

// fresh checks the answer to a readCounter that was sent, whichever server gives it.
func (g *readers) fresh(t testing.TB, c *raw) {
	t.Helper()
	got, err := c.answers(1)
	check(t, "a read", strings.Replace(got, atPrimary, atStandby, 1), err, fmt.Sprintf(oneRow, g.row(atStandby)))
}

func (g *readers) warm(t testing.TB, at place, params ...string) *raw {
	t.Helper()
	c := mustLogin(t, at, params...)
	g.diverted(t, c, oneRow, query(readCounter))
	return c
}

// inBlock begins a READ ONLY block on a standby.
func (g *readers) inBlock(t testing.TB, c *raw) {
	t.Helper()
	g.onStandbyAfter(t, c, "BEGIN READ ONLY")
}

// onStandbyAfter begins a transaction with some statements, until a standby serves the read that follows them.
func (g *readers) onStandbyAfter(t testing.TB, c *raw, statements ...string) {
	t.Helper()
	await(t, "a block runs on a standby", func() bool {
		c.does(t, statements...)
		at, err := c.query(readCounter)
		if must(t, err); at != atStandby {
			c.does(t, "COMMIT")
		}
		return at == atStandby
	})
}

// stayed is how many reads the primary has served for a reason.
func (g *readers) stayed(reason string) (sum int) {
	for _, r := range g.rows("SHOW READS") {
		for part := range strings.SplitSeq(r["why_primary"], ", ") {
			if count, ok := strings.CutPrefix(part, reason+"="); ok {
				n, _ := strconv.Atoi(count)
				sum += n
			}
		}
	}
	return sum
}

func (g *readers) replays(t testing.TB, n *pgcluster.Node, on bool) {
	t.Helper()
	if on {
		must(t, n.Exec(t.Context(), "SELECT pg_wal_replay_resume()"))
		return
	}
	must(t, n.Exec(t.Context(), "SELECT pg_wal_replay_pause()"))
	await(t, "replay is paused", func() bool { return g.holds(n, "pg_get_wal_replay_pause_state() = 'paused'") })
}

func (g *readers) database(name string) place { return place{name, g.pooler.addr, name} }

func TestFreshReads(t *testing.T) {
	t.Parallel()
	g := newReaders(t, front{standbys: 1, lines: []string{"event_loops = 2"}, sections: "[databases.narrow]\nshard = \"main\"\ndbname = \"e2e\"\npool_size = 1\n"})
	standby := g.nodes[1]
	for _, c := range []struct {
		name string
		test func(*testing.T, *readers, *pgcluster.Node)
	}{
		{"every protocol", readsByEveryProtocol}, {"what stays", readsThatStay}, {"the session follows", readsWithSettings},
		{"a standby that is behind", readsBehind}, {"an idle primary", readsOfAnIdlePrimary}, {"pipelines", readsInPipelines},
		{"blocks", readOnlyBlocks}, {"blocks that leave", blocksThatLeave}, {"a standby that gives up", readsGivenUp}, {"PAUSE", readsInAPause},
		{"DDL", readsBehindDDL}, {"lastval", readsBehindADraw}, {"a standby reloads", readsBesideAReload},
		{"statements that move", statementsThatMove}, {"now", timeOfATransaction}, {"settings that move", settingsThatMove},
		{"fresh statements", freshStatements}, {"lost transactions", transactionsThatLoseTheirStandby},
		{"after a reset", readsAfterAReset}, {"two writes", readsInTwoWrites}, {"one snapshot", transactionsWithOneSnapshot},
	} {
		t.Run(c.name, func(t *testing.T) { c.test(t, g, standby) })
	}
}

func readsByEveryProtocol(t *testing.T, g *readers, _ *pgcluster.Node) {
	for _, at := range []place{g.transaction(), g.mode("statement")} {
		c := mustLogin(t, at)
		g.write()
		g.diverted(t, c, oneRow, query(readCounter))
		g.write()
		g.diverted(t, c, "1 2 %s C[SELECT 1] Z[I]", script(run(readCounter+" WHERE n > $1", "-1"), sync_)...)
		g.write()
		g.diverted(t, c, "2 %s C[SELECT 1] Z[I]", bind("", "", "-1"), execute("", 0), sync_)
		c.says(t, "1 t T Z[I]", parse("s", readCounter), describeStatement("s"), sync_)
		g.write()
		g.diverted(t, c, "2 %s C[SELECT 1] Z[I]", script(runNamed("s"), sync_)...)
		g.diverted(t, c, "3 1 2 %s C[SELECT 1] Z[I]", script(closeStatement("s"), parse("s", readCounter), runNamed("s"), sync_)...)

		// The barrier is for the Bind, however long ago the statement was described.
		await(t, "a standby answers behind a Flush", func() bool {
			c.says(t, "1 t T", parse("", readCounter), describeStatement(""), flush)
			g.write()
			got, err := c.exchange(1, bind("", ""), execute("", 0), sync_)
			check(t, "a read behind a Flush", strings.Replace(got, atPrimary, atStandby, 1), err, "2 "+g.row(atStandby)+" C[SELECT 1] Z[I]")
			return strings.Contains(got, g.row(atStandby))
		})

		// The standby's plan is of the old function.
		c.does(t, "CREATE FUNCTION next() RETURNS int STABLE LANGUAGE sql AS 'SELECT n FROM counter'")
		c.says(t, "1 Z[I]", parse("f", "SELECT 'S'::bytea, next()"), sync_)
		g.diverted(t, c, "2 %s C[SELECT 1] Z[I]", script(runNamed("f"), sync_)...)
		g.sql("CREATE OR REPLACE FUNCTION next() RETURNS int STABLE LANGUAGE sql AS 'SELECT n + 1 FROM counter'")
		g.n++
		g.diverted(t, c, "2 %s C[SELECT 1] Z[I]", script(runNamed("f"), sync_)...)
		g.sql("DROP FUNCTION next()")
		g.write()
	}
}

func readsThatStay(t *testing.T, g *readers, _ *pgcluster.Node) {
	c := g.warm(t, g.transaction())
	for _, sql := range []string{readCounter + " FOR UPDATE", "/* fencepost: primary */" + readCounter, "SELECT 'S'::bytea FROM scratch",
		readCounter + "; SELECT 1", "BEGIN; " + readCounter + "; COMMIT", "BEGIN READ ONLY, ISOLATION LEVEL SERIALIZABLE; " + readCounter + "; COMMIT"} {
		c.asks(t, sql, atPrimary)
	}
	for _, state := range [][2]string{{"CREATE TEMPORARY TABLE mine ()", "DROP TABLE mine"}, {"LISTEN news", "UNLISTEN *"},
		{"SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL SERIALIZABLE", "RESET ALL"}} {
		c.does(t, state[0])
		c.asks(t, readCounter, atPrimary)
		c.asks(t, "BEGIN READ ONLY; "+readCounter+"; COMMIT", atPrimary)
		c.does(t, state[1])
		g.diverted(t, c, oneRow, query(readCounter))
	}
	c.does(t, "CREATE TABLE drawn (id serial)", "INSERT INTO drawn DEFAULT VALUES RETURNING lastval()")
	g.diverted(t, c, oneRow, query(readCounter))

	mustLogin(t, g.session()).asks(t, readCounter, atPrimary)
	mustLogin(t, g.transaction(), "options", "-c fencepost.reads=primary").asks(t, readCounter, atPrimary)
	if _, err := g.transaction().login("options", "-c fencepost.reads=stale"); err == nil || !strings.Contains(err.Error(), "22023") {
		t.Errorf("a login with an unknown value: %v", err)
	}
	c.says(t, "E[0A000] EOF", query("SET fencepost.reads = 'primary'"))
}

func readsWithSettings(t *testing.T, g *readers, _ *pgcluster.Node) {
	c := mustLogin(t, g.transaction(), "application_name", "reader")
	c.does(t, "SET TimeZone = 'Asia/Tokyo'", "SET extra_float_digits = -12")
	g.diverted(t, c, oneRow, query(readCounter+" WHERE 'epoch'::timestamptz::text = '1970-01-01 09:00:00+09' AND (1::float8/3)::text = '0.333'"))
	other := g.warm(t, g.transaction())
	g.onStandbyAfter(t, other, beginReport)
	must(t, g.nodes[1].Configure(map[string]string{"default_transaction_read_only": "off"}))
	await(t, "the standby's session has the new value", func() bool { v, _ := other.query("SHOW default_transaction_read_only"); return v == "off" })
	must(t, g.nodes[1].Configure(map[string]string{"default_transaction_read_only": "on"}))
	await(t, "and the old one again", func() bool { v, _ := other.query("SHOW default_transaction_read_only"); return v == "on" })
	other.does(t, "SET TimeZone = 'Asia/Seoul'", "SET work_mem = '5MB'", "COMMIT")
	other.asks(t, "SELECT current_setting('work_mem') || current_setting('TimeZone') || pg_is_in_recovery()", "5MBAsia/Seoulfalse")
	other.does(t, "UPDATE counter SET n = n")
	if told := strings.Join(append(c.settings(), other.settings()...), " "); strings.Contains(told, "only=on") || strings.Contains(told, "standby=on") ||
		!strings.Contains(told, "only=off") {
		t.Errorf("the clients were told %s", told)
	}
}

func readsBehind(t *testing.T, g *readers, standby *pgcluster.Node) {
	patient, brief := g.warm(t, g.transaction()), g.warm(t, g.database("brief"))
	lagging := g.warm(t, g.transaction(), "options", "-c fencepost.reads=lagging")
	g.replays(t, standby, false)
	g.diverted(t, lagging, oneRow, query(readCounter))
	g.sql("SET synchronous_commit = off; UPDATE counter SET n = n + 1")
	lagging.says(t, fmt.Sprintf(oneRow, g.row(atStandby)), query(readCounter))
	g.n++
	await(t, "reads wait no more", func() bool {
		brief.says(t, fmt.Sprintf(oneRow, g.row(atPrimary)), query(readCounter))
		brief.asks(t, "BEGIN READ ONLY; "+readCounter+"; COMMIT", atPrimary)
		return g.stayed("stalled") > 0
	})

	// A read at the barrier can be cancelled, and its client can leave.
	leaving := mustLogin(t, g.transaction())
	waits := func(c *raw) {
		must(t, c.send(query(readCounter)))
		await(t, "a read waits", func() bool { return strings.Contains(fmt.Sprint(g.rows("SHOW CLIENTS")), "state:waiting") })
	}
	waits(patient)
	must(t, patient.cancel(g.pooler.addr))
	must(t, patient.expect("E[57014] Z[I]"))
	waits(leaving)
	leaving.Reset()
	must(t, patient.send(query(readCounter)))
	g.replays(t, standby, true)
	g.fresh(t, patient)
	g.diverted(t, brief, oneRow, query(readCounter))
}

// The primary's insert position lies where no replay ends.
func readsOfAnIdlePrimary(t *testing.T, g *readers, _ *pgcluster.Node) {
	c, open := g.warm(t, g.transaction()), mustLogin(t, g.direct())
	g.write()
	g.sql("SELECT pg_switch_wal()")
	g.diverted(t, c, oneRow, query(readCounter))
	g.write()
	open.does(t, "BEGIN", "SELECT pg_logical_emit_message(true, 'half', repeat('x', 20000))")
	g.diverted(t, c, oneRow, query(readCounter))
	open.does(t, "ROLLBACK")
}

func readsInPipelines(t *testing.T, g *readers, standby *pgcluster.Node) {
	c := g.warm(t, g.transaction())
	const update = "UPDATE counter SET n = n + 1"
	before := g.row(atPrimary)
	g.n++
	c.says(t, "1 2 "+before+" C[SELECT 1] 1 2 C[UPDATE 1] Z[I]", script(run(readCounter), run(update), sync_)...)
	before = g.row(atPrimary)
	g.n++
	c.says(t, fmt.Sprintf(oneRow, before)+" C[UPDATE 1] Z[I]", query(readCounter), query(update), query(readCounter))
	g.fresh(t, c)

	// What comes while the standby runs a read is not for the standby.
	release := g.blocked(t, c, standby)
	must(t, c.send(query(update), query(readCounter)))
	release()
	must(t, c.expect(fmt.Sprintf(oneRow, g.row(atStandby))+" C[UPDATE 1] Z[I]"))
	g.n++
	g.fresh(t, c)
}

// blocked has c send a read that waits for a lock on the standby, and there alone, until release.
func (g *readers) blocked(t testing.TB, c *raw, standby *pgcluster.Node) (release func()) {
	t.Helper()
	g.diverted(t, c, oneRow, query(readCounter))
	locker := mustLogin(t, g.direct())
	locker.does(t, "BEGIN", "LOCK counter")
	g.sql("INSERT INTO written SELECT 'lock', count(*) FROM written")
	must(t, c.send(query(readCounter)))
	await(t, "the read waits on the standby", func() bool { return g.holds(standby, "EXISTS (SELECT FROM pg_locks WHERE NOT granted)") })
	return func() { locker.does(t, "COMMIT") }
}

func readsGivenUp(t *testing.T, g *readers, standby *pgcluster.Node) {
	c := g.warm(t, g.transaction())
	release := g.blocked(t, c, standby)
	must(t, c.cancel(g.pooler.addr))
	must(t, c.expect("E[57014] Z[I]"))
	release()

	release = g.blocked(t, c, standby)
	must(t, standby.Exec(t.Context(), "SELECT pg_terminate_backend(pid) FROM pg_locks WHERE NOT granted"))
	await(t, "the loss is counted", func() bool { return g.stayed("lost") > 0 })
	release()
	must(t, c.expect(fmt.Sprintf(oneRow, g.row(atPrimary))))

	// A read that is slow on the standby alone holds a lock which replay needs.
	slow := readCounter + " WHERE (SELECT count(*) FROM (SELECT generate_series(1, CASE WHEN n < 0 OR 'S'::bytea::text = 'S' THEN 1e12 ELSE 1 END)) AS s) > 0"
	g.diverted(t, c, oneRow, query(readCounter))
	must(t, c.send(script(parse("slow", slow), runNamed("slow"), sync_)...))
	await(t, "it runs there", func() bool {
		return g.holds(standby, "EXISTS (SELECT FROM pg_locks WHERE relation = (SELECT max(relation) FROM pg_locks WHERE database <> 0) AND relation > 16383 AND granted)")
	})
	g.sql("BEGIN; LOCK counter; INSERT INTO written VALUES ('conflict', 1); COMMIT")
	must(t, c.expect("1 2 "+g.row(atPrimary)+" C[SELECT 1] Z[I]"))
	same(t, "conflicts", g.stayed("conflict"), 1)

	// The catalog has not seen the change.
	g.sql("CREATE TABLE turning AS SELECT 7 AS n", "GRANT ALL ON turning TO PUBLIC",
		"CREATE FUNCTION turned() RETURNS int STABLE LANGUAGE plpgsql AS 'BEGIN RETURN (TABLE turning); END'")
	c.does(t, "CREATE TABLE outdating ()")
	g.diverted(t, c, oneRow, query(readCounter+" WHERE EXISTS (TABLE turning)"))
	g.sql("ALTER TABLE turning SET UNLOGGED")
	refusals := g.stayed("refused")
	turning := func(limit int) {
		c.says(t, fmt.Sprintf(oneRow, g.row(atPrimary)), query(fmt.Sprintf("%s WHERE EXISTS (TABLE turning) LIMIT %d", readCounter, limit)))
	}
	await(t, "the standby refuses", func() bool { turning(1); return g.stayed("refused") > refusals }) // a slow one gets no read
	turning(2)
	turning(3)
	same(t, "refusals", g.stayed("refused"), refusals+1)
	same(t, "reads of the refused shape", g.stayed("refused_before"), 2)

	// Behind the first rows it is too late, but only once.
	g.diverted(t, c, oneRow, query(readCounter))
	const late = "SELECT CASE WHEN i > 5000 THEN turned() END, repeat('x', 400) FROM generate_series(1, 5001) AS i"
	var err error
	await(t, "the standby refuses behind its rows", func() bool { _, err = c.query(late); return err != nil })
	if !strings.Contains(err.Error(), "0A000") {
		t.Errorf("a refusal behind 5000 rows: %v", err)
	}
	c.does(t, late)
	g.diverted(t, c, oneRow, query(readCounter))
}

func readsInAPause(t *testing.T, g *readers, _ *pgcluster.Node) {
	c := g.warm(t, g.transaction())
	g.command("PAUSE")
	must(t, c.send(query(readCounter)))
	g.waiting(1)
	g.command("RESUME")
	g.fresh(t, c)
	g.diverted(t, c, oneRow, query(readCounter))
}
