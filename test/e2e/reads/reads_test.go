package reads

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

// The servers of these tests name their role by CreateServerSign, and for SHOW in the setting test.server.
const (
	readCounter = "SELECT public.server(), n FROM counter"
	atPrimary   = "on primary"
	atStandby   = "S"
)

// readers is a group with the table counter, in which the test knows the last commit.
type readers struct {
	*Group
	n int
}

// newReaders starts one whose fresh reads wait for as long as a test may, unless they are those of the database brief.
func newReaders(t *testing.T, f Front, prepare ...func(*Group)) *readers {
	t.Helper()
	f.Lines = append(f.Lines, `reads = "fresh"`, `reads_wait = "1m"`, `catalog_interval = "1h"`)
	f.Lines = append(f.Lines, `failover_replay_functions = ["public.server"]`) // It stands for a plain read, which is retried.
	f.Sections += "\n[databases.brief]\nshard = \"main\"\ndbname = \"e2e\"\nreads_wait = \"20ms\"\n"
	g := &readers{Group: StartGroup(t, f)}
	Must(t, g.Node.Configure(map[string]string{ServerSign: "on", "test.server": atPrimary}))
	g.SQL(CreateServerSign, "CREATE TABLE counter (n int)", "INSERT INTO counter VALUES (0)", "GRANT ALL ON counter TO PUBLIC",
		"CREATE UNLOGGED TABLE scratch AS SELECT 7 AS n", "GRANT ALL ON scratch TO PUBLIC")
	for _, p := range prepare {
		p(g.Group)
	}
	for _, n := range g.Nodes[1:] {
		Must(t, n.Configure(map[string]string{ServerSign: "off", "test.server": atStandby, "default_transaction_read_only": "on", "max_standby_streaming_delay": "0"}))
	}
	Must(t, g.Cluster.CatchUp(t.Context()))
	g.Pooler = StartPooler(t, g.Settings)
	MustLogin(t, g.Transaction()).Terminate() // a monitor that is refused borrows its login
	g.Elects(g.Node, "healthy")
	for _, n := range g.Nodes[1:] {
		g.Notes(n.Addr(), "reads=yes", "role=standby")
	}
	return g
}

// write commits beside Fencepost.
func (g *readers) write() {
	g.T.Helper()
	g.n++
	g.SQL(fmt.Sprintf("UPDATE counter SET n = %d", g.n))
}

func (g *readers) row(at string) string { return fmt.Sprintf("D[%s|%d]", at, g.n) }

// diverted repeats a request until a standby answers it, and fails if any answer differs otherwise. want has the row as %s. The first read of a
// catalog, and one that finds no connection open soon, goes to the primary.
func (g *readers) diverted(t testing.TB, c *Raw, want string, request ...pgproto3.FrontendMessage) {
	t.Helper()
	err := poll.Eventually(func() (bool, error) {
		got, err := c.Exchange(strings.Count(want, "Z["), request...)
		Must(t, err)
		if got != fmt.Sprintf(want, g.row(atPrimary)) && got != fmt.Sprintf(want, g.row(atStandby)) {
			t.Fatalf("got %s, want %s", got, fmt.Sprintf(want, g.row(atStandby)))
		}
		return strings.Contains(got, g.row(atStandby)), nil
	})
	if err != nil {
		t.Fatalf("no standby answers %s: %v\n%v", want, err, g.Rows("SHOW READS"))
	}
}

const oneRow = "T %s C[SELECT 1] Z[I]"

// fresh checks the answer to a readCounter that was sent, whichever server gives it.
func (g *readers) fresh(t testing.TB, c *Raw) {
	t.Helper()
	got, err := c.Answers(1)
	Check(t, "a read", strings.Replace(got, atPrimary, atStandby, 1), err, fmt.Sprintf(oneRow, g.row(atStandby)))
}

func (g *readers) warm(t testing.TB, at Place, params ...string) *Raw {
	t.Helper()
	c := MustLogin(t, at, params...)
	g.diverted(t, c, oneRow, Query(readCounter))
	return c
}

// inBlock begins a READ ONLY block on a standby.
func (g *readers) inBlock(t testing.TB, c *Raw) {
	t.Helper()
	g.onStandbyAfter(t, c, "BEGIN READ ONLY")
}

// onStandbyAfter begins a transaction with some statements, until a standby serves the read that follows them.
func (g *readers) onStandbyAfter(t testing.TB, c *Raw, statements ...string) {
	t.Helper()
	Await(t, "a block runs on a standby", func() bool {
		c.Does(t, statements...)
		at, err := c.Query(readCounter)
		if Must(t, err); at != atStandby {
			c.Does(t, "COMMIT")
		}
		return at == atStandby
	})
}

// stayed is how many reads the primary has served for a reason.
func (g *readers) stayed(reason string) (sum int) {
	for _, r := range g.Rows("SHOW READS") {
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
		Must(t, n.Exec(t.Context(), "SELECT pg_wal_replay_resume()"))
		return
	}
	Must(t, n.Exec(t.Context(), "SELECT pg_wal_replay_pause()"))
	Await(t, "replay is paused", func() bool { return g.Holds(n, "pg_get_wal_replay_pause_state() = 'paused'") })
}

func (g *readers) database(name string) Place {
	return Place{Name: name, Addr: g.Pooler.Addr, Database: name}
}

func TestFreshReads(t *testing.T) {
	t.Parallel()
	g := newReaders(t, Front{Standbys: 1, Lines: []string{"event_loops = 2"}, Sections: "[databases.narrow]\nshard = \"main\"\ndbname = \"e2e\"\npool_size = 1\n"})
	standby := g.Nodes[1]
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
		{"SET", readsChosenBySet}, {"SET LOCAL", readsChosenBySetLocal}, {"pinned", countedReadsOfAPinnedClient},
		{"late statements", countedReadsThatArriveLate}, {"Close messages", readsAmongCloses},
	} {
		t.Run(c.name, func(t *testing.T) { c.test(t, g, standby) })
	}
}

func readsByEveryProtocol(t *testing.T, g *readers, _ *pgcluster.Node) {
	for _, at := range []Place{g.Transaction(), g.Mode("statement")} {
		c := MustLogin(t, at)
		g.write()
		g.diverted(t, c, oneRow, Query(readCounter))
		g.write()
		g.diverted(t, c, "1 2 %s C[SELECT 1] Z[I]", Script(Run(readCounter+" WHERE n > $1", "-1"), Sync)...)
		g.write()
		g.diverted(t, c, "2 %s C[SELECT 1] Z[I]", Bind("", "", "-1"), Execute("", 0), Sync)
		c.Says(t, "1 t T Z[I]", Parse("s", readCounter), DescribeStatement("s"), Sync)
		g.write()
		g.diverted(t, c, "2 %s C[SELECT 1] Z[I]", Script(RunNamed("s"), Sync)...)
		g.diverted(t, c, "3 1 2 %s C[SELECT 1] Z[I]", Script(CloseStatement("s"), Parse("s", readCounter), RunNamed("s"), Sync)...)

		// The barrier is for the Bind, however long ago the statement was described.
		Await(t, "a standby answers behind a Flush", func() bool {
			c.Says(t, "1 t T", Parse("", readCounter), DescribeStatement(""), Flush)
			g.write()
			got, err := c.Exchange(1, Bind("", ""), Execute("", 0), Sync)
			Check(t, "a read behind a Flush", strings.Replace(got, atPrimary, atStandby, 1), err, "2 "+g.row(atStandby)+" C[SELECT 1] Z[I]")
			return strings.Contains(got, g.row(atStandby))
		})

		// The standby's plan is of the old function.
		c.Does(t, "CREATE FUNCTION next() RETURNS int STABLE LANGUAGE sql AS 'SELECT n FROM counter'")
		c.Says(t, "1 Z[I]", Parse("f", "SELECT public.server(), next()"), Sync)
		g.diverted(t, c, "2 %s C[SELECT 1] Z[I]", Script(RunNamed("f"), Sync)...)
		g.SQL("CREATE OR REPLACE FUNCTION next() RETURNS int STABLE LANGUAGE sql AS 'SELECT n + 1 FROM counter'")
		g.n++
		g.diverted(t, c, "2 %s C[SELECT 1] Z[I]", Script(RunNamed("f"), Sync)...)
		g.SQL("DROP FUNCTION next()")
		g.write()
	}
}

func readsThatStay(t *testing.T, g *readers, _ *pgcluster.Node) {
	c := g.warm(t, g.Transaction())
	for _, sql := range []string{readCounter + " FOR UPDATE", "/* fencepost: primary */" + readCounter, "SELECT public.server() FROM scratch",
		readCounter + "; SELECT 1", "BEGIN; " + readCounter + "; COMMIT", "BEGIN READ ONLY, ISOLATION LEVEL SERIALIZABLE; " + readCounter + "; COMMIT"} {
		c.Asks(t, sql, atPrimary)
	}
	for _, state := range [][2]string{{"CREATE TEMPORARY TABLE mine ()", "DROP TABLE mine"}, {"LISTEN news", "UNLISTEN *"},
		{"SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL SERIALIZABLE", "RESET ALL"}} {
		c.Does(t, state[0])
		c.Asks(t, readCounter, atPrimary)
		c.Asks(t, "BEGIN READ ONLY; "+readCounter+"; COMMIT", atPrimary)
		c.Does(t, state[1])
		g.diverted(t, c, oneRow, Query(readCounter))
	}
	c.Does(t, "CREATE TABLE drawn (id serial)", "INSERT INTO drawn DEFAULT VALUES RETURNING lastval()")
	g.diverted(t, c, oneRow, Query(readCounter))

	MustLogin(t, g.Session()).Asks(t, readCounter, atPrimary)
	MustLogin(t, g.Transaction(), "options", "-c fencepost.reads=primary").Asks(t, readCounter, atPrimary)
	if _, err := g.Transaction().Login("options", "-c fencepost.reads=stale"); err == nil || !strings.Contains(err.Error(), "22023") {
		t.Errorf("a login with an unknown value: %v", err)
	}
	c.Says(t, "E[0A000] EOF", Query("SET fencepost.target = 'any'"))
}

func readsWithSettings(t *testing.T, g *readers, _ *pgcluster.Node) {
	c := MustLogin(t, g.Transaction(), "application_name", "reader")
	c.Does(t, "SET TimeZone = 'Asia/Tokyo'", "SET extra_float_digits = -12")
	g.diverted(t, c, oneRow, Query(readCounter+" WHERE 'epoch'::timestamptz::text = '1970-01-01 09:00:00+09' AND (1::float8/3)::text = '0.333'"))
	other := g.warm(t, g.Transaction())
	g.onStandbyAfter(t, other, beginReport)
	Must(t, g.Nodes[1].Configure(map[string]string{"default_transaction_read_only": "off"}))
	Await(t, "the standby's session has the new value", func() bool { v, _ := other.Query("SHOW default_transaction_read_only"); return v == "off" })
	Must(t, g.Nodes[1].Configure(map[string]string{"default_transaction_read_only": "on"}))
	Await(t, "and the old one again", func() bool { v, _ := other.Query("SHOW default_transaction_read_only"); return v == "on" })
	other.Does(t, "SET TimeZone = 'Asia/Seoul'", "SET work_mem = '5MB'", "COMMIT")
	other.Asks(t, "SELECT current_setting('work_mem') || current_setting('TimeZone') || pg_is_in_recovery()", "5MBAsia/Seoulfalse")
	other.Does(t, "UPDATE counter SET n = n")
	if told := strings.Join(append(c.Settings(), other.Settings()...), " "); strings.Contains(told, "only=on") || strings.Contains(told, "standby=on") ||
		!strings.Contains(told, "only=off") {
		t.Errorf("the clients were told %s", told)
	}
}

func readsBehind(t *testing.T, g *readers, standby *pgcluster.Node) {
	patient, brief := g.warm(t, g.Transaction()), g.warm(t, g.database("brief"))
	lagging := g.warm(t, g.Transaction(), "options", "-c fencepost.reads=lagging")
	g.replays(t, standby, false)
	g.diverted(t, lagging, oneRow, Query(readCounter))
	g.SQL("SET synchronous_commit = off; UPDATE counter SET n = n + 1")
	lagging.Says(t, fmt.Sprintf(oneRow, g.row(atStandby)), Query(readCounter))
	g.n++
	Await(t, "reads wait no more", func() bool {
		brief.Says(t, fmt.Sprintf(oneRow, g.row(atPrimary)), Query(readCounter))
		brief.Asks(t, "BEGIN READ ONLY; "+readCounter+"; COMMIT", atPrimary)
		return g.stayed("stalled") > 0
	})

	// A read at the barrier can be cancelled, and its client can leave.
	leaving := MustLogin(t, g.Transaction())
	waits := func(c *Raw) {
		Must(t, c.Send(Query(readCounter)))
		Await(t, "a read waits", func() bool { return strings.Contains(fmt.Sprint(g.Rows("SHOW CLIENTS")), "state:waiting") })
	}
	waits(patient)
	Must(t, patient.Cancel(g.Pooler.Addr))
	Must(t, patient.Expect("E[57014] Z[I]"))
	waits(leaving)
	leaving.Reset()
	Must(t, patient.Send(Query(readCounter)))
	g.replays(t, standby, true)
	g.fresh(t, patient)
	g.diverted(t, brief, oneRow, Query(readCounter))
}

// The primary's insert position lies where no replay ends.
func readsOfAnIdlePrimary(t *testing.T, g *readers, _ *pgcluster.Node) {
	c, open := g.warm(t, g.Transaction()), MustLogin(t, g.Direct())
	g.write()
	g.SQL("SELECT pg_switch_wal()")
	g.diverted(t, c, oneRow, Query(readCounter))
	g.write()
	open.Does(t, "BEGIN", "SELECT pg_logical_emit_message(true, 'half', repeat('x', 20000))")
	g.diverted(t, c, oneRow, Query(readCounter))
	open.Does(t, "ROLLBACK")
}

func readsInPipelines(t *testing.T, g *readers, standby *pgcluster.Node) {
	c := g.warm(t, g.Transaction())
	const update = "UPDATE counter SET n = n + 1"
	before := g.row(atPrimary)
	g.n++
	c.Says(t, "1 2 "+before+" C[SELECT 1] 1 2 C[UPDATE 1] Z[I]", Script(Run(readCounter), Run(update), Sync)...)
	before = g.row(atPrimary)
	g.n++
	c.Says(t, fmt.Sprintf(oneRow, before)+" C[UPDATE 1] Z[I]", Query(readCounter), Query(update), Query(readCounter))
	g.fresh(t, c)

	// What comes while the standby runs a read is not for the standby.
	release := g.blocked(t, c, standby)
	Must(t, c.Send(Query(update), Query(readCounter)))
	release()
	Must(t, c.Expect(fmt.Sprintf(oneRow, g.row(atStandby))+" C[UPDATE 1] Z[I]"))
	g.n++
	g.fresh(t, c)
}

// blocked has c send a read that waits for a lock on the standby, and there alone, until release.
func (g *readers) blocked(t testing.TB, c *Raw, standby *pgcluster.Node) (release func()) {
	t.Helper()
	locker := MustLogin(t, g.Direct())
	release = func() { locker.Does(t, "COMMIT") }
	Await(t, "the read waits on the standby", func() bool {
		g.diverted(t, c, oneRow, Query(readCounter))
		locker.Does(t, "BEGIN", "LOCK counter")
		g.SQL("INSERT INTO written SELECT 'lock', count(*) FROM written")
		if g.reachesStandby(t, c, standby, "EXISTS (SELECT FROM pg_locks WHERE NOT granted)", Query(readCounter)) {
			return true
		}
		release()
		Must(t, c.Expect(fmt.Sprintf(oneRow, g.row(atPrimary))))
		return false
	})
	return release
}

// reachesStandby sends a read, and waits until a condition holds on the standby. It reports false if the read has gone to the primary,
// as it does when the standby is slow for a moment.
func (g *readers) reachesStandby(t testing.TB, c *Raw, standby *pgcluster.Node, condition string, read ...pgproto3.FrontendMessage) (isThere bool) {
	t.Helper()
	before := g.whyPrimary()
	Must(t, c.Send(read...))
	Await(t, "the read has a server", func() bool {
		isThere = g.Holds(standby, condition)
		return isThere || g.whyPrimary() != before
	})
	return isThere
}

// whyPrimary changes with each read that stays on the primary.
func (g *readers) whyPrimary() (reasons string) {
	for _, row := range g.Rows("SHOW READS") {
		reasons += row["why_primary"]
	}
	return reasons
}

func readsGivenUp(t *testing.T, g *readers, standby *pgcluster.Node) {
	c := g.warm(t, g.Transaction())
	release := g.blocked(t, c, standby)
	Must(t, c.Cancel(g.Pooler.Addr))
	Must(t, c.Expect("E[57014] Z[I]"))
	release()

	release = g.blocked(t, c, standby)
	Must(t, standby.Exec(t.Context(), "SELECT pg_terminate_backend(pid) FROM pg_locks WHERE NOT granted"))
	Await(t, "the loss is counted", func() bool { return g.stayed("lost") > 0 })
	release()
	Must(t, c.Expect(fmt.Sprintf(oneRow, g.row(atPrimary))))

	// A read that is slow on the standby alone holds a lock which replay needs.
	slow := readCounter + " WHERE (SELECT count(*) FROM (SELECT generate_series(1, CASE WHEN n < 0 OR public.server() = 'S' THEN 1e12 ELSE 1 END)) AS s) > 0"
	const hasLock = "EXISTS (SELECT FROM pg_locks WHERE relation = (SELECT max(relation) FROM pg_locks WHERE database <> 0) AND relation > 16383 AND granted)"
	Await(t, "it runs there", func() bool {
		g.diverted(t, c, oneRow, Query(readCounter))
		if g.reachesStandby(t, c, standby, hasLock, Script(Parse("slow", slow), RunNamed("slow"), Sync)...) {
			return true
		}
		Must(t, c.Expect("1 2 "+g.row(atPrimary)+" C[SELECT 1] Z[I]"))
		c.Says(t, "3 Z[I]", CloseStatement("slow"), Sync)
		return false
	})
	g.SQL("BEGIN; LOCK counter; INSERT INTO written VALUES ('conflict', 1); COMMIT")
	Must(t, c.Expect("1 2 "+g.row(atPrimary)+" C[SELECT 1] Z[I]"))
	Same(t, "conflicts", g.stayed("conflict"), 1)

	// The catalog has not seen the change, and no guard makes Fencepost read it.
	g.Set(`session_isolation = "catalog"`)
	defer g.Set(`session_isolation = "auto"`)
	g.SQL("CREATE TABLE turning AS SELECT 7 AS n", "GRANT ALL ON turning TO PUBLIC",
		"CREATE FUNCTION turned() RETURNS int STABLE LANGUAGE plpgsql AS 'BEGIN RETURN (TABLE turning); END'")
	c.Does(t, "CREATE TABLE outdating ()")
	g.diverted(t, c, oneRow, Query(readCounter+" WHERE EXISTS (TABLE turning)"))
	g.SQL("ALTER TABLE turning SET UNLOGGED")
	refusals := g.stayed("refused")
	turning := func(limit int) {
		c.Says(t, fmt.Sprintf(oneRow, g.row(atPrimary)), Query(fmt.Sprintf("%s WHERE EXISTS (TABLE turning) LIMIT %d", readCounter, limit)))
	}
	Await(t, "the standby refuses", func() bool { turning(1); return g.stayed("refused") > refusals }) // a slow one gets no read
	turning(2)
	turning(3)
	Same(t, "refusals", g.stayed("refused"), refusals+1)
	Same(t, "reads of the refused shape", g.stayed("refused_before"), 2)

	// Behind the first rows it is too late, but only once.
	g.diverted(t, c, oneRow, Query(readCounter))
	const late = "SELECT CASE WHEN i > 5000 THEN turned() END, repeat('x', 400) FROM generate_series(1, 5001) AS i"
	var err error
	Await(t, "the standby refuses behind its rows", func() bool { _, err = c.Query(late); return err != nil })
	if !strings.Contains(err.Error(), "0A000") {
		t.Errorf("a refusal behind 5000 rows: %v", err)
	}
	c.Does(t, late)
	g.diverted(t, c, oneRow, Query(readCounter))
}

func readsInAPause(t *testing.T, g *readers, _ *pgcluster.Node) {
	c := g.warm(t, g.Transaction())
	g.Command("PAUSE")
	Must(t, c.Send(Query(readCounter)))
	g.Waiting(1)
	g.Command("RESUME")
	g.fresh(t, c)
	g.diverted(t, c, oneRow, Query(readCounter))
}
