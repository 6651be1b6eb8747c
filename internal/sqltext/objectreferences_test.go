package sqltext

import (
	"strings"
	"testing"
)

func TestReferences(t *testing.T) {
	for _, c := range []struct{ query, want string }{
		{`SELECT * FROM user_lookup($1)`, ".user_lookup"},
		{`select a, b from "Auth" . /* x() */ Lookup(who => $1) AS t(a, b);`, "Auth.lookup"},
		{`SELECT t.*, 'f(x) = 1' FROM db.PUBLIC.f(who := $1) t(a, b)`, "public.f"},
		{`SELECT (f($1)).*`, ".f"},
		{`SELECT usename, passwd FROM pg_shadow WHERE usename=$1`, ".pg_shadow .="},
		{`SELECT a FROM s.t WHERE a OPERATOR(pg_catalog.=) $1 AND (b OPERATOR(<) now()) ORDER BY a, b`, "s.t pg_catalog.= .< .now"},
		{`SELECT a FROM s.t x, u JOIN ONLY v ON x.a OPERATOR(s.=) lower(b), (w CROSS JOIN y)`, "s.t .u .v s.= .lower .w .y"},
		{`SELECT a FROM (SELECT a, b FROM t) q`, ".t"},
		{`SELECT $1::text, CAST(a AS name), b::varchar(3), c::s.d, date '2000-01-01'`, ".text .name s.d .date"},
		{`SELECT nullif(a, ''), CASE a WHEN 'x' THEN 'y' END WHERE a IN ($1) OR a IS DISTINCT FROM b`, ".NULLIF .CASE .IN .DISTINCT"},
		{`SELECT coalesce(a, ''), CASE WHEN a THEN 'y' END, extract(epoch FROM b), 2 * 3`, ".*"},
		{`WITH t AS (SELECT * FROM t), u AS (TABLE v) SELECT * FROM t, u`, ".t .v"},
		{`)) s.`, ""},
	} {
		var names []string
		for _, r := range ReferencedObjects(c.query) {
			names = append(names, r.Schema+"."+r.Name)
		}
		if got := strings.Join(names, " "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.query, got, c.want)
		}
	}
}
