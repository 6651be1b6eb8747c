package operations

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/wire"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

// statusPage is the first page as a browser gets it.
func statusPage(p *Pooler, t testing.TB) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+p.HTTP+"/", nil)
	Must(t, err)
	r.URL.User = p.Login
	r.Header.Set("Accept", "text/html")
	answer, err := http.DefaultClient.Do(r)
	Must(t, err)
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	Must(t, err)
	return string(body)
}

// names waits until the log, the console's explanation and the page name the cause of a full pool, and returns the log's line.
func names(l *Lab, cause, sentence string) string {
	l.T.Helper()
	var lines []product.Line
	Await(l.T, "a line in the log", func() bool { lines = l.Pooler.Lines(time.Time{}, "clients wait for a full pool"); return lines != nil })
	line := fmt.Sprint(lines)
	if len(lines) != 1 || !strings.Contains(line, `"cause":"`+cause+`"`) {
		l.T.Errorf("the log does not say %q once: %s", cause, line)
	}
	Await(l.T, "SHOW EXPLANATIONS says "+sentence, func() bool { return strings.Contains(fmt.Sprint(l.Rows("SHOW EXPLANATIONS")), sentence) })
	Await(l.T, "the page says "+sentence, func() bool { return strings.Contains(statusPage(l.Pooler, l.T), sentence) })
	return line
}

// Two clients take a pool of two, on two event loops. Console, page, log and the error of a third say how, and show no constant.
func TestIncidents(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		state, cause, sentence, shape, detail string
		send                                  []pgproto3.FrontendMessage
		setting                               string
	}{
		{"idle in transaction", "idle in transaction", "idle in transaction;", "select ? as held", "", Script(Query("BEGIN"), Query("SELECT 'secret' AS held")), ""},
		{"idle in transaction (aborted)", "idle in transaction", "idle in transaction;", "select ?::int", "", Script(Query("BEGIN"), Query("SELECT 'secret'::int")), "track_queries = false"},
		{"active", "slow query", "slow queries", "select pg_sleep(?), ?", "", Script(Query("SELECT pg_sleep(600), 'secret'")), ""},
		{"sending to client", "sending to client", "do not read their results", "select repeat(?, ?), generate_series(?, ?)", "", Script(Query("SELECT repeat('secret', 10000), generate_series(1, 100000)")), ""},
		{"pinned", "pinned", "pinned clients", "create temp table t(a text default ?)", "A pinned client keeps", Script(Query("CREATE TEMP TABLE t (a text DEFAULT 'secret')")), ""},
		{"idle without sync", "idle without sync", "sent no Sync", "select ? as prepared", "has sent no Sync", Script(Parse("s", "SELECT 'secret' AS prepared"), DescribeStatement("s"), Flush), ""},
	} {
		t.Run(c.state, func(t *testing.T) {
			t.Parallel()
			l := NewLab(t, "18", "default_pool_size = 2", "event_loops = 2", c.setting)
			for range 2 {
				holder := l.PatientLogin()
				Must(t, holder.Send(Query("SET application_name = 'culprit'")))
				_, err := holder.Answers(1)
				Must(t, err)
				Must(t, holder.Send(c.send...))
			}
			Await(t, "two holders are "+c.state, func() bool {
				rows := l.Rows("SHOW HOLDERS")
				return len(rows) == 2 && !slices.ContainsFunc(rows, func(r product.Row) bool { return r["state"] != c.state || r["query"] != c.shape })
			})
			for _, r := range l.Rows("SHOW HOLDERS") {
				Same(t, "the holder", r["database"]+" "+r["application_name"]+" "+r["addr"], "transaction culprit 127.0.0.1")
				Same(t, "its server process", l.Backends("pid = "+r["server_pid"]), 1)
			}
			waiter := l.PatientLogin()
			l.Set(`query_wait_timeout = "2s"`)
			Must(t, waiter.Send(slices.Repeat(Script(Query("SELECT 1 AS victim")), 30)...))
			m, err := waiter.Next()
			Must(t, err)
			// The error counts the holders only if both event loops answer within 100 ms. TestTimedErrorCountsTheHolders checks that they do.
			detail := Field(m.Body, wire.FieldDetail)
			hasCounts := strings.Contains(detail, "in use: ")
			countsAreRight := strings.Contains(detail, "in use: 2 "+c.state+".") && strings.Contains(detail, c.detail)
			showsAHolder := strings.Contains(string(m.Body), "culprit") || strings.Contains(string(m.Body), c.shape)
			if Field(m.Body, wire.FieldCode) != "53300" || hasCounts && !countsAreRight || showsAHolder {
				t.Errorf("the error: %q", m.Body)
			}
			Await(t, "the page reports the timeout", func() bool { return strings.Contains(statusPage(l.Pooler, t), "It says: query_wait_timeout") })
			line, page, shapes := names(l, c.cause, c.sentence), statusPage(l.Pooler, t), l.Rows("SHOW QUERIES")
			if !strings.Contains(line, "culprit") || !strings.Contains(line, c.shape) || !strings.Contains(page, c.shape) {
				t.Errorf("the log or the page lacks the holder: %s", line)
			}
			if strings.Contains(fmt.Sprint(line, page, shapes), "secret") {
				t.Error("a constant is shown")
			}
			if c.setting != "" {
				Same(t, "shapes without track_queries", len(shapes), 0)
				return
			}
			if c.state != "pinned" { // its time between transactions is no statement's
				Same(t, "the heaviest shape", shapes[0]["query"], c.shape)
			}
			i := slices.IndexFunc(shapes, func(r product.Row) bool { return r["query"] == "select ? as victim" })
			if i < 0 || shapes[i]["calls"] != "0" || shapes[i]["errors"] == "0" || len(shapes[i]["wait_ms"]) < len("2000.000") {
				t.Errorf("the refused statement: %v", shapes)
			}
		})
	}
}

// A client that waits in vain is told who holds the pool, on all event loops. Fencepost gives the loops 100 ms to count.
func TestTimedErrorCountsTheHolders(t *testing.T) {
	l := NewLab(t, "18", "default_pool_size = 2", "event_loops = 2")
	for range 2 {
		MustLogin(t, l.Transaction()).Says(t, "C[BEGIN] Z[T]", Query("BEGIN"))
	}
	waiter := MustLogin(t, l.Transaction())
	l.Set(`query_wait_timeout = "50ms"`)
	body, err := Refused(waiter, "SELECT 1")
	Must(t, err)
	if !strings.Contains(Field(body, wire.FieldDetail), "in use: 2 idle in transaction.") {
		t.Errorf("the error: %q", body)
	}
}

// Many clients with short statements: nobody is to blame but the size. The test is timed, because a statement that a busy machine
// stretches to half a second is rightly logged as a slow query.
func TestTimedIncidentOfASmallPool(t *testing.T) {
	l := NewLab(t, "18", "default_pool_size = 2")
	var enough atomic.Bool
	var running sync.WaitGroup
	var clients []*Raw
	defer func() {
		enough.Store(true)
		for _, c := range clients {
			c.Socket.Close() // it would take two seconds to serve the queue
		}
		running.Wait()
	}()
	for range 60 {
		c := MustLogin(t, l.Transaction())
		clients = append(clients, c)
		running.Go(func() {
			var err error
			for err == nil {
				_, err = c.Query("SELECT pg_sleep(0.07)")
			}
			if !enough.Load() {
				t.Error(err)
			}
		})
	}
	names(l, "pool too small", "is too small for its load")
}

// Each way to send a statement, in both pool modes, gives the calls that the server counts.
func TestCallsAreThoseOfTheServer(t *testing.T) {
	t.Parallel()
	ctx, options := t.Context(), ServerOptions("18")
	options.Conf["shared_preload_libraries"] = "pg_stat_statements"
	options.Version = pgcluster.ForTest(t, options.Version)
	cluster, err := pgcluster.Start(ctx, options)
	Must(t, err)
	t.Cleanup(func() { Should(t, cluster.Stop()) })
	n := cluster.Primary()
	l := &Lab{T: t, Node: n, DB: "postgres", Pooler: StartPooler(t, Settings{Host: n.Addr(), DBName: "postgres", Lines: []string{"default_pool_size = 3", "event_loops = 2"}})}
	l.SQL("CREATE EXTENSION pg_stat_statements", "CREATE TABLE t (a int)", "GRANT ALL ON t TO PUBLIC")
	modes := []pgx.QueryExecMode{pgx.QueryExecModeSimpleProtocol, pgx.QueryExecModeCacheStatement, pgx.QueryExecModeDescribeExec, pgx.QueryExecModeExec}
	l.Each(2*len(modes), func(i int) error {
		at := []Place{l.Transaction(), l.Session()}[i%2]
		config, err := pgx.ParseConfig(fmt.Sprintf("postgres://%s@%s/%s?sslmode=disable&application_name=app%d", AnyUser, at.Addr, at.Database, i%2))
		if err != nil {
			return err
		}
		config.DefaultQueryExecMode = modes[i/2]
		conn, err := pgx.ConnectConfig(ctx, config)
		if err != nil {
			return err
		}
		defer conn.Close(ctx)
		for k := range 10 {
			var batch pgx.Batch
			batch.Queue("INSERT INTO t AS m_insert VALUES ($1::int)", k)
			batch.Queue("SELECT a AS m_rows FROM t, generate_series(1, 50)")
			batch.Queue("SELECT 1 / $1::int AS m_fails", k%3) // and takes the next one with it
			batch.Queue("SELECT 1 AS m_behind")
			if err := conn.SendBatch(ctx, &batch).Close(); (err != nil) != (k%3 == 0) {
				return fmt.Errorf("batch %d: %w", k, err)
			}
			for _, sql := range []string{fmt.Sprintf("select /* %d */ a AS m_list from t where a in (0%s)", k, strings.Repeat(", 1", k*k*100)),
				"BEGIN; UPDATE t AS m_update SET a = 0 WHERE false; SELECT 'a;b' AS m_parts; COMMIT"} {
				if _, err := conn.Exec(ctx, sql); err != nil {
					return err
				}
			}
			if _, err := conn.PgConn().CopyFrom(ctx, strings.NewReader("1\n"), "COPY t FROM STDIN"); err != nil {
				return err
			}
		}
		return nil
	})
	MustLogin(t, l.Transaction()).Says(t, "1 2 D[1] s D[2] s C[SELECT 0] Z[I]",
		Script(Parse("", "SELECT generate_series(1, 2) AS m_portal"), Bind("p", ""), Execute("p", 1), Execute("p", 1), Execute("p", 1), Sync)...)
	for _, show := range []string{"SHOW QUERIES", "SHOW QUERIES BY APPLICATION"} {
		ours, theirs := map[string]int{}, map[string]int{}
		for _, mark := range []string{"m_insert", "m_rows", "m_fails", "m_behind", "m_list", "m_update", "m_parts", "m_portal", "copy t"} {
			theirs[mark] = Atoi(t, l.Value("SELECT sum(calls)::text FROM pg_stat_statements WHERE query ILIKE '%"+mark+"%' AND query !~ 'pg_stat_statements'"))
			for _, r := range l.Rows(show) {
				if strings.Contains(r["query"], mark) {
					ours[mark] += Atoi(t, r["calls"])
				}
			}
		}
		if !maps.Equal(ours, theirs) || ours["m_fails"] != 48 {
			t.Errorf("%s: %v, the server: %v", show, ours, theirs)
		}
	}
	lists := slices.DeleteFunc(l.Rows("SHOW QUERIES"), func(r product.Row) bool { return !strings.Contains(r["query"], "m_list") })
	Same(t, "shapes of the lists, one for each pool", len(lists), 2)
	l.Command("RESET QUERIES")
	Same(t, "shapes after the reset", len(l.Rows("SHOW QUERIES")), 0)
}
