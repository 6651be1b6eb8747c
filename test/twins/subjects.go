package twins

// A subject is a few objects, statements that use them, and what changes the meaning of these statements. A script has one
// or two, so that its clients meet on the same texts. Objects live in the schemas own and common, under names that no other
// subject has. Any text may fail: its error is an answer like others.
type subject struct {
	code       bool // see code.go
	setup      []string
	statements []statement
	changes    [][]string // each is the statements of one migration
	settings   []setting  // those that matter most to the statements

	// moves are steps that only make sense with this subject. A script has them in addition to the usual moves.
	moves []move
	// copyTargets are tables with an id and a text, each with the effect of a COPY into it.
	copyTargets []statement
	// logins are the indexes of startups that the clients choose from. nil stands for usualLogins.
	logins []int
	// needsNewSessions is set if the answers depend on what DISCARD ALL leaves in a server process.
	needsNewSessions bool
	// needsLoginSettings is set if the clients must get server connections that have logged in with their startup settings.
	needsLoginSettings bool
	// showsDDL keeps all DDL of the script from going past Fencepost.
	showsDDL bool
}

// A statement has, for each parameter, the values to choose from. Clients in blocks must not wait for each other: no
// unique index, and UPDATE and DELETE touch ownRows alone. Rows come in a defined order.
type statement struct {
	sql    string
	effect Effect
	values [][]string
}

type setting struct {
	name   string
	values []string // as SET takes them
}

// Values that the generator replaces: an id that no other row has, and what id / 1000 is in the rows of this client.
const (
	newID   = "<id>"
	ownRows = "<own>"
)

var (
	id     = []string{newID}
	own    = []string{ownRows}
	prices = []string{"1234567.89", "1234567.89", "16777217", "0.1", "-7"}
	moods  = []string{"ok", "ok", "sad", "glad", "new"}
	days   = []string{"01/02/2026", "03/04/2026 05:06", "13/01/2026"}
)

func shows(sql string, values ...[]string) statement  { return statement{sql, 0, values} }
func writes(sql string, values ...[]string) statement { return statement{sql, stores, values} }

const defaultPath = "own, common"

// The indexes of startups.
const (
	plainLogin = iota
	optionsLogin
	parametersLogin
	compactListLogin
	tempBuffersLogin
	northLogin
	southLogin
	roleLogin // Its role exists only during a script, so it must be the last.
)

// tenant reads a setting that no extension declares. It makes no difference between an empty value and NULL, so that it can
// run in a server process that has served before. The subject undeclaredSetting tests that difference.
const tenant = `nullif(current_setting('app.tenant', true), '')`

var (
	path     = setting{"search_path", []string{"own, common", "common, own", "common", "own", `"$user", common`}}
	role     = setting{"role", []string{"own", "none"}}
	style    = setting{"DateStyle", []string{"ISO, DMY", "ISO, MDY", "German, DMY"}}
	zone     = setting{"TimeZone", []string{"'Asia/Tokyo'", "'America/Lima'"}}
	interval = setting{"IntervalStyle", []string{"sql_standard", "iso_8601"}}

	// anySetting may be changed in every script.
	anySetting = []setting{path, path, role, style, zone,
		{"work_mem", []string{"'1MB'", "'7MB'"}},
		{"extra_float_digits", []string{"0", "-2"}},
		{"application_name", []string{"one", "two"}},
		{"app.tenant", []string{"a", "b"}},
		{"default_transaction_isolation", []string{"'repeatable read'"}},
		{"plan_cache_mode", []string{"force_generic_plan"}},
	}

	// startups are the settings with which clients log in.
	startups = []map[string]string{
		plainLogin:       nil,
		optionsLogin:     {"options": "-c search_path=common,\\ own -c work_mem=" + loginWorkMem},
		parametersLogin:  {"DateStyle": "ISO, DMY", "TimeZone": "Europe/Rome", "application_name": "twin", "options": "-c app.tenant=home"},
		compactListLogin: {"options": "-c search_path=" + compactList},
		tempBuffersLogin: {"options": "-c temp_buffers=4MB"},
		northLogin:       {"options": "-c app.region=north"},
		southLogin:       {"options": "-c app.region=south"},
		roleLogin:        {"options": "-c role=red"},
	}
	usualLogins = []int{plainLogin, optionsLogin, parametersLogin}

	// anyStatement may be run in every script.
	anyStatement = []statement{
		shows(`SELECT current_user, current_setting('search_path'), current_setting('work_mem'), current_setting('DateStyle'), ` +
			`current_setting('TimeZone'), current_setting('transaction_isolation'), current_setting('extra_float_digits'), ` + tenant),
		shows(`SHOW search_path`),
		shows(`SELECT 6 / $1`, []string{"2", "3", "x"}),
		shows(`SELECT 1 / (g - 3) FROM generate_series(1, 4) g`),
		shows(`SELEC`),
		shows(``),
	}
)

// subjects has those twice whose faults store wrong data without an error.
var subjects = []*subject{&columnTypes, &columnTypes, &shadowing, &shadowing, &defaults, &domains, &overloads, &tenants, &views, &literals,
	&triggers, &triggers, &policies, &sequences, &lastNumbers}

var columnTypes = subject{
	setup: []string{`CREATE TABLE common.t (id int, price real)`},
	statements: []statement{
		writes(`INSERT INTO t (id, price) VALUES ($1, $2)`, id, prices),
		shows(`INSERT INTO t (id, price) VALUES ($1, $2) RETURNING price::text`, id, prices),
		shows(`UPDATE t SET price = $2 WHERE id / 1000 = $1 RETURNING id, price`, own, prices),
		shows(`SELECT * FROM t ORDER BY id`),
		shows(`SELECT id FROM t WHERE price = $1 ORDER BY id`, prices),
	},
	changes: [][]string{
		{`ALTER TABLE common.t ALTER price TYPE numeric(12,2) USING price::numeric`},
		{`ALTER TABLE common.t ALTER price TYPE numeric(14,4) USING price::numeric`},
		{`ALTER TABLE common.t ALTER price TYPE real USING price::real`},
		{`ALTER TABLE common.t ALTER price TYPE float8 USING price::float8`},
		{`ALTER TABLE common.t ALTER price TYPE varchar(30)`},
		{`ALTER TABLE common.t ADD more int`},
		{`ALTER TABLE common.t RENAME price TO was`, `ALTER TABLE common.t ADD price numeric(12,2)`},
		{`ALTER TABLE common.t DROP price, ADD price double precision DEFAULT -1.5`},
		{`DROP TABLE common.t`, `CREATE TABLE common.t (price numeric(12,2), id bigint)`},
	},
}

var defaults = subject{
	setup: []string{`CREATE TABLE common.d (id int, n int DEFAULT 1)`},
	statements: []statement{
		writes(`INSERT INTO d (id) VALUES ($1)`, id),
		shows(`INSERT INTO d VALUES ($1, DEFAULT) RETURNING n`, id),
		shows(`UPDATE d SET n = DEFAULT WHERE id / 1000 = $1 RETURNING *`, own),
		shows(`DELETE FROM d WHERE id / 1000 = $1 RETURNING id`, own),
		shows(`SELECT * FROM d ORDER BY id`),
	},
	changes: [][]string{
		{`ALTER TABLE common.d ALTER n SET DEFAULT 2`},
		{`ALTER TABLE common.d ALTER n SET DEFAULT length(current_setting('search_path'))`},
		{`ALTER TABLE common.d ALTER n DROP DEFAULT`},
		{`ALTER TABLE common.d ALTER n SET NOT NULL`},
		{`ALTER TABLE common.d ADD more int DEFAULT 5`},
		{`ALTER TABLE common.d DROP n`, `ALTER TABLE common.d ADD n int GENERATED ALWAYS AS (id % 7) STORED`},
	},
}

var domains = subject{
	setup: []string{`CREATE DOMAIN common.amount AS real DEFAULT 1`, `CREATE TABLE common.a (id int, v common.amount)`},
	statements: []statement{
		writes(`INSERT INTO a VALUES ($1, $2)`, id, prices),
		shows(`INSERT INTO a (id) VALUES ($1) RETURNING v`, id),
		shows(`SELECT $1::amount::text`, prices),
		shows(`SELECT 16777217::amount`),
		shows(`SELECT * FROM a ORDER BY id`),
	},
	changes: [][]string{
		{`ALTER DOMAIN common.amount ADD CONSTRAINT positive CHECK (VALUE > 0) NOT VALID`},
		{`ALTER DOMAIN common.amount DROP CONSTRAINT positive`},
		{`ALTER DOMAIN common.amount SET DEFAULT 2`},
		// Its base type differs from all others, because a description shows only that, and PostgreSQL compares the domains.
		{`CREATE DOMAIN own.amount AS numeric(14,3)`},
		{`DROP DOMAIN own.amount`},
		{`ALTER DOMAIN common.amount RENAME TO was`, `CREATE DOMAIN common.amount AS numeric(12,2)`, `ALTER TABLE common.a ALTER v TYPE common.amount`},
	},
	settings: []setting{path},
}

var overloads = subject{
	setup: []string{
		`CREATE FUNCTION common.f(numeric) RETURNS varchar LANGUAGE sql AS 'SELECT ''numeric '' || $1'`,
		`CREATE TABLE common.r (id int, said varchar(40))`,
	},
	statements: []statement{
		{`SELECT f($1)`, calls, [][]string{prices}},
		{`SELECT f(7)`, calls, nil},
		{`INSERT INTO r VALUES ($1, f(7))`, calls | stores, [][]string{id}},
		shows(`SELECT (7 + 0.5::real)::text`),
	},
	changes: [][]string{
		{`CREATE FUNCTION common.f(int) RETURNS varchar LANGUAGE sql AS 'SELECT ''int '' || $1'`},
		{`CREATE FUNCTION common.f(text) RETURNS varchar LANGUAGE sql AS 'SELECT ''text '' || $1'`},
		{`CREATE FUNCTION own.f(numeric) RETURNS varchar LANGUAGE sql AS 'SELECT ''own '' || $1'`},
		{`CREATE FUNCTION own.f(int) RETURNS int LANGUAGE sql AS 'SELECT $1'`},
		{`CREATE OR REPLACE FUNCTION common.f(numeric) RETURNS varchar LANGUAGE sql IMMUTABLE AS 'SELECT ''new''::varchar'`},
		{`DROP FUNCTION common.f(int)`},
		{`DROP FUNCTION own.f`},
		{`CREATE FUNCTION own.plus(int, real) RETURNS int LANGUAGE sql AS 'SELECT 42'`,
			`CREATE OPERATOR own.+ (LEFTARG = int, RIGHTARG = real, FUNCTION = own.plus)`},
	},
	settings: []setting{path},
}

var shadowing = subject{
	setup: []string{`CREATE TABLE common.orders (id int, total real)`},
	statements: []statement{
		writes(`INSERT INTO orders VALUES ($1, $2)`, id, prices),
		writes(`INSERT INTO orders (id) VALUES ($1)`, id),
		shows(`INSERT INTO orders (id) VALUES ($1) RETURNING tableoid::regclass::text`, id),
		shows(`SELECT * FROM orders ORDER BY id`),
	},
	changes: [][]string{
		{`CREATE TABLE own.orders (id int, total real)`},
		{`CREATE TABLE own.orders (id int, total real)`},
		{`CREATE TABLE own.orders (id int, total numeric(12,2))`},
		{`CREATE TABLE own.next (id int, total real)`, `ALTER TABLE own.next RENAME TO orders`},
		{`DROP TABLE own.orders`},
		{`ALTER TABLE own.orders RENAME TO old_orders`},
		{`ALTER TABLE common.orders SET SCHEMA own`, `CREATE TABLE common.orders (id int, total real)`},
	},
	settings: []setting{path, role},
}

var tenants = subject{
	setup: []string{
		`CREATE TYPE own.mood AS ENUM ('ok', 'sad')`, `CREATE TABLE own.m (id int, mood own.mood)`,
		`CREATE TYPE common.mood AS ENUM ('glad', 'ok')`, `CREATE TABLE common.m (id int, mood common.mood)`,
	},
	statements: []statement{
		writes(`INSERT INTO m VALUES ($1, $2)`, id, moods),
		shows(`SELECT id FROM m WHERE mood = $1 ORDER BY id`, moods),
		shows(`SELECT * FROM m ORDER BY id`),
		shows(`SELECT enum_range('ok'::mood, NULL)::text`),
	},
	changes: [][]string{
		{`ALTER TYPE own.mood ADD VALUE 'new'`},
		{`ALTER TYPE common.mood RENAME VALUE 'ok' TO 'new'`},
		{`ALTER TABLE own.m ALTER mood TYPE varchar(9)`},
		{`ALTER TYPE own.mood RENAME TO was`, `CREATE TYPE own.mood AS ENUM ('new', 'sad', 'ok')`,
			`ALTER TABLE own.m ALTER mood TYPE own.mood USING mood::text::own.mood`, `DROP TYPE own.was`},
	},
	settings: []setting{path, path, role},
}

var views = subject{
	setup: []string{`CREATE VIEW common.v AS SELECT 1 AS n`, `CREATE TYPE common.pair AS (a int, b real)`},
	statements: []statement{
		shows(`SELECT * FROM v`),
		shows(`SELECT n FROM v WHERE n < $1`, []string{"7", "1.5"}),
		shows(`SELECT ($1::pair).*`, []string{"(1,16777217)", "(1,2,3)"}),
	},
	changes: [][]string{
		{`CREATE OR REPLACE VIEW common.v AS SELECT 2 AS n`},
		{`CREATE OR REPLACE VIEW common.v AS SELECT 3 AS n, 4 AS more`},
		{`DROP VIEW common.v`, `CREATE VIEW common.v AS SELECT 1.25 AS n`},
		{`CREATE VIEW own.v AS SELECT 5 AS n`},
		{`DROP VIEW own.v`},
		{`REVOKE ALL ON common.v FROM PUBLIC`},
		{`CREATE TYPE own.pair AS (a int, b float8)`},
		{`ALTER TYPE common.pair ADD ATTRIBUTE c int`},
	},
	settings: []setting{path, role},
}

// The server reads these when it parses, by the settings of that moment.
var literals = subject{
	setup: []string{`CREATE TABLE common.l (id int, at timestamptz)`},
	statements: []statement{
		writes(`INSERT INTO l VALUES ($1, '01/02/2026 03:04')`, id),
		writes(`INSERT INTO l VALUES ($1, $2)`, id, days),
		shows(`SELECT '01/02/2026'::date, '2026-01-02 03:04'::timestamptz, '-1 2:03'::interval`),
		shows(`SELECT NULL::int = NULL, ('{NULL}'::text[])[1] IS NULL`),
		shows(`SELECT * FROM l ORDER BY id`),
	},
	changes: [][]string{
		{`ALTER TABLE common.l ALTER at TYPE date`},
		{`ALTER TABLE common.l ALTER at TYPE timestamp`},
	},
	settings: []setting{style, style, zone, interval, {"transform_null_equals", []string{"on"}}, {"array_nulls", []string{"off"}}},
}
