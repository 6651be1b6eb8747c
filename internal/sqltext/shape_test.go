package sqltext

import (
	"strings"
	"testing"
	"unicode/utf8"
)

var shapes = map[string][]string{
	"select a from t where b = ?": {"SELECT a FROM t WHERE b = 1", "/* x */ select A\nfrom T where b=-1.5e3; -- y", "select a from t where b = $2;;",
		"select a from t where b = E'\\''", "select a from t where b = $x$'$x$", "select a from t where b = TRUE", "select a from t where b = U&'x' UESCAPE '!'"},
	`select "a" from t where b = ?`:     {`SELECT "a" FROM t WHERE b = 1`},
	`select "A" from t where b = ?`:     {`SELECT "A" FROM t WHERE b = 1`},
	"select a from t where b - ? >= ?":  {"SELECT a FROM t WHERE b -1 >= -2"},
	"select a from t where b - ? <= ?":  {"SELECT a FROM t WHERE b -1 <= 2"},
	"select a is not null, count(*), ?": {"SELECT a IS NOT NULL, count (*), NULL"},
	"select ?, ?":                       {"SELECT 1, 2"},
	"select ?; select ?":                {"SELECT 1;; SELECT -2;"},
	"select t.a in (?) and b":           {"SELECT t.a IN (1) AND b", "SELECT t . a IN ($1, $2, NULL, (3), ')') AND b"},
	"select (a, b) in ((?, ?::int))":    {"SELECT (a, b) IN ((1, 2::int))", "SELECT (a, b) IN ((1, 2::int), (3, 4::int))"},
	"select ? in (a, b)":                {"SELECT 1 IN (a, b)"},
	"select a in (select ?, b)":         {"SELECT a IN (SELECT 1, b)"},
	"select array[[?]], a[?]":           {"SELECT ARRAY[[1]], a[1]", "SELECT ARRAY[[1, 2], [3, 4]], a[2]"},
	"insert into t(a, b) values (?, now()) returning a, b": {"INSERT INTO t (a, b) VALUES (1, now()) RETURNING a, b",
		"INSERT INTO t (a, b) VALUES (1, now()), (DEFAULT, now()), (3, '(') RETURNING a, b"},
	"set app.key = ?; select ?": {"SET app.key = secret; SELECT 1", `SET app.key = "secret", 'secret'; SELECT 1`},
	"savepoint ?":               {"SAVEPOINT s1", `SAVEPOINT "s2"`},
	"rollback to ?":             {"ROLLBACK TO SAVEPOINT s1"},
	"alter role r password ...": {"ALTER ROLE r PASSWORD 'secret'", `ALTER ROLE r PASSWORD "secret"`, "ALTER ROLE r PASSWORD a;secret", "ALTER ROLE r PASSWORD 'a' secret 'b'"},
	"select a, ...":             {`SELECT a, 'x\' secret \''`, "SELECT a, E'\x95\\', ' secret ', '\\''", "SELECT a, 1secret"},
	"select a, $ ...":           {"SELECT a, $\x83|$ secret $\x83|$"},
	"select ...":                {"SELECT a, 'it's secret'", "SELECT 'it's a secret dog's'", "SELECT a, secret'", `SELECT "secret`, "SELECT 'a'b; select secret; c'd'"},
	"...":                       {"secret'", "secret; SELECT secret"},
	"select \"\uFFFD\uFFFD\"":   {"SELECT \"\x1b\xff\""},
	"":                          {"", "; /* secret */"},

	"declare ? no scroll cursor for select a":      {`DECLARE "_django_curs_1403_sync_1" NO SCROLL CURSOR FOR SELECT a`, "DECLARE c NO SCROLL CURSOR FOR SELECT a"},
	"fetch forward ? from ?":                       {`FETCH FORWARD 2000 FROM "_django_curs_1403_sync_1"`, `FETCH FORWARD 1 FROM "<unnamed portal 7>";`},
	"move ?; close ?; close all":                   {"MOVE a; CLOSE a; CLOSE ALL", "MOVE b; CLOSE b; CLOSE ALL"},
	"delete from t where current of ? returning a": {"DELETE FROM t WHERE CURRENT OF x RETURNING a", "DELETE FROM t WHERE CURRENT OF y RETURNING a"},
	"prepare s_? as select ?; execute s_?(?)":      {"PREPARE S_1 AS SELECT 1; EXECUTE s_1(2)", "PREPARE s_2f AS SELECT 1; EXECUTE s_2f(2)"},
	"execute get_user":                             {"EXECUTE get_user"},
	`listen "job:?"`:                               {`LISTEN "job:7"`, `LISTEN "job:c9bf9e57-1685-4c89-bafb-ff5af830be8a"`},
	"drop table tmp_?, s.stage?, load_?_rows":      {"DROP TABLE tmp_1, s.stage12345, load_ab12cd34_rows", "DROP TABLE TMP_22, s.stage777777, load_0f0f0f0f0f_rows"},
	"select md5(t1.id1_0_) from orders_2024_01":    {"SELECT md5(t1.id1_0_) FROM orders_2024_01"},
}

func hashes(text []byte) (all Hash) {
	l := NewLexer(text)
	for h := l.NextShapeHash(false); h != 0; h = l.NextShapeHash(false) {
		all = all.mix(uint64(h))
	}
	return all
}

func spelt(text []byte, limit int) string {
	var all []string
	l := NewLexer(text)
	for s := l.NextShapeText(false, limit); s != ""; s = l.NextShapeText(false, limit) {
		all = append(all, s)
	}
	return strings.Join(all, "; ")
}

func TestNoCutShowsAConstant(t *testing.T) {
	const sql = `SELECT a, 'zz''zz', E'\'zz', $q$zz$q$ /* zz */, 77 FROM t`
	for n := range len(sql) {
		l := NewLexer([]byte(sql[:n]))
		if got := l.NextShapeText(true, 100); strings.ContainsAny(got, "z7") || n > 10 && !(strings.HasPrefix(got, "select a,") && strings.HasSuffix(got, ellipsis)) {
			t.Errorf("%s: %s", sql[:n], got)
		}
	}
}

func TestShapes(t *testing.T) {
	seen := map[Hash]string{}
	for want, texts := range shapes {
		h := hashes([]byte(texts[0]))
		if other, ok := seen[h]; ok {
			t.Errorf("%q and %q have one hash", want, other)
		}
		seen[h] = want
		for _, sql := range texts {
			text := []byte(sql + "\x00secret")
			if got := spelt(text, 200); got != want || hashes(text) != h {
				t.Errorf("%.80q: %q, want %q and its hash", sql, got, want)
			}
			if n := testing.AllocsPerRun(1, func() { hashes(text) }); n != 0 {
				t.Errorf("%.80q: %v allocations", sql, n)
			}
		}
	}
	if got := spelt([]byte("SELECT ääää"), 13); got != "select ä..." {
		t.Errorf("cut as %q", got)
	}
}

// Whatever a string holds, and in whichever way it is rightly quoted, nothing of it is kept.
func FuzzShape(f *testing.F) {
	for _, texts := range shapes {
		f.Add(texts[0], "\x95\\' \\")
	}
	f.Fuzz(func(t *testing.T, sql, value string) {
		if got := new(NewLexer([]byte(sql))).NextShapeText(len(value)%2 == 0, 40); len(got) > 40 || !utf8.ValidString(got) {
			t.Fatalf("%q: %q", sql, got)
		}
		value = strings.ReplaceAll(value, "\x00", "") + " secret "
		escaped := strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(value)
		sjis := strings.NewReplacer("\x95\\", "\x95\\", `\`, `\\`, `'`, `\'`).Replace(value)
		for _, literal := range []string{"'" + strings.ReplaceAll(value, "'", "''") + "'", "'" + escaped + "'", "E'" + escaped + "'", "E'" + sjis + "'"} {
			if got := spelt([]byte("SELECT "+literal+", "+literal), 1000); strings.Contains(got, "secret") {
				t.Fatalf("%q: %q", literal, got)
			}
		}
	})
}
