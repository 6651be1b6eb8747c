package pooling

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

const patientQueue = `query_wait_timeout = "1h"`

// occupy takes the only connection of a pool.
func occupy(t *testing.T, at Place) *Raw {
	t.Helper()
	holder := MustLogin(t, at)
	holder.Does(t, "BEGIN", "SELECT 2")
	return holder
}

// comparedClient has each request answered by the server and through Fencepost.
type comparedClient struct{ direct, through *Raw }

func (c comparedClient) sends(t *testing.T, requests ...[]pgproto3.FrontendMessage) {
	t.Helper()
	for _, request := range requests {
		want, err := c.direct.Exchange(1, request...)
		Must(t, err)
		c.through.Says(t, want, request...)
	}
}

func TestPingsPassAFullPool(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "12", "18") {
		l := NewLab(t, version, "default_pool_size = 1", "event_loops = 2", patientQueue, DeferBegin)
		for _, first := range []string{";", "BEGIN"} {
			c := comparedClient{MustLogin(t, l.Direct()), MustLogin(t, l.Transaction())}
			c.sends(t, Script(Parse("early", ""), Parse("closed", "SELECT 3"), Parse("", "SELECT 4"), Sync))
			holder := occupy(t, l.Transaction())
			c.sends(t,
				Script(Query(first)),
				Script(Query("")),
				Script(Query("-- ping")),
				Script(Query("/* a */ ; ;")),
				Script(Sync),
				Script(CloseStatement("closed"), ClosePortal("none"), Sync),
				Script(Parse("", ""), Bind("", ""), DescribePortal(""), Execute("", 1), Sync),
				Script(RunNamed(""), Sync),
				Script(Parse("S_1", ""), RunNamed("S_1"), Sync),
				Script(RunNamed("S_1"), Sync),
				Script(RunNamed("early"), Sync),
			)
			for _, each := range []*Raw{c.direct, c.through} { // as asyncpg does it
				Must(t, each.Send(Parse("a", ";"), DescribeStatement("a"), Flush))
				Must(t, each.Expect("1 t n"))
			}
			binary := &pgproto3.Bind{PreparedStatement: "a", ParameterFormatCodes: []int16{1}, ResultFormatCodes: []int16{1}}
			c.sends(t, Script(binary, Execute("", 1), Sync), Script(Query(";")))

			// The statements and the portal are now as the server would have left them.
			holder.Does(t, "ROLLBACK")
			c.sends(t, Script(Execute("", 0), Sync), Script(RunNamed(""), Sync), Script(Query("ROLLBACK")))
			for _, name := range []string{"S_1", "a", "closed"} {
				c.sends(t, Script(RunNamed(name), Sync))
			}
		}
	}
}

func TestPreparedPingsInSessionMode(t *testing.T) {
	t.Parallel()
	for _, setting := range []string{"max_prepared_statements = 0", "resolve_commits = true"} {
		l := NewLab(t, "18", "default_pool_size = 1", patientQueue, setting)
		c := comparedClient{MustLogin(t, l.Direct()), MustLogin(t, l.Session())}
		holder := occupy(t, l.Session())
		for _, name := range []string{"S_1", "closed", ""} {
			c.sends(t, Script(Parse(name, ""), RunNamed(name), Sync), Script(RunNamed(name), Sync))
		}
		c.sends(t, Script(CloseStatement("closed"), Sync))
		holder.Terminate()
		c.sends(t,
			Script(RunNamed(""), RunNamed("S_1"), RunNamed("closed"), Sync),
			Script(RunNamed("S_1"), Sync),
			Script(Query("SELECT name FROM pg_prepared_statements")),
		)
	}
}

func TestPingsOfAClientThatHasPreparedReset(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1", patientQueue)
	c := comparedClient{MustLogin(t, l.Direct(), "work_mem", "5MB"), MustLogin(t, l.Transaction(), "work_mem", "5MB")}
	c.sends(t, Script(Query("SET work_mem = '6MB'")), Script(Parse("kept", "RESET ALL"), Parse("a", "RESET ALL"), Parse("", "RESET ALL"), Sync))
	holder := occupy(t, l.Transaction())
	c.sends(t, Script(CloseStatement("a"), Sync), Script(Parse("a", ""), Sync), Script(Parse("", ""), RunNamed(""), Sync))
	holder.Does(t, "ROLLBACK")
	for _, name := range []string{"", "a", "kept"} {
		c.sends(t, Script(RunNamed(name), Run("SHOW work_mem"), Sync))
	}
}

func TestPingInAPoolWithoutConnections(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "max_user_connections = 1", "event_loops = 2", patientQueue)
	c := MustLogin(t, l.Mode("statement"))
	occupy(t, l.Transaction())
	c.Says(t, "I Z[I]", Query(";"))
}

// A full pool makes no further login, so its last one stays a failure.
func TestPingAfterAFailedLogin(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Lines: []string{"default_pool_size = 1", "event_loops = 1", "max_user_connections = 2", patientQueue}})
	c := MustLogin(t, g.Transaction())
	occupy(t, g.Transaction())
	g.SQL("ALTER ROLE " + AnyUser + " NOLOGIN")
	g.Set("default_pool_size = 2")
	Must(t, c.Send(Query("SELECT 3")))
	g.Logs("server login failed")
	Must(t, c.Cancel(g.Pooler.Addr))
	Must(t, c.Expect("E[57014] Z[I]"))
	g.SQL("ALTER ROLE " + AnyUser + " LOGIN")
	occupy(t, g.Session())
	c.Says(t, "I Z[I]", Query(";"))
}

func TestPingsWithoutAPrimary(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1, Lines: []string{"default_pool_size = 1", patientQueue}})
	const onStandby = "-c fencepost.target=standby"
	writer, next := MustLogin(t, g.Transaction()), MustLogin(t, g.Transaction())
	reader := MustLogin(t, g.Transaction(), "options", onStandby)
	MustLogin(t, g.Transaction(), "options", onStandby).Does(t, "BEGIN", "SELECT 2")
	occupy(t, g.Transaction())
	writer.Says(t, "I Z[I]", Query(";"))

	Must(t, g.Node.Kill())
	Must(t, next.Send(Query("BEGIN; SELECT 3")))
	g.Waiting(1)
	Must(t, writer.Send(Query(";")))
	reader.Says(t, "I Z[I]", Query(";"))
	g.Waiting(2)

	// The pool of the new primary is full too.
	g.Promote(g.Nodes[1])
	Must(t, writer.Expect("I Z[I]"))
}

func TestSyncInALaterPacket(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1", "quick_pool_size = 1", patientQueue)
	c := MustLogin(t, l.Transaction())
	occupy(t, l.Transaction())
	for _, turn := range [][2]string{{";", "1 2 I Z[I]"}, {"BEGIN", "1 2 C[BEGIN] Z[T]"}, {"COMMIT", "1 2 C[COMMIT] Z[I]"}} {
		Must(t, c.Send(Parse("", turn[0]), Bind("", ""), Execute("", 0)))
		l.Rows("SHOW CLIENTS") // Each event loop has had a turn after this.
		c.Says(t, turn[1], Sync)
	}
}

func TestOnlyThePingPasses(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1", patientQueue)
	for _, at := range []Place{l.Transaction(), l.Session()} {
		for want, next := range map[string][]pgproto3.FrontendMessage{
			"T D[5] C[SELECT 1] Z[I]":         Script(Query("; SELECT 5")),
			"E[42601] Z[I]":                   Script(Query("/* open")),
			"E[26000] Z[I]":                   Script(RunNamed("none"), Sync),
			"1 E[42P05] Z[I]":                 Script(Parse("a", ""), Parse("a", ""), Sync),
			"1 2 I 1 2 D[5] C[SELECT 1] Z[I]": Script(Parse("", ""), RunNamed(""), Parse("", "SELECT 5"), RunNamed(""), Sync),
		} {
			c := MustLogin(t, at)
			holder := occupy(t, at)
			Must(t, c.Send(Script(Query(";"), Sync, next)...))
			Must(t, c.Expect("I Z[I] Z[I]"))
			l.Waiting(1)
			holder.Terminate()
			Must(t, c.Expect(want))
			c.Terminate()
		}
	}
	l.Eventually(0, "application_name = 'fencepost pings'")
}

// Each trouble begins while the pool is full, and right after a ping has passed it.
func TestPingsNeedAServer(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"any", "auto"} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			g := StartGroup(t, Front{Lines: []string{"default_pool_size = 1", patientQueue}})
			g.Settings.Shard = fmt.Sprintf("hosts = [{ addr = %q, role = %q }]", g.Node.Addr(), role)
			g.Pooler = StartPooler(t, g.Settings)
			c := MustLogin(t, g.Transaction())
			occupy(t, g.Transaction())
			failsAfter := func(trouble string, begin func()) {
				g.Set(patientQueue)
				c.Says(t, "I Z[I]", Query(";"))
				g.Set(`query_wait_timeout = "300ms"`)
				begin()
				got, err := c.Exchange(1, Query(";"))
				Must(t, err)
				if !strings.HasPrefix(got, "E[") {
					t.Errorf("%s: the ping got %s", trouble, got)
				}
			}
			failsAfter("paused", func() {
				Must(t, g.Console().Send(Query("PAUSE transaction")))
				Await(t, "the pause begins", func() bool { return strings.Contains(fmt.Sprint(g.Rows("SHOW DATABASES")), "paused:1") })
				g.Rows("SHOW POOLS") // The pools have heard of it after this.
			})
			g.Command("RESUME transaction")
			failsAfter("frozen", func() { Must(t, g.Node.Freeze()) })
			Must(t, g.Node.Thaw())
			failsAfter("logins refused", func() {
				g.SQL("ALTER ROLE "+AnyUser+" NOLOGIN", "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE application_name = 'fencepost pings'")
				g.Set(`query_wait_timeout = "1500ms"`) // There is time for another login.
			})
			g.SQL("ALTER ROLE " + AnyUser + " LOGIN CONNECTION LIMIT 1") // A server that is merely full is healthy.
			failsAfter("down", func() { Must(t, g.Node.Kill()) })
		})
	}
}

func TestSelectOnePassesWhateverIsBlocked(t *testing.T) {
	t.Parallel()
	g := newCongested(t, Front{}, "SELECT 1")
	g.turnOn(t, "SELECT 1")
	c := MustLogin(t, g.Transaction())
	c.Asks(t, "SELECT 1", "1")
	c.Says(t, "1 2 D[1] C[SELECT 1] Z[I]", Parse("", "select 1"), Bind("", ""), Execute("", 0), Sync)
	Same(t, "transactions that begin with it and still wait", len(g.Rows("SHOW WAITERS")), 2)
}

// A session never goes on after an error in answer to a lone Sync, because psycopg would miscount its transactions.
func TestLoneSyncIsNotFailed(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", patientQueue)
	c := MustLogin(t, l.Transaction())
	l.Command("PAUSE")
	Must(t, c.Send(Sync))
	l.Waiting(1)
	Must(t, c.Cancel(l.Pooler.Addr))
	l.Command("RESUME")
	Must(t, c.Expect("Z[I]"))

	l.Set(`query_wait_timeout = "50ms"`)
	l.Command("PAUSE")
	Must(t, c.Send(Sync))
	m, err := c.Next()
	Must(t, err)
	Mentions(t, "the error", string(m.Body), "FATAL", "57P03", "stays committed")
	Must(t, c.Expect("EOF"))
}

func TestPsycopgPipelineAfterAFullPool(t *testing.T) {
	t.Parallel()
	const script = `
import logging, psycopg
logging.disable()
holder, c = psycopg.connect(""), psycopg.connect("")
holder.execute("SELECT 2")
for attempt in range(2):
    try:
        with c.pipeline(), c.transaction():
            print(c.execute("SELECT 5").fetchone()[0])
    except psycopg.Error as e:
        print(e.sqlstate)
    holder.rollback()
`
	python, err := PythonWithPsycopg()
	Must(t, err)
	l := NewLab(t, "18", "default_pool_size = 1", `query_wait_timeout = "2s"`)
	out, err := l.Transaction().Command(t, nil, python, "-c", script)
	Check(t, "psycopg", strings.Join(strings.Fields(out), " "), err, "53300 5")
}
