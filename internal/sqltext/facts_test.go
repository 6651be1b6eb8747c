package sqltext

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestEffectOnABlock(t *testing.T) {
	for want, texts := range map[TxnEffect][]string{
		NoStatement: {"", "  ;; ", "/* COMMIT */"},
		StaysInTxn: {"SELECT 1", "select ';'", "SELECT 'x';  \n\t", "INSERT INTO t VALUES ($1)", "(SELECT 1)", "SELECT 1\x00;COMMIT", "endless", "COMMITTED", "commité",
			"_commit", "ROLLBACK TO s", "rollback\nto savepoint s", "ROLLBACK WORK TO s", "SELECT 'x'; SELECT 1", `SELECT "a;b"; SELECT 1`, "SELECT $$;COMMIT;$$",
			"SELECT 1 -- x; y", "SELECT 1 /* ; */ ", "/* x */ SELECT 1", "SAVEPOINT s; RELEASE s; BEGIN ", "COPY t FROM STDIN", "CALL p()", "PREPARE p AS SELECT 1",
			`SELECT f('a\')`, "SELECT f()" + strings.Repeat(" ", MaxAnalyzedBytes)},
		RollsBack: {"ROLLBACK", "Abort", "ROLLBACK AND CHAIN", "SELECT 1; /**/ ROLLBACK;;"},
		MayCommit: {"COMMIT", "commit;", " \r\n\f\v\tCoMmIt WORK", "COMMIT/**/", "COMMIT--", "COMMIT\x00SELECT 1", "END", "end transaction", "PREPARE TRANSACTION 'x'",
			"ROLLBACK; SELECT 1", "SELECT 1; COMMIT", "SELECT 1;;COMMIT; ", "-- x\nCOMMIT", "-- x\rCOMMIT", "/* x */ COMMIT", "'x'", "1", "ROLLBACK /*",
			// A server finds the COMMIT in some encoding, version or state of standard_conforming_strings.
			`SELECT '\''; COMMIT; --'`, "SELECT E'\x95\\'; COMMIT; --'", "SELECT E'\x81_''; COMMIT; --'", "SELECT 1 AS \x83|$$; COMMIT; --$$",
			"SELECT E'a'\n'\\''; COMMIT; --'", "SELECT 1_0$$; COMMIT; --$$", "SELECT a\x81\xb0$$ ' $$; COMMIT; --'",
			"SELECT 1;" + strings.Repeat(" ", MaxAnalyzedBytes) + "COMMIT"},
	} {
		for _, sql := range texts {
			if got := Analyze([]byte(sql), nil).TxnEffect; got != want {
				t.Errorf("%.80q: %d, want %d", sql, got, want)
			}
		}
	}
}

func TestKinds(t *testing.T) {
	for want, texts := range map[Kind][]string{
		KindEmpty: {";"}, KindShow: {"SHOW a; SHOW b"}, KindSet: {"SHOW a; RESET b"}, KindBegin: {"SET a = 1; START TRANSACTION"}, KindSelect: {"/**/ TABLE t;", "(SELECT 1)"},
		KindOther: {"SELECT 1; SELECT 2", "ROLLBACK TO s", "VACUUM"}, KindBeginAndMore: {"BEGIN; SET a = 1; SELECT 1"}, KindCommit: {"END WORK AND NO CHAIN"}, KindRollback: {"ABORT;"},
		KindUnknown: {"SELECT 1; BEGIN", "COMMIT AND CHAIN", "COMMIT PREPARED 'x'", "BEGIN; COMMIT", `SELECT 'a\'; SELECT 1`, "COMMIT /*"},
	} {
		for _, sql := range texts {
			if got := Analyze([]byte(sql), nil).Kind; got != want {
				t.Errorf("%q: %d, want %d", sql, got, want)
			}
		}
	}
}

func TestTraits(t *testing.T) {
	for trait, c := range map[Traits]struct{ has, lacks []string }{
		SetsTargetOption: {
			[]string{"SET fencepost.target = any", "/* x */ SET fencepost.target = any", "SELECT 1; set LOCAL Fencepost . \"Target\" TO any", `SET SESSION "pgdog.role" = x`,
				"SELECT pg_catalog.set_config('fencepost.target', 'any', true)", "SET fencepost.target = any" + strings.Repeat(" ", MaxAnalyzedBytes)},
			[]string{"SET fencepost.targets = any", "SET fencepost.target.x = 1", "SELECT 'SET fencepost.target = any'", "UPDATE t SET fencepost.target = 1",
				"RESET fencepost.target", "SET fencepost.target", `SELECT 'a\'; SET fencepost.target = 1'`}},
		SingleDML:             {[]string{"/**/ MERGE INTO t", "SELECT ';';", `SELECT f('\')`}, []string{"SELECT 1; SELECT 2", "CALL p()", `SELECT '\'; COMMIT --'`}},
		FetchOrExecute:        {[]string{"FETCH c", "EXECUTE p"}, []string{"SELECT 1"}},
		BeginsSnapshotTxn:     {[]string{"BEGIN ISOLATION LEVEL SERIALIZABLE", "START TRANSACTION READ ONLY, ISOLATION LEVEL REPEATABLE READ"}, []string{"BEGIN READ ONLY"}},
		RestoresLoginSettings: {[]string{"RESET ALL", "DISCARD ALL", "SET LOCAL a TO DEFAULT", "SET TIME ZONE LOCAL"}, []string{"SET synchronous_commit = local"}},
		MayChangeCatalog: {[]string{"CREATE TABLE t ()", "SELECT 1; DROP VIEW v", "SELECT 1 INTO t", "DO ''", "GRANT a TO b", `SELECT '\'; DROP VIEW v --'`},
			[]string{"INSERT INTO t VALUES (f())", "CALL p()", "TRUNCATE t", `SELECT f('\')`}},
		MayCommitPartway: {
			[]string{"; CREATE INDEX CONCURRENTLY ON t (a)", `REINDEX (VERBOSE, "concurrently") DATABASE d`, "DROP DATABASE d", "CALL p()",
				"DO 'BEGIN CALL p(); END'", `DO LANGUAGE plpgsql E'BEGIN\nCommit; END'`, "DO $$plpy.commit()$$ LANGUAGE plpython3u", "COMMIT; TABLE t"},
			[]string{"CREATE INDEX ON t (a) -- concurrently", "REFRESH MATERIALIZED VIEW CONCURRENTLY v", "REINDEX DATABASE d", "VACUUM",
				"DO 'BEGIN DELETE FROM calls; END'", "BEGIN; DELETE FROM t; COMMIT;", "SELECT f()" + strings.Repeat(" ", MaxAnalyzedBytes)}},
		ChangesLogins: {[]string{"ALTER ROLE r SET a = 1", "ALTER DATABASE d RESET ALL", "DROP USER u", "DROP DATABASE d"}, []string{"CREATE DATABASE d", "ALTER TABLE role"}},
	} {
		for _, sql := range slices.Concat(c.has, c.lacks) {
			if got := Analyze([]byte(sql), nil).Has(trait); got != slices.Contains(c.has, sql) {
				t.Errorf("%.80q has trait %#x: %t", sql, trait, got)
			}
		}
	}
	if !AnalyzePrefix([]byte("/**/ SET fencepost.target = 'a")).Has(SetsTargetOption) || AnalyzePrefix([]byte("SELECT 1")).TxnEffect != MayCommit {
		t.Error("a beginning is misread")
	}
}

func TestDatabasesToVacate(t *testing.T) {
	for sql, want := range map[string]string{
		"DROP DATABASE Shop": "shop", `DROP DATABASE IF EXISTS "Shop" (FORCE)`: "Shop", "CREATE DATABASE template": "template1", "CREATE DATABASE a TEMPLATE DEFAULT": "template1",
		"CREATE DATABASE a WITH OWNER o TEMPLATE = 'B'": "B", `CREATE DATABASE a TEMPLATE "b"`: "b", "ALTER DATABASE a RENAME TO b": "a", "ALTER DATABASE a SET TABLESPACE s": "a",
		"ALTER DATABASE a SET work_mem = 1": "", "DROP TABLE database": "",
	} {
		if f := Analyze([]byte(sql), nil); f.Has(NeedsUnusedDatabase) != (want != "") || want != "" && f.Session.DDLTargets[0] != (DatabaseRoleTarget{Database: want, NeedsUnusedDatabase: true}) {
			t.Errorf("%s: %+v, want %q", sql, f.Session, want)
		}
	}
}

func TestSubjectsOfChanges(t *testing.T) {
	for sql, want := range map[string][]DatabaseRoleTarget{
		"ALTER ROLE R IN DATABASE d SET a = 1": {{Role: "r"}}, "ALTER USER current_user RESET ALL": {{}}, `DROP ROLE IF EXISTS a, "B"`: {{Role: "a"}, {Role: "B"}},
		"ALTER ROLE r PASSWORD 'set'": nil, "CREATE ROLE r LOGIN": nil, "ALTER ROLE r WITH NOLOGIN": {{Role: "r"}},
		"ALTER ROLE r NOSUPERUSER":                                 {{Role: "r"}},
		"REVOKE TEMP, CONNECT ON DATABASE a, b FROM r":             {{Database: "a", ChangesOnlyConnect: true}, {Database: "b", ChangesOnlyConnect: true}},
		"GRANT ALL PRIVILEGES ON DATABASE a TO r, s":               {{Database: "a", Role: "r", ChangesOnlyConnect: true}, {Database: "a", Role: "s", ChangesOnlyConnect: true}},
		"GRANT CONNECT ON DATABASE a TO PUBLIC":                    {{Database: "a", ChangesOnlyConnect: true}},
		"REVOKE TEMP ON DATABASE a FROM r":                         nil,
		"REVOKE ALL ON database FROM r":                            nil,
		"CREATE DATABASE a":                                        {{Database: "template1", NeedsUnusedDatabase: true}, {Database: "a"}},
		"ALTER DATABASE a RENAME TO b; ALTER DATABASE c SET x = 1": {{Database: "a", NeedsUnusedDatabase: true}, {Database: "a"}, {Database: "b"}, {Database: "c"}},
	} {
		if got := Analyze([]byte(sql), nil).Session.DDLTargets; !slices.Equal(got, want) {
			t.Errorf("%s: %+v, want %+v", sql, got, want)
		}
	}
}

func TestSpellingsOfSetConfig(t *testing.T) {
	names := []string{"'App.x'", "E'app\\x2ex'", "U&'app.x'", "$$app.x$$", "'app'\n'.x'", "'app.x'::text", "('app.x')::pg_catalog.varchar::text", "text 'app.x'",
		"CAST('app.x' AS character varying)", "/**/ ( 'app.x' )"}
	for _, function := range []string{"set_config", "SET_CONFIG ", `"set_config"`, `U&"set\005fconfig"`, `pg_catalog . set_config/**/`, `db."pg_catalog".set_config`} {
		for _, name := range names {
			for last, local := range map[string]bool{"false": false, "'f'": false, "$1": false, "NULL": false, "'o'": false, "true AND a": false, "TRUE": true, "'on'": true,
				"'Yes'": true, "'t'::boolean": true, "(true)": true, "CAST(1 AS bool)": true, "bool '1'": true} {
				sql := fmt.Sprintf("SELECT %s(%s, lower(ARRAY[a, b]::text), %s)", function, name, last)
				r := Analyze([]byte(sql), nil).Session
				if local != (r == nil || r.isNeutral()) || r != nil && !r.isNeutral() && (r.Effects != ChangesSettings || !slices.Equal(r.SettingNames, []string{"app.x"})) {
					t.Errorf("%s: %+v", sql, r)
				}
			}
		}
	}
	for _, name := range []string{"'app.' || a", "'app.xy'::varchar(5)", "'app.x'::char", "text", `'app\056x'`} {
		if sql := "SELECT set_config(" + name + ", '', false)"; !Analyze([]byte(sql), nil).MayAffectSession(LeavesInvisibleState) {
			t.Errorf("%s: its name is taken for known", sql)
		}
	}
}

type heard []NameUse

func (h *heard) VisitName(m NameUse) { *h = append(*h, m) }

func TestMentions(t *testing.T) {
	name := func(s string) NameUse { return NameUse{Hash: HashName(s)} }
	for sql, want := range map[string][]NameUse{
		`SELECT S."F" /**/ (a != 'b c') é`: {name("select"), name("s"), {Hash: HashName("F"), IsCall: true, IsQualified: true}, name("a"), {Hash: HashName("<>"), IsOperator: true},
			{Hash: HashName("é"), NonASCII: true}},
		"SELECT t":     {name("select"), name("t")},
		"CALL p; DO x": {name("call"), name("p"), name("do"), name("x")},
		`SELECT '\'`:   {name("select"), {MayBeAnyName: true}},
	} {
		var got heard
		if Analyze([]byte(sql), &got); !slices.Equal(got, want) {
			t.Errorf("%s:\ngot  %+v\nwant %+v", sql, got, want)
		}
	}
}

type counted int

func (c *counted) VisitName(NameUse) { *c++ }

func TestUsualTextsAllocateNothing(t *testing.T) {
	names := new(counted)
	for _, c := range usual {
		text := []byte(c.sql)
		analyze := func() { Analyze(text, nil); Analyze(text, names) }
		if cache := new(SessionReportInterner); cache.Analyze(text).Session != nil { // The report has the names of custom settings.
			analyze = func() { cache.Analyze(text) }
		}
		if n := testing.AllocsPerRun(1, analyze); n != 0 {
			t.Errorf("%s: %v allocations", c.name, n)
		}
	}
}
