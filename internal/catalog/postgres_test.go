package catalog

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/pgcluster"
)

var versions = flag.String("versions", "12,15,18,19", "of PostgreSQL")

// server is a connection to a database of a test's own.
type server struct {
	*testing.T
	conn *pgconn.PgConn
	node *pgcluster.Node
	name string
	sent []int // the sizes of the answers to the last look

	forReads bool
	cost     time.Duration // of the last look
	answered time.Time     // when its last query ended
}

func newDatabase(t *testing.T, node *pgcluster.Node, name string) *server {
	t.Helper()
	if err := node.Exec(t.Context(), node.CreateDatabase(name)); err != nil {
		t.Fatal(err)
	}
	return connect(t, node, name)
}

func connect(t *testing.T, node *pgcluster.Node, database string) *server {
	t.Helper()
	conn, err := node.Connect(t.Context(), database)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { pgcluster.HangUp(conn) })
	return &server{T: t, conn: conn.PgConn(), node: node, name: database}
}

func (s *server) exec(sql ...string) (last string) {
	s.Helper()
	for _, text := range sql {
		results, err := s.conn.Exec(s.Context(), text).ReadAll()
		if err != nil {
			s.Fatalf("%.300s: %v", text, err)
		}
		if n := len(results); n > 0 && len(results[n-1].Rows) > 0 {
			last = string(results[n-1].Rows[0][0])
		}
	}
	return last
}

// Query implements Querier. The query must leave the session as it was.
func (s *server) Query(sql string, row func([][]byte) error) (refusal error) {
	s.Helper()
	s.sent = append(s.sent, 0)
	s.conn.Frontend().Send(&pgproto3.Query{String: sql})
	if err := s.conn.Frontend().Flush(); err != nil {
		s.Fatal(err)
	}
	for {
		m, err := s.conn.Frontend().Receive()
		if err != nil {
			s.Fatal(err)
		}
		switch m := m.(type) {
		case *pgproto3.DataRow:
			for _, column := range m.Values {
				s.sent[len(s.sent)-1] += 4 + len(column)
			}
			if err := row(m.Values); err != nil {
				return err
			}
		case *pgproto3.ErrorResponse:
			refusal = pgconn.ErrorResponseToPgError(m)
		case *pgproto3.ParameterStatus, *pgproto3.NoticeResponse:
			s.Errorf("a look has caused %+v", m)
		case *pgproto3.ReadyForQuery:
			if m.TxStatus != 'I' {
				s.Errorf("a look has left the status %c", m.TxStatus)
			}
			s.answered = time.Now()
			return refusal
		}
	}
}

func (s *server) try(last *Catalog) (c *Catalog, err error) {
	s.Helper()
	s.sent = nil
	c, s.cost, err = Fetch(s, last, FetchOptions{ForStandbyReads: s.forReads})
	return c, err
}

func (s *server) look(last *Catalog) *Catalog {
	s.Helper()
	c, err := s.try(last)
	if err != nil {
		s.Fatal(err)
	}
	return c
}

func (r SideEffects) String() string {
	names, _ := sortedUnion(r.ChangedSettings, r.GuessedSettings, 2*MaxSettingNames)
	return strings.TrimSpace(r.Flags.String() + " " + strings.Join(names, " "))
}

// slowly is SideEffects without the quick look.
func (c *Catalog) slowly(sql string) SideEffects {
	return c.IndirectEffectsOf([]byte(";" + sql + ";;"))
}

func TestOnPostgreSQL(t *testing.T) {
	t.Parallel()
	for version := range strings.SplitSeq(*versions, ",") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			cluster := pgcluster.New(t, pgcluster.Options{Version: version, Standbys: 1})
			node := cluster.Primary()
			t.Run("incremental", func(t *testing.T) { checkIncremental(newDatabase(t, node, "incremental")) })
			t.Run("builtins", func(t *testing.T) { checkBuiltins(t, node) })
			t.Run("reach", func(t *testing.T) { checkScript(newDatabase(t, node, "reach"), "testdata/reach.sql") })
			t.Run("dynamic", func(t *testing.T) { checkScript(newDatabase(t, node, "dynamic"), "testdata/dynamic.sql") })
			t.Run("standby", func(t *testing.T) { checkStandby(t, cluster) })
			t.Run("choice", func(t *testing.T) { checkChoice(t, cluster) })
			t.Run("classes", func(t *testing.T) { checkClasses(newDatabase(t, node, "classes")) })
			for name, check := range map[string]func(*server){"fingerprint": checkFingerprint, "borrowed": checkBorrowed, "bodies": checkBodies,
				"oids": checkOIDs, "access": checkAccess, "contrib": checkContrib, "lists": checkLists, "texts": checkBuiltTexts,
				"plain_ddl": checkPlainDDL, "doubtful_ddl": checkDoubtfulDDL} {
				t.Run(name, func(t *testing.T) { check(newDatabase(t, node, name)) })
			}
		})
	}
}

// checkScript runs a file of cases, which empty lines divide. A line "text --> effects settings" is a text and its SideEffects, "-- from N" a
// version of PostgreSQL; the others are run. The texts are run as well. Each case has a look, which builds on the one before.
func checkScript(s *server, file string) {
	script, err := os.ReadFile(file)
	if err != nil {
		s.Fatal(err)
	}
	version := s.exec("SELECT current_setting('server_version_num')::int / 10000")
	var c *Catalog
	left := 0
	for section := range strings.SplitSeq(string(script), "\n\n") {
		if _, from, found := strings.Cut(section, "-- from "); found && version < from[:2] {
			continue
		}
		setup, checks := "DROP SCHEMA public CASCADE; CREATE SCHEMA public;\n", []string{}
		for line := range strings.Lines(section) {
			if strings.Contains(line, " -->") {
				checks = append(checks, line)
			} else {
				setup += line
			}
		}
		s.exec(setup)
		c = s.look(c)
		for _, line := range checks {
			text, want, _ := strings.Cut(line, " -->")
			text, want = strings.TrimSpace(text), strings.TrimSpace(want)
			got := c.IndirectEffectsOf([]byte(text)).String()
			if text == "SUSPECTS" {
				got = fmt.Sprint(c.StatefulCode())
			} else if slow := c.slowly(text).String(); slow != got {
				s.Errorf("%s\n quickly %s\n  slowly %s", text, got, slow)
			}
			if got != want {
				s.Errorf("%s\n     got %s\n    want %s", text, got, want)
			}
			if !notRun.MatchString(text) {
				left += s.holds(c.IndirectEffectsOf([]byte(text)), text, dotted.FindAllString(strings.ToLower(section), -1))
			}
		}
	}
	if left < 30 {
		s.Errorf("only %d texts have left something in their session", left)
	}
}

var (
	// notRun would change the catalog, wait for data, or leave what their own text shows.
	notRun = regexp.MustCompile(`^(SET|BEGIN|CREATE|ALTER|DROP|GRANT|SUSPECTS)|STDIN|STDOUT|1 INTO|_slot`)
	dotted = regexp.MustCompile(`\b(app|m|a|b|c)\.\w+`)
)

// holds runs a text, and checks that its SideEffects covers what it has left in the session. It returns 1 if there was anything.
func (s *server) holds(r SideEffects, text string, names []string) int {
	s.Helper()
	s.exec("DISCARD ALL", "SET max_stack_depth = '100kB'; SET statement_timeout = '20s'")
	_, _ = s.conn.Exec(s.Context(), text).ReadAll() // one that fails may leave something, too
	left := strings.Fields(s.exec(`SELECT concat_ws(' ',
		(SELECT string_agg(name, ' ') FROM pg_settings WHERE source = 'session' AND name !~ '^(max_stack_depth|statement_timeout|transaction_.*)$'),
		(SELECT string_agg(n, ' ') FROM unnest('{` + strings.Join(names, ",") + `}'::text[]) AS n WHERE current_setting(n, true) <> ''),
		(SELECT 'keeps' WHERE EXISTS (SELECT FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid())
			OR EXISTS (SELECT FROM pg_listening_channels()) OR EXISTS (SELECT FROM pg_class WHERE relnamespace = pg_my_temp_schema())))`))
	if _, err := s.conn.Exec(s.Context(), "SELECT lastval()").ReadAll(); err == nil {
		left = append(left, "draws")
	}
	for _, what := range left {
		anySetting := r.Flags&SetsComputedName != 0 || r.Flags&SetsAnySetting != 0 && !strings.Contains(what, ".")
		if !strings.Contains(r.Flags.String(), what) && !slices.Contains(slices.Concat(r.ChangedSettings, r.GuessedSettings), what) && (!anySetting || what == "keeps" || what == "draws") {
			s.Errorf("%s has left %s, and reaches %v", text, what, r)
		}
	}
	s.exec("DISCARD ALL")
	return min(len(left), 1)
}
