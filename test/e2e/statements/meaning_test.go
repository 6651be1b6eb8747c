package statements

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	soakraw "fencepost/soak/raw"
	. "fencepost/test/e2e"
)

// cast is the clients of one story. Each logs in when it is first needed.
type cast struct {
	t       *testing.T
	l       *Lab
	at      Place
	clients map[string]*Raw
}

func (c *cast) client(name string) *Raw {
	if c.clients[name] == nil {
		c.clients[name] = MustLogin(c.t, c.at)
	}
	return c.clients[name]
}

func (c *cast) says(who, want string, send ...any) {
	c.t.Helper()
	c.client(who).Says(c.t, want, Script(send...)...)
}

// runs has a client run statements, each as a Query of its own.
func (c *cast) runs(who string, sql ...string) {
	c.t.Helper()
	for _, s := range sql {
		_, err := c.client(who).Query(s)
		Must(c.t, err)
	}
}

// bypass runs SQL at the server itself.
func (c *cast) bypass(sql string) {
	c.t.Helper()
	Must(c.t, c.l.Direct().With(func(r *Raw) error { _, err := r.Query(sql); return err }))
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
	c.says("old", "1 Z[I]", Parse("s", text), Sync)
	c.onBoth(func() { c.says("old", want, Once("s", params...)) })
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
			c.says("migration", "3 1 2 D[common] C[SELECT 1] Z[T]", CloseStatement("s"), Parse("s", "SELECT a FROM orders"), Once("s"))
			c.runs("migration", after)
			c.says("old", reads("own"), Once("s"))
		})
	}
}

var meanings = map[string]func(*cast){
	"a column's type changes": func(c *cast) {
		const text = "INSERT INTO public.t (price) VALUES ($1)"
		c.bypass("CREATE TABLE public.t (price real)")
		c.warm(text, inserted, "1")
		c.bypass("TRUNCATE public.t; ALTER TABLE public.t ALTER price TYPE numeric(12,2)")
		c.says("new", "1 Z[I]", Parse("s", text), Sync)
		c.onBoth(func() {
			c.says("new", inserted, Once("s", "1234567.89"))
			c.says("old", inserted, Once("s", "1234567.89")) // its parameter is still a real
		})
		c.client("new").Asks(c.t, "SELECT string_agg(price::text, ' ' ORDER BY price) FROM public.t", "1234567.89 1234567.89 1234570.00 1234570.00")
	},
	"a table shadows another": func(c *cast) {
		c.bypass(twoSchemas)
		c.warm("SELECT a FROM orders", reads("common"))
		c.runs("migration", ownOrders)
		c.says("new", "1 Z[I]", Parse("s", "SELECT a FROM orders"), Sync)
		c.onBoth(func() { c.says("new", reads("own"), Once("s")) })
	},
	"a function gets an overload": func(c *cast) {
		c.bypass("CREATE FUNCTION public.f(numeric) RETURNS text LANGUAGE sql AS $$SELECT 'numeric'$$")
		c.warm("SELECT public.f(1)", reads("numeric"))
		c.bypass("CREATE FUNCTION public.f(int) RETURNS text LANGUAGE sql AS $$SELECT 'int'$$")
		c.says("new", "1 Z[I]", Parse("s", "SELECT public.f(1)"), Sync)
		c.onBoth(func() { c.says("new", reads("int"), Once("s")) })
	},
	"another parses before the client's own table is committed": func(c *cast) {
		c.bypass(twoSchemas)
		c.runs("new", "BEGIN", ownOrders)
		c.says("new", "1 Z[T]", Parse("s", "SELECT a FROM orders"), Sync)
		c.says("old", "1 "+reads("common"), Parse("s", "SELECT a FROM orders"), Once("s"))
		c.runs("new", "COMMIT")
		c.onBoth(func() { c.says("new", reads("own"), Once("s")) })
	},
	"a table is hidden until a rollback":               unshadowed("ALTER TABLE own.orders RENAME TO gone", "ROLLBACK"),
	"a table is hidden inside of a transaction":        unshadowed("ALTER TABLE own.orders RENAME TO gone", "ALTER TABLE own.gone RENAME TO orders; COMMIT"),
	"a table is hidden by a function until a rollback": unshadowed("SELECT public.hide()", "ROLLBACK"),
	"each tenant has its own type": func(c *cast) {
		for _, s := range []string{"a", "b"} {
			c.bypass(fmt.Sprintf("CREATE SCHEMA %[1]s; CREATE TYPE %[1]s.mood AS ENUM ('%[1]s'); CREATE TABLE %[1]s.t (m %[1]s.mood)", s))
			c.runs(s, "BEGIN", "SET LOCAL search_path = "+s)
			c.says(s, "1 Z[T] C[COMMIT] Z[I]", Parse("s", "INSERT INTO t VALUES ($1) RETURNING m"), Sync, Query("COMMIT"))
		}
		c.onBoth(func() {
			for _, s := range []string{"a", "b", "a"} {
				c.runs(s, "BEGIN", "SET LOCAL search_path = "+s)
				c.says(s, "2 D["+s+"] C[INSERT 0 1] Z[T] C[COMMIT] Z[I]", Once("s", s), Query("COMMIT"))
			}
		})
	},
	"the unnamed statement keeps what was described": func(c *cast) {
		c.bypass("CREATE TABLE public.t (v int)")
		c.says("writer", "1 t n Z[I]", Parse("", "INSERT INTO public.t VALUES ($1)"), DescribeStatement(""), Sync)
		c.says("reader", "1 t T Z[I]", Parse("", "SELECT v FROM public.t"), DescribeStatement(""), Sync)
		c.bypass("ALTER TABLE public.t ALTER v TYPE real")
		seven := &pgproto3.Bind{ParameterFormatCodes: []int16{1}, Parameters: [][]byte{{0, 0, 0, 7}}}
		c.onBoth(func() {
			c.says("writer", inserted, seven, Execute("", 0), Sync)
			c.says("reader", "E[0A000] Z[I]", Once(""))
		})
		c.client("new").Asks(c.t, "SELECT sum(v) FROM public.t", "14")
	},
	"a setting ends with its savepoint": func(c *cast) {
		const text = "SELECT extract(month FROM '01/02/2026'::date)::int"
		c.runs("new", "BEGIN", "SAVEPOINT p")
		c.says("new", "1 2 D[ISO, DMY] C[SELECT 1] 1 2 D[2] C[SELECT 1] 1 2 C[ROLLBACK] 1 2 D[1] C[SELECT 1] Z[T]",
			Run("SELECT set_config($1, $2, true)", "DateStyle", "DMY"), Parse("a", text), Bind("", "a"), Execute("", 0),
			Run("ROLLBACK TO p"), Parse("b", text), Once("b"))
		c.runs("new", "COMMIT")
		c.says("new", reads("1"), Once("b"))
	},
	"a function changes a setting for its transaction": func(c *cast) {
		const text = "SELECT extract(month FROM '01/02/2026'::date)::int"
		c.bypass("CREATE FUNCTION public.dmy() RETURNS int LANGUAGE sql AS $$SELECT length(set_config('DateStyle', 'DMY', true))$$")
		call := "1 2 D[8] C[SELECT 1] "
		c.warm(text, reads("1"))
		c.says("new", call+"1 Z[I]", Run("SELECT public.dmy()"), Parse("s", text), Sync)
		c.onBoth(func() {
			c.says("old", reads("1"), Once("s"))
			c.says("new", call+reads("2"), Run("SELECT public.dmy()"), Once("s"))
			c.says("old", reads("1"), Once("s"))
		})
	},
	"a function makes a temporary table": func(c *cast) {
		c.bypass(twoSchemas + "CREATE FUNCTION public.make() RETURNS void LANGUAGE sql AS $$CREATE TEMP TABLE orders ON COMMIT DROP AS SELECT 'temporary' AS a$$")
		c.onBoth(func() { c.runs("other", "SELECT public.make()") })
		c.warm("SELECT a FROM orders", reads("common"))
		c.runs("old", "BEGIN", "SELECT public.make()")
		c.says("old", "2 D[temporary] C[SELECT 1] Z[T] C[COMMIT] Z[I]", Once("s"), Query("COMMIT"))
	},
	"a constant is worked out under the client's settings": func(c *cast) {
		const text = "SELECT (0.1::float8 + 0.2::float8)::text"
		c.warm(text, reads("0.30000000000000004"))
		c.runs("new", "SET extra_float_digits = 0")
		c.says("new", "1 Z[I]", Parse("s", text), Sync)
		c.onBoth(func() {
			c.says("new", reads("0.3"), Once("s"))
			c.says("old", reads("0.30000000000000004"), Once("s"))
		})
	},
	"a FETCH has the columns of its cursor": func(c *cast) {
		c.says("new", "1 Z[I]", Parse("s", "FETCH ALL FROM c"), Sync)
		c.onBoth(func() {
			c.runs("new", "BEGIN", "DECLARE c CURSOR FOR SELECT 7")
			c.says("new", "2 D[7] C[FETCH 1] Z[T] C[COMMIT] Z[I]", Once("s"), Query("COMMIT"))
		})
	},
	"all are dropped in a pipeline": func(c *cast) {
		for _, sql := range []string{"DEALLOCATE ALL", "DISCARD ALL"} {
			c.says(sql, "1 Z[I]", Parse("s", "SELECT 1"), Sync)
			c.says(sql, "1 2 C["+sql+"] 1 "+reads("2"), Run(sql), Parse("s", "SELECT 2"), Once("s"))
			c.says(sql, "1 2 C["+sql+"] E[26000] Z[I]", Run(sql), Once("s"))
		}
	},
	"errors speak of the client's names": func(c *cast) {
		c.bypass("CREATE FUNCTION public.forget() RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE 'DEALLOCATE ALL'; END$$")
		c.says("new", "1 1 Z[I]", Parse("one", "SELECT $1::int"), Parse("two", "SELECT $1::int"), Sync)
		for _, x := range []struct {
			send []pgproto3.FrontendMessage
			name string
		}{
			{Script(Bind("", "two", "1"), Bind("", "one"), Once("two", "1")), "one"},
			// Without a current catalog, the error above has the statement parsed again at its next Bind. That must come before the function.
			{Script(Bind("", "two", "1"), Run("SELECT public.forget()"), Once("two", "1")), "two"},
		} {
			r := c.client("new")
			Must(c.t, r.Send(x.send...))
			said := ""
			_, err := r.Until(func(m soakraw.Message) bool {
				if m.Type == 'E' {
					said = Field(m.Body, 'M')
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
	l := NewLab(t, "", "default_pool_size = 2")
	l.SQL("ALTER DATABASE " + l.DB + " SET search_path = own, common")
	for name, story := range meanings {
		for _, at := range []Place{l.Direct(), l.Transaction()} {
			t.Run(name+", "+at.Name, func(t *testing.T) {
				l.SQL("DROP SCHEMA IF EXISTS own, common, a, b, public CASCADE", "CREATE SCHEMA public", "GRANT ALL ON SCHEMA public TO PUBLIC")
				l.Command("RECONNECT")
				story(&cast{t, l, at, map[string]*Raw{}})
			})
		}
	}
}

// Clients that have prepared cost the server no further Parse.
func TestSteadyStatementsAreNotParsed(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 2")
	c := &cast{t, l, l.Transaction(), map[string]*Raw{}}
	parses := func() (all string) {
		c.onBoth(func() {
			got, err := c.client("a").Query("SELECT string_agg(extract(epoch FROM prepare_time)::text, ' ') FROM " + sharedStatements)
			Must(t, err)
			all += got + "\n"
		})
		return all
	}
	round := func() {
		c.onBoth(func() {
			for _, who := range []string{"a", "b", "c"} {
				c.says(who, "C[BEGIN] Z[T] C[SET] Z[T] 2 D[1] C[SELECT 1] Z[T] C[COMMIT] Z[I]",
					Query("BEGIN"), Query("SET LOCAL search_path = "+who), Once("s"), Query("COMMIT"))
			}
		})
	}
	for _, who := range []string{"a", "b", "c"} {
		c.says(who, "1 Z[I]", Parse("s", "SELECT 1"), Sync)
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
	l := NewLab(t, "", "default_pool_size = 2")
	l.SQL("CREATE TABLE late (a int)", "GRANT ALL ON late TO PUBLIC")
	const level, settings = "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE", "SELECT current_setting('work_mem') || ' ' || current_setting('search_path')"
	for _, at := range []Place{l.Direct(), l.Transaction(), l.Session()} {
		c := MustLogin(t, at, "work_mem", "6MB", "search_path", `"A b",public`, "DateStyle", "German")
		for sql, tag := range map[string]string{"RESET work_mem": "C[RESET]", "RESET ALL": "C[RESET]", "RESET search_path": "C[RESET]", "SET LOCAL work_mem TO DEFAULT": "C[SET]"} {
			c.Says(t, "3 1 Z[I]", CloseStatement("r"), Parse("r", sql), Sync)
			for _, talk := range []Conversation{
				{{Script(Query("BEGIN"), Query(sql), Query(level)), "C[BEGIN] Z[T] " + tag + " Z[T] C[SET] Z[T]"}},
				{{Script(Query("BEGIN;" + sql + ";" + level)), "C[BEGIN] " + tag + " C[SET] Z[T]"}},
				{{Script(Run("BEGIN"), Run(sql), Run(level), Sync), "1 2 C[BEGIN] 1 2 " + tag + " 1 2 C[SET] Z[T]"}},
				{{Script(Query("BEGIN"), Once("r"), Query(level)), "C[BEGIN] Z[T] 2 " + tag + " Z[T] C[SET] Z[T]"}},
			} {
				l.SQL("TRUNCATE late")
				Must(t, c.Hold(talk), at.Name, sql)
				l.SQL("INSERT INTO late VALUES (1)")
				c.Asks(t, "SELECT count(*) FROM late", "1")
				c.Asks(t, settings, `6MB "A b",public`)
				c.Says(t, "C[COMMIT] Z[I]", Query("COMMIT"))
				c.Asks(t, settings, `6MB "A b",public`)
			}
		}
		c.Says(t, "C[SET] Z[I] C[DISCARD ALL] Z[I]", Query("SET DateStyle = ISO"), Query("DISCARD ALL"))
		Same(t, at.Name+": DateStyle as it was told", c.Params["DateStyle"], "German, DMY")
		c.Says(t, "1 2 C[DISCARD ALL] 1 2 E[22012] Z[I]", Script(Run("DISCARD ALL"), Divide, Sync)...)
		c.Asks(t, settings, `6MB "A b",public`)
	}
}

// Clients that reconnect and prepare anew cost the server at most one more Parse for each Bind, and for each server connection.
func TestParsesOfClientsThatReconnect(t *testing.T) {
	t.Parallel()
	const pool, lives = 4, 20
	l := NewLab(t, "", fmt.Sprint("default_pool_size = ", pool))
	for _, load := range []struct{ clients, binds int }{{4, 1}, {16, 1}, {4, 5}, {16, 5}, {4, 30}, {16, 30}} {
		before := l.Measured("pool_statement_cache_misses_total")
		l.Each(load.clients, func(i int) (err error) {
			for life := 0; life < lives && err == nil; life++ {
				talk := Conversation{{Script(Parse("s", "SELECT 1"), Sync), "1 Z[I]"}}
				for range load.binds - load.binds*i*max(1-life, 0)/load.clients { // so that they do not reconnect in step
					talk = append(talk, Turn{Once("s"), reads("1")})
				}
				err = Converse(l.Transaction(), talk)
			}
			return err
		})
		ratio := float64(l.Measured("pool_statement_cache_misses_total")-before) / float64(load.clients*lives)
		t.Logf("%d clients, %d Binds in a life: %.2f Parses for each of a client", load.clients, load.binds, ratio)
		if ratio < 1 || ratio > float64(min(1+load.binds, pool)) {
			t.Error("that is out of bounds")
		}
	}
}
