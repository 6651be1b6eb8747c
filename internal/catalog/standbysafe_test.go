package catalog

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"fencepost/internal/sqltext"
	"fencepost/soak/rig/pgcluster"
)

// answer is all that a client sees of a text.
func (s *server) answer(sql string) string {
	results, err := s.conn.Exec(s.Context(), sql).ReadAll()
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%q", results[0].Rows)
}

// checkChoice runs testdata/choice.sql, whose form is checkScript's, with a Reason behind each text. A text that may run anywhere is run on
// the primary and on the standby, which must answer alike.
func checkChoice(t *testing.T, cluster *pgcluster.Cluster) {
	script, err := os.ReadFile("testdata/choice.sql")
	if err != nil {
		t.Fatal(err)
	}
	s := newDatabase(t, cluster.Primary(), "choice")
	version := s.exec("SELECT current_setting('server_version_num')::int / 10000")
	c, chooser := s.look(nil), new(ReadClassifier)
	if got := chooser.Classify(c, []byte("SELECT 1")); got != NoCatalog || c.standbySafety != nil {
		t.Errorf("after a look that was not for reads: %v", got)
	}
	s.forReads = true
	var standby *server
	for section := range strings.SplitSeq(string(script), "\n\n") {
		if _, from, found := strings.Cut(section, "-- from "); found && version < from[:2] {
			continue
		}
		setup, checks := "DROP SCHEMA public CASCADE; CREATE SCHEMA public;\n", []string{}
		for line := range strings.Lines(section) {
			if strings.Contains(line, " --> ") {
				checks = append(checks, strings.TrimSpace(line))
			} else {
				setup += line
			}
		}
		s.exec(setup)
		first := s.look(c)
		s.exec("CREATE TABLE later ()") // so that the code is not sent again
		c = s.look(first)
		if err := cluster.CatchUp(t.Context()); err != nil {
			t.Fatal(err)
		}
		if standby == nil {
			standby = connect(t, cluster.Standbys()[0], "choice")
		}
		for _, line := range checks {
			text, want, _ := strings.Cut(line, " --> ")
			got := chooser.Classify(first, []byte(text))
			if again := chooser.Classify(c, []byte(text)); got.String() != want || again != got {
				t.Errorf("%s\n     got %v, then %v\n    want %s", text, got, again, want)
			} else if got <= ReadsCustomSetting && (s.answer(text) != standby.answer(text) || s.answer(text)[0] != '[') {
				t.Errorf("%s\n primary %s\n standby %s", text, s.answer(text), standby.answer(text))
			}
		}
	}
	checkChanges(s, c)
}

// checkChanges has what the script cannot say: DDL that makes no object, the types of parameters, refusals, and the cost.
func checkChanges(s *server, c *Catalog) {
	s.exec(`DROP SCHEMA public CASCADE; CREATE SCHEMA public; CREATE TABLE t (a int); CREATE FUNCTION f() RETURNS int LANGUAGE sql AS 'SELECT 1';
		CREATE DOMAIN d AS int CHECK (f() = 1); CREATE DOMAIN e AS int`)
	chooser := new(ReadClassifier)
	expect := func(text string, want NeedsPrimaryReason) {
		s.Helper()
		if got := chooser.Classify(c, []byte(text)); got != want {
			s.Errorf("%q: %v, want %v", text, got, want)
		}
	}
	c = s.look(c)
	for name, want := range map[string]NeedsPrimaryReason{"'d[]'::regtype": CallsVolatileFunction, "'e'::regtype": StandbySafe, "23": StandbySafe, "999999": UsesUnknownObject} {
		expect(string(binary.BigEndian.AppendUint32([]byte("SELECT $1\x00\x00\x01"), parseUintOrZero([]byte(s.exec("SELECT "+name+"::oid"))))), want)
	}
	for _, step := range []struct {
		ddl  string
		want NeedsPrimaryReason
	}{{"ALTER FUNCTION f STABLE", StandbySafe}, {"ALTER TABLE t SET UNLOGGED", ReadsUnreplicatedTable}, {"ALTER TABLE t SET LOGGED", StandbySafe}} {
		s.exec(step.ddl)
		c = s.look(c)
		expect("SELECT f() FROM t WHERE a = 1", step.want)
	}
	if s.look(c) != c || len(s.sent) != 1 {
		s.Error("a look has fetched what has not changed")
	}
	chooser.RecordStandbyRefusal(c, []byte("SELECT f() FROM t WHERE a = 1"))
	expect("SELECT f() FROM t WHERE a = 1", RefusedByStandby)
	expect("select f() from t where a = '2'", RefusedByStandby)
	expect("SELECT a FROM t", StandbySafe)
	chooser.ExpireRefusals(time.Time{}.Add(time.Minute))
	expect("SELECT f() FROM t WHERE a = 1", StandbySafe)
	chooser.RecordStandbyRefusal(c, []byte("SELECT f() FROM t WHERE a = 1"))
	s.exec("CREATE TABLE u ()")
	c = s.look(c)
	expect("SELECT f() FROM t WHERE a = 1", StandbySafe)
}

// checkClasses holds the lists of built-in functions against a server's, and all its relations against the verdict.
func checkClasses(s *server) {
	s.forReads = true
	c, chooser := s.look(nil), new(ReadClassifier)
	each := func(sql string, check func(name string)) {
		s.Helper()
		names := strings.Fields(s.exec("SELECT string_agg(DISTINCT n, ' ') FROM (" + sql + ") AS names(n)"))
		if len(names) < 50 {
			s.Errorf("only %d names from %s", len(names), sql)
		}
		for _, name := range names {
			check(name)
		}
	}
	verdict := func(function string) NeedsPrimaryReason {
		return chooser.Classify(c, []byte(`SELECT "`+function+`"($1)`))
	}
	isAlike := map[string]bool{}
	for name := range strings.FieldsSeq(standbySafeBuiltins) {
		isAlike[name] = true
	}
	callable := map[string]bool{}
	callableBuiltins(s.T, s.node, callable)
	each("SELECT proname::text FROM pg_proc", func(name string) {
		mutable, found := callable[name]
		_, unlike := primaryReasonOfBuiltin(name)
		if found && (mutable || mayDescribeServer(name)) && !isAlike[name] && !unlike {
			s.Errorf("%s is neither alike nor unlike: see what it answers on a standby", name)
		}
		if anywhere := verdict(name) == StandbySafe; found && anywhere != isAlike[name] && (mutable || mayDescribeServer(name)) {
			s.Errorf("%s: %v", name, verdict(name))
		}
	})
	each("SELECT proname::text FROM pg_proc WHERE provolatile = 'v' OR proparallel <> 's'", func(name string) {
		// Parallel workers lack these for reasons that do not hold for a standby's session. age is told from its namesake by xmin.
		// Before PostgreSQL 15 timezone is volatile for a timetz, since it reads the clock.
		const sessions = " age current_schema current_schemas pg_trigger_depth row_security_active timezone "
		if verdict(name) == StandbySafe && !strings.Contains(sessions, " "+name+" ") {
			s.Errorf("%s is volatile or bound to its process, and may run anywhere", name)
		}
	})
	each(`SELECT proname::text FROM pg_proc WHERE oid IN (SELECT oprcode FROM pg_operator UNION SELECT castfunc FROM pg_cast) AND provolatile <> 'i'
		OR prokind IN ('a', 'w')`, func(name string) {
		if verdict(name) != StandbySafe {
			s.Errorf("%s runs without its name, and is %v", name, verdict(name))
		}
	})
	each("SELECT relnamespace::regnamespace || '.' || relname FROM pg_class WHERE relkind IN ('r', 'v')", func(name string) {
		_, alone, _ := strings.Cut(name, ".")
		want := ReadsServerState
		if alone == "pg_sequences" {
			want = UsesSequence
		}
		if got := chooser.Classify(c, []byte("TABLE "+name)); got != want || chooser.Classify(c, []byte("TABLE "+alone)) == StandbySafe {
			s.Errorf("%s: %v", name, got)
		}
	})
	for _, text := range []string{"SELECT pg_added_in_19()", "SELECT added_in_19()", "TABLE pg_stat_added_in_19"} {
		if got := chooser.Classify(c, []byte(text)); got != UsesUnknownObject {
			s.Errorf("%s: %v", text, got)
		}
	}
}

// lookedAt is a catalog for reads of some rows.
func lookedAt(t testing.TB, rows ...[]string) *Catalog {
	t.Helper()
	var texts []string
	for _, columns := range rows {
		texts = append(texts, strings.Join(columns, "|"))
	}
	return readRows(t, FetchOptions{ForStandbyReads: true}, texts)
}

func TestFunctionOfANewerServer(t *testing.T) {
	c := lookedAt(t, []string{"b", "9001", "pg_added_in_19", ""}, []string{"B", "9002", "added_in_19", ""},
		[]string{"R", "20001", "v", "2200", "v", "f"}, []string{"R", "20002", "w", "2200", "v", "f"},
		[]string{"X", "r", "1", "1", "20001", "1", "_RETURN", "{FUNCEXPR :funcid 9001}"},
		[]string{"X", "r", "2", "1", "20002", "1", "_RETURN", "{FUNCEXPR :funcid 9002}"})
	for _, text := range []string{"TABLE v", "TABLE w"} {
		if got := new(ReadClassifier).Classify(c, []byte(text)); got != UsesUnknownObject {
			t.Errorf("%s: %v", text, got)
		}
	}
}

func TestAlikeAreBuiltIn(t *testing.T) {
	for name := range strings.FieldsSeq(standbySafeBuiltins) {
		if w := builtinWords.get(sqltext.HashName(name)); !w.isCallable {
			t.Errorf("%s is not in builtins.txt", name)
		}
	}
}

func TestChoiceWithoutCatalog(t *testing.T) {
	for text, want := range map[string]NeedsPrimaryReason{"SELECT 1": NoCatalog, "TABLE t": NoCatalog, "TABLE t FOR SHARE": AcquiresLocks, "DELETE FROM t": NotARead, "": NotARead,
		"SELECT " + strings.Repeat("(", 100): Unparsable, "SELECT 1" + strings.Repeat(" ", sqltext.MaxAnalyzedBytes): Unparsable} {
		if got := new(ReadClassifier).Classify(nil, []byte(text)); got != want {
			t.Errorf("%.40s: %v, want %v", text, got, want)
		}
	}
}

var ordinaryReads = map[string]string{
	"pgbench": "SELECT abalance FROM accounts WHERE aid = 4711;",
	"setting": "SELECT 1 FROM accounts WHERE tenant = current_setting('app.tenant')",
	"django": `SELECT "accounts"."id", "accounts"."name", "accounts"."email", "accounts"."created_at", "accounts"."updated_at" FROM "accounts" ` +
		`WHERE ("accounts"."tenant" = 'acme' AND "accounts"."id" = 4711) ORDER BY "accounts"."id" ASC LIMIT 21`,
}

func accounts(t testing.TB) *Catalog {
	return lookedAt(t, []string{"o", "="}, []string{"R", "20001", "accounts", "2200", "r", "f"})
}

func TestChoiceAllocatesNothing(t *testing.T) {
	c, chooser := accounts(t), new(ReadClassifier)
	for name, text := range ordinaryReads {
		sql := []byte(text)
		if n := testing.AllocsPerRun(10, func() {
			if reason, _ := c.standbySafety.classifySQL(sql); reason > ReadsCustomSetting || chooser.Classify(c, sql) != reason {
				t.Errorf("%s: %v", name, reason)
			}
		}); n != 0 {
			t.Errorf("%s: %v allocations", name, n)
		}
	}
}

func BenchmarkChoose(b *testing.B) {
	c, chooser := accounts(b), new(ReadClassifier)
	for name, text := range ordinaryReads {
		sql := []byte(text)
		b.Run(name+"/remembered", func(b *testing.B) {
			for b.Loop() {
				chooser.Classify(c, sql)
			}
		})
		b.Run(name+"/read", func(b *testing.B) {
			for b.Loop() {
				c.standbySafety.classifySQL(sql)
			}
		})
	}
}

// FuzzChoose holds that no text is taken for a read that package sqltext takes for anything else, and that a verdict is that of the text's outline.
func FuzzChoose(f *testing.F) {
	for _, text := range ordinaryReads {
		f.Add(text)
	}
	f.Add(`WITH a(x) AS (SELECT ')' ESCAPE '\') SELECT (a).x[1].y FROM a JOIN (accounts) ON true; ;`)
	f.Add(`SELECT current_setting('a.b'), 'c' /* fencepost: primary */, "d 1", 2.5e3, $$'$$, U&'a' UESCAPE '!'`)
	f.Add("WITH'\x9a''\\'")
	c := accounts(f)
	f.Fuzz(func(t *testing.T, text string) {
		standbyDepsOfSource([]byte(text), true)
		standbyDepsOfNodeTree([]byte(text))
		sql, _, _ := bytes.Cut([]byte(text), []byte{0})
		outline := sqltext.AppendWithBlankLiterals(nil, sql)
		reason, _ := c.standbySafety.classifySQL(sql)
		// Where backslashes matter, judge distrusts every byte beyond ASCII. Those that the outline drops stand in strings without a
		// backslash, which end at the same place in every encoding. So both verdicts are safe.
		hasBecomeASCII := !isASCII(string(sql)) && isASCII(string(outline))
		isOnlyCautious := reason == Unparsable && hasBecomeASCII && bytes.ContainsRune(outline, '\\')
		if remembered, _ := c.standbySafety.classifySQL(outline); remembered != reason && !isOnlyCautious {
			t.Errorf("%q is %v, and its outline %q %v", text, reason, outline, remembered)
		}
		facts := sqltext.Analyze([]byte(text), nil)
		if new(ReadClassifier).Classify(c, []byte(text)) <= ReadsCustomSetting && facts.Kind != sqltext.KindSelect && !facts.MayAffectSession(sqltext.RunsUnseenCode) {
			t.Errorf("%q is of kind %v", text, facts.Kind)
		}
	})
}
