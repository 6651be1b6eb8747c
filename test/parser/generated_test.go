package parser

import (
	"flag"
	"math/rand/v2"
	"strings"
	"testing"
)

var (
	texts = flag.Int("texts", 20000, "how many texts to generate")
	seed  = flag.Uint64("seed", 1, "of the generated texts")
)

// In these patterns, @ stands for the next smaller part, and a space for any gap.
var (
	statements = []string{"SELECT @", "SELECT DISTINCT ON ( a ) @ FROM t", "SELECT ALL @", "VALUES ( @ )", "SELECT 1 FROM @", "SELECT 1 FROM t @",
		"SELECT 1 FROM t AS @", "SELECT 1 FROM ( SELECT 1 ) @", "SELECT 1 FROM t , LATERAL @", "SELECT 1 FROM t JOIN u ON @", "SELECT 1 ORDER BY @",
		"SELECT 1 FETCH FIRST @ ROWS ONLY", "SELECT sum ( a ) OVER ( ROWS @ PRECEDING )", "WITH a AS ( SELECT 1 ) , @ AS ( SELECT 2 ) TABLE a",
		"INSERT INTO t ( a ) VALUES ( @ )", "INSERT INTO @ VALUES ( 1 )", "UPDATE t SET a = @", "DELETE FROM t WHERE @", "DELETE FROM t RETURNING @",
		"EXPLAIN ( ANALYZE ) SELECT @", "COPY ( SELECT @ ) TO STDOUT", "COPY t FROM STDIN WHERE @", "CALL p ( @ )", "SELECT ';' ; SELECT @ ; COMMIT",
		"MERGE INTO t USING u ON @ WHEN MATCHED THEN DELETE", "CREATE TABLE t AS SELECT @", "DECLARE c CURSOR FOR SELECT @"}
	expressions = []string{"( @ )", "'' OPERATOR ( pg_catalog . || ) @", "OPERATOR ( - ) @", "1 + @", "@ :: text", "NOT @", "a [ @ ]", "a [ 1 : @ ]",
		"ARRAY [ @ ]", "lower ( @ )", "f ( a => @ )", "f ( VARIADIC @ )", "CASE @ WHEN 1 THEN 2 END", "CASE WHEN a THEN 1 ELSE @ END", "( SELECT @ )",
		"a AT TIME ZONE @", "a IS DISTINCT FROM @", "a BETWEEN SYMMETRIC @ AND 1", "a LIKE b ESCAPE @", "trim ( BOTH @ FROM a )", "CAST ( @ AS int )",
		"xmlparse ( CONTENT @ )", "xmlroot ( a , VERSION @ )", "xmlexists ( a PASSING BY REF @ )", "json_object ( 'a' VALUE @ )",
		"$q$ ' ( $q$ || @", `E'\\' || @`, `"a""b" = @`}
	uses = []string{"@ ( 1 )", "@ ( a )", "@ ( a , b )", "@ ( )", "pg_catalog . @ ( a )", "( 1 ) . @", "( a ) . @", "( a ) . b . @", "( f ( 1 ) ) . @",
		"$1 . @", "a [ 1 ] . @", "a . @", "TREAT ( a AS @ )", "TREAT ( a AS SETOF @ )", "@", "1 AS @", "a :: @ ( 1 )", "'@ ( 1 )'"}
	names = []string{probe, probe, `"` + probe + `"`, `U&"` + probe + `"`, `U&"` + probe + `" UESCAPE '!'`}
	gaps  = []string{"", "\n", "\t", "\f", "/**/", "/* ( /* ' */ */", "-- ) '\n"}
)

func generate(random *rand.Rand) string {
	pick := func(from []string) string { return from[random.IntN(len(from))] }
	pattern := pick(statements)
	for range random.IntN(3) {
		pattern = strings.Replace(pattern, "@", pick(expressions), 1)
	}
	pattern = strings.Replace(pattern, "@", pick(uses), 1)
	pattern = strings.Replace(pattern, "@", pick(names), 1)
	var sql strings.Builder
	for part := range strings.SplitSeq(pattern, " ") {
		sql.WriteString(part)
		if random.IntN(8) == 0 {
			sql.WriteString(pick(gaps))
		} else {
			sql.WriteByte(' ')
		}
	}
	return sql.String()
}

func TestGeneratedTexts(t *testing.T) {
	c := comparison{T: t}
	random := rand.New(rand.NewPCG(*seed, 0))
	for range *texts {
		sql := generate(random)
		c.compareStatements(sql)
		c.compareProbe(sql)
	}
	c.requireAtLeast(*texts / 20)
}
