package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	soakraw "fencepost/soak/raw"
)

// cast is the clients of one story. Each logs in when it is first needed.
type cast struct {
	t       *testing.T
	l       *lab
	at      place
	clients map[string]*raw
}

func (c *cast) client(name string) *raw {
	if c.clients[name] == nil {
		c.clients[name] = mustLogin(c.t, c.at)
	}
	return c.clients[name]
}

func (c *cast) says(who, want string, send ...any) {
	c.t.Helper()
	c.client(who).says(c.t, want, script(send...)...)
}

// runs has a client run statements, each as a Query of its own.
func (c *cast) runs(who string, sql ...string) {
	c.t.Helper()
	for _, s := range sql {
		_, err := c.client(who).query(s)
		must(c.t, err)
	}
}

// bypass runs SQL at the server itself.
func (c *cast) bypass(sql string) {
	c.t.Helper()
	must(c.t, c.l.direct().with(func(r *raw) error { _, err := r.query(sql); return err }))
}

// onBoth runs f twice, so that each of two server connections serves one run.
func (c *cast) onBoth(f func()) {
	c.runs("first", "BEGIN")
	f()
	c.runs("second", "BEGIN")
	c.runs("first", "COMMIT")
	f()
	c.runs("second", "COMMIT")
}

// warm has both server connections run a text for a client of its own.
func (c *cast) warm(text, want string, params ...string) {
	c.t.Helper()
	c.says("old", "1 Z[I]", parse("s", text), sync_)
	c.onBoth(func() { c.says("old", want, once("s", params...)) })
}

func once(name string, params ...string) []pgproto3.FrontendMessage {
	return script(bind("", name, params...), execute("", 0), sync_)
}

const (
	inserted   = "2 C[INSERT 0 1] Z[I]"
	twoSchemas = "CREATE SCHEMA own; CREATE SCHEMA common; CREATE TABLE common.orders AS SELECT 'common' AS a;"
	ownOrders  = "CREATE TABLE own.orders AS SELECT 'own' AS a"
)

func reads(value string) string { return "2 D[" + value + "] C[SELECT 1] Z[I]" }

// unshadowed is a story in which a transaction hides own.orders for a while, and reads the other table meanwhile.
func unshadowed(before, after string) func(*cast) {
	return func(c *cast) {
		c.bypass(twoSchemas + ownOrders + "; CREATE FUNCTION public.hide() RETURNS void LANGUAGE sql AS 'ALTER TABLE own.orders RENAME TO gone'")
		c.warm("SELECT a FROM orders", reads("own"))
		c.onBoth(func() {
			c.runs("migration", "BEGIN", before)
			c.says("migration", "3 1 2 D[common] C[SELECT 1] Z[T]", closeStatement("s"), parse("s", "SELECT a FROM orders"), once("s"))
			c.runs("migration", after)
			c.says("old", reads("own"), once("s"))
		})
	}
}

var meanings = map[string]func(*cast){
	"a column's type changes": func(c *cast) {
		const text = "INSERT INTO public.t (price) VALUES ($1)"
		c.bypass("CREATE TABLE public.t (price real)")
		c.warm(text, inserted, "1")
		c.bypass("TRUNCATE public.t; ALTER TABLE public.t ALTER price TYPE numeric(12,2)")
		c.says("new", "1 Z[I]", parse("s", text), sync_)
		c.onBoth(func() {
			c.says("new", inserted, once("s", "1234567.89"))
			c.says("old", inserted, once("s", "1234567.89")) // its parameter is still a real
		})
		c.client("new").asks(c.t, "SELECT string_agg(price::text, ' ' ORDER BY price) FROM public.t", "1234567.89 1234567.89 1234570.00 1234570.00")
	},
	"a table shadows another": func(c *cast) {
		c.bypass(twoSchemas)
		c.warm("SELECT a FROM orders", reads("common"))
		c.runs("migration", ownOrders)
		c.says("new", "1 Z[I]", parse("s", "SELECT a FROM orders"), sync_)
		c.onBoth(func() { c.says("new", reads("own"), once("s")) })
	},
	"a function gets an overload": func(c *cast) {
		c.bypass("CREATE FUNCTION public.f(numeric) RETURNS text LANGUAGE sql AS $$SELECT 'numeric'$$")
		c.warm("SELECT public.f(1)", reads("numeric"))
		c.bypass("CREATE FUNCTION public.f(int) RETURNS text LANGUAGE sql AS $$SELECT 'int'$$")
		c.says("new", "1 Z[I]", parse("s", "SELECT public.f(1)"), sync_)
		c.onBoth(func() { c.says("new", reads("int"), once("s")) })
	},
	"another parses before the client's own table is committed": func(c *cast) {
		c.bypass(twoSchemas)
		c.runs("new", "BEGIN", ownOrders)
		c.says("new", "1 Z[T]", parse("s", "SELECT a FROM orders"), sync_)
		c.says("old", "1 "+reads("common"), parse("s", "SELECT a FROM orders"), once("s"))
		c.runs("new", "COMMIT")
		c.onBoth(func() { c.says("new", reads("own"), once("s")) })
	},
	"a table is hidden until a rollback":               unshadowed("ALTER TABLE own.orders RENAME TO gone", "ROLLBACK"),
	"a table is hidden inside of a transaction":        unshadowed("ALTER TABLE own.orders RENAME TO gone", "ALTER TABLE own.gone RENAME TO orders; COMMIT"),
	"a table is hidden by a function until a rollback": unshadowed("SELECT public.hide()", "ROLLBACK"),
	"each tenant has its own type": func(c *cast) {
		for _, s := range []string{"a", "b"} {
			c.bypass(fmt.Sprintf("CREATE SCHEMA %[1]s; CREATE TYPE %[1]s.mood AS ENUM ('%[1]s'); CREATE TABLE %[1]s.t (m %[1]s.mood)", s))
			c.runs(s, "BEGIN", "SET LOCAL search_path = "+s)
			c.says(s, "1 Z[T] C[COMMIT] Z[I]", parse("s", "INSERT INTO t VALUES ($1) RETURNING m"), sync_, query("COMMIT"))
		}
		c.onBoth(func() {
			for _, s := range []string{"a", "b", "a"} {
				c.runs(s, "BEGIN", "SET LOCAL search_path = "+s)
				c.says(s, "2 D["+s+"] C[INSERT 0 1] Z[T] C[COMMIT] Z[I]", once("s", s), query("COMMIT"))
			}
		})
	},
	"the unnamed statement keeps what was described": func(c *cast) {
		c.bypass("CREATE TABLE public.t (v int)")
		c.says("writer", "1 t n Z[I]", parse("", "INSERT INTO public.t VALUES ($1)"), describeStatement(""), sync_)
		c.says("reader", "1 t T Z[I]", parse("", "SELECT v FROM public.t"), describeStatement(""), sync_)
		c.bypass("ALTER TABLE public.t ALTER v TYPE real")
		seven := &pgproto3.Bind{ParameterFormatCodes: []int16{1}, Parameters: [][]byte{{0, 0, 0, 7}}}
		c.onBoth(func() {
			c.says("writer", inserted, seven, execute("", 0), sync_)
			c.says("reader", "E[0A000] Z[I]", once(""))
		})
		c.client("new").asks(c.t, "SELECT sum(v) FROM public.t", "14")
	},
	"a setting ends with its savepoint": func(c *cast) {
		const text = "SELECT extract(month FROM '01/02/2026'::date)::int"
		c.runs("new", "BEGIN", "SAVEPOINT p")
		c.says("new", "1 2 D[ISO, DMY] C[SELECT 1] 1 2 D[2] C[SELECT 1] 1 2 C[ROLLBACK] 1 2 D[1] C[SELECT 1] Z[T]",
			run("SELECT set_config($1, $2, true)", "DateStyle", "DMY"), parse("a", text), bind("", "a"), execute("", 0),
			run("ROLLBACK TO p"), parse("b", text), once("b"))
		c.runs("new", "COMMIT")
		c.says("new", reads("1"), once("b"))
	},
	"a function changes a setting for its transaction": func(c *cast) {
		const text = "SELECT extract(month FROM '01/02/2026'::date)::int"
		c.bypass("CREATE FUNCTION public.dmy() RETURNS int LANGUAGE sql AS $$SELECT length(set_config('DateStyle', 'DMY', true))$$")
		call := "1 2 D[8] C[SELECT 1] "
		c.warm(text, reads("1"))
		c.says("new", call+"1 Z[I]", run("SELECT public.dmy()"), parse("s", text), sync_)
		c.onBoth(func() {
			c.says("old", reads("1"), once("s"))
			c.says("new", call+reads("2"), run("SELECT public.dmy()"), once("s"))
			c.says("old", reads("1"), once("s"))
		})
	},
	"a function makes a temporary table": func(c *cast) {
		c.bypass(twoSchemas + "CREATE FUNCTION public.make() RETURNS void LANGUAGE sql AS $$CREATE TEMP TABLE orders ON COMMIT DROP AS SELECT 'temporary' AS a$$")
		c.onBoth(func() { c.runs("other", "SELECT public.make()") })
		c.warm("SELECT a FROM orders", reads("common"))
		c.runs("old", "BEGIN", "SELECT public.make()")
		c.says("old", "2 D[temporary] C[SELECT 1] Z[T] C[COMMIT] Z[I]", once("s"), query("COMMIT"))
	},
	"a constant is worked out under the client's settings": func(c *cast) {
		const text = "SELECT (0.1::float8 + 0.2::float8)::text"
		c.warm(text, reads("0.30000000000000004"))
		c.runs("new", "SET extra_float_digits = 0")
		c.says("new", "1 Z[I]", parse("s", text), sync_)
		c.onBoth(func() {
			c.says("new", reads("0.3"), once("s"))
			c.says("old", reads("0.30000000000000004"), once("s"))
		})
	},
	"a FETCH has the columns of its cursor": func(c *cast) {
		c.says("new", "1 Z[I]", parse("s", "FETCH ALL FROM c"), sync_)
		c.onBoth(func() {
			c.runs("new", "BEGIN", "DECLARE c CURSOR FOR SELECT 7")
			c.says("new", "2 D[7] C[FETCH 1] Z[T] C[COMMIT] Z[I]", once("s"), query("COMMIT"))
		})
	},
	"all are dropped in a pipeline": func(c *cast) {
		for _, sql := range []string{"DEALLOCATE ALL", "DISCARD ALL"} {
			c.says(sql, "1 Z[I]", parse("s", "SELECT 1"), sync_)
			c.says(sql, "1 2 C["+sql+"] 1 "+reads("2"), run(sql), parse("s", "SELECT 2"), once("s"))
			c.says(sql, "1 2 C["+sql+"] E[26000] Z[I]", run(sql), once("s"))
		}
	},
	"errors speak of the client's names": func(c *cast) {
		c.bypass("CREATE FUNCTION public.forget() RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE 'DEALLOCATE ALL'; END$$")
		c.says("new", "1 1 Z[I]", parse("one", "SELECT $1::int"), parse("two", "SELECT $1::int"), sync_)
		for _, x := range []struct {
			send []pgproto3.FrontendMessage
			name string
		}{
			{script(bind("", "two", "1"), bind("", "one"), once("two", "1")), "one"},
			// Without a current catalog, the error above has the statement parsed again at its next Bind. That must come before the function.
			{script(bind("", "two", "1"), run("SELECT public.forget()"), once("two", "1")), "two"},
		} {
			r := c.client("new")
			must(c.t, r.send(x.send...))
			said := ""
			_, err := r.until(func(m soakraw.Message) bool {
				if m.Type == 'E' {
					said = field(m.Body, 'M')
				}
				return m.Type == 'Z'
			})
			if err != nil || !strings.Contains(said, `prepared statement "`+x.name+`"`) {
				c.t.Errorf("%q, %v; want an error about %s", said, err, x.name)
			}
		}
	},
}

// A statement means what it means on a direct connection, whoever changes the database and whichever server connection a Bind gets.
func TestMeaningOfStatements(t *testing.T) {
	t.Parallel()
	l := newLab(t, "", "default_pool_size = 2")
	l.sql("ALTER DATABASE " + l.db + " SET search_path = own, common")
	for name, story := range meanings {
		for _, at := range []place{l.direct(), l.transaction()} {
			t.Run(name+", "+at.name, func(t *testing.T) {
				l.sql("DROP SCHEMA IF EXISTS own, common, a, b, public CASCADE", "CREATE SCHEMA public", "GRANT ALL ON SCHEMA public TO PUBLIC")
				l.command("RECONNECT")
				story(&cast{t, l, at, map[string]*raw{}})
			})
		}
	}
}

// Clients that have prepared cost the server no further Parse.
func TestSteadyStatementsAreNotParsed(t *testing.T) {
	t.Parallel()
	l := newLab(t, "", "default_pool_size = 2")
	c := &cast{t, l, l.transaction(), map[string]*raw{}}
	parses := func() (all string) {
		c.onBoth(func() {
			got, err := c.client("watcher").query("SELECT string_agg(extract(epoch FROM prepare_time)::text, ' ') FROM pg_prepared_statements")
			must(t, err)
			all += got + "\n"
		})
		return all
	}
	round := func() {
		c.onBoth(func() {
			for _, who := range []string{"a", "b", "c"} {
				c.says(who, "C[BEGIN] Z[T] C[SET] Z[T] 2 D[1] C[SELECT 1] Z[T] C[COMMIT] Z[I]",
					query("BEGIN"), query("SET LOCAL search_path = "+who), once("s"), query("COMMIT"))
			}
		})
	}
	for _, who := range []string{"a", "b", "c"} {
		c.says(who, "1 Z[I]", parse("s", "SELECT 1"), sync_)
	}
	round()
	before := strings.Fields(parses())
	round()
	after := parses()
	if len(before) != 2 || !strings.Contains(after, before[0]+"\n") || !strings.Contains(after, before[1]+"\n") {
		t.Errorf("the server connections had parsed at %q, and now at %q", before, after)
	}
}

// The way back to the settings of the startup packet takes no snapshot, and shows in no answer.
func TestResetTakesNoSnapshot(t *testing.T) {
	t.Parallel()
	l := newLab(t, "", "default_pool_size = 2")
	l.sql("CREATE TABLE late (a int)", "GRANT ALL ON late TO PUBLIC")
	const level, settings = "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE", "SELECT current_setting('work_mem') || ' ' || current_setting('search_path')"
	for _, at := range []place{l.direct(), l.transaction(), l.session()} {
		c := mustLogin(t, at, "work_mem", "6MB", "search_path", `"A b",public`, "DateStyle", "German")
		for sql, tag := range map[string]string{"RESET work_mem": "C[RESET]", "RESET ALL": "C[RESET]", "RESET search_path": "C[RESET]", "SET LOCAL work_mem TO DEFAULT": "C[SET]"} {
			c.says(t, "3 1 Z[I]", closeStatement("r"), parse("r", sql), sync_)
			for _, talk := range []conversation{
				{{script(query("BEGIN"), query(sql), query(level)), "C[BEGIN] Z[T] " + tag + " Z[T] C[SET] Z[T]"}},
				{{script(query("BEGIN;" + sql + ";" + level)), "C[BEGIN] " + tag + " C[SET] Z[T]"}},
				{{script(run("BEGIN"), run(sql), run(level), sync_), "1 2 C[BEGIN] 1 2 " + tag + " 1 2 C[SET] Z[T]"}},
				{{script(query("BEGIN"), once("r"), query(level)), "C[BEGIN] Z[T] 2 " + tag + " Z[T] C[SET] Z[T]"}},
			} {
				l.sql("TRUNCATE late")
				must(t, c.hold(talk), at.name, sql)
				l.sql("INSERT INTO late VALUES (1)")
				c.asks(t, "SELECT count(*) FROM late", "1")
				c.asks(t, settings, `6MB "A b",public`)
				c.says(t, "C[COMMIT] Z[I]", query("COMMIT"))
				c.asks(t, settings, `6MB "A b",public`)
			}
		}
		c.says(t, "C[SET] Z[I] C[DISCARD ALL] Z[I]", query("SET DateStyle = ISO"), query("DISCARD ALL"))
		same(t, at.name+": DateStyle as it was told", c.Params["DateStyle"], "German, DMY")
		c.says(t, "1 2 C[DISCARD ALL] 1 2 E[22012] Z[I]", script(run("DISCARD ALL"), divide, sync_)...)
		c.asks(t, settings, `6MB "A b",public`)
	}
}

// Clients that reconnect and prepare anew cost the server at most one more Parse for each Bind, and for each server connection.
func TestParsesOfClientsThatReconnect(t *testing.T) {
	t.Parallel()
	const pool, lives = 4, 20
	l := newLab(t, "", fmt.Sprint("default_pool_size = ", pool))
	for _, load := range []struct{ clients, binds int }{{4, 1}, {16, 1}, {4, 5}, {16, 5}, {4, 30}, {16, 30}} {
		before := l.measured("pool_statement_cache_misses_total")
		l.each(load.clients, func(i int) (err error) {
			for life := 0; life < lives && err == nil; life++ {
				talk := conversation{{script(parse("s", "SELECT 1"), sync_), "1 Z[I]"}}
				for range load.binds - load.binds*i*max(1-life, 0)/load.clients { // so that they do not reconnect in step
					talk = append(talk, turn{once("s"), reads("1")})
				}
				err = converse(l.transaction(), talk)
			}
			return err
		})
		ratio := float64(l.measured("pool_statement_cache_misses_total")-before) / float64(load.clients*lives)
		t.Logf("%d clients, %d Binds in a life: %.2f Parses for each of a client", load.clients, load.binds, ratio)
		if ratio < 1 || ratio > float64(min(1+load.binds, pool)) {
			t.Error("that is out of bounds")
		}
	}
}
