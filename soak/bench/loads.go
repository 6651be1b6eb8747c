package main

import (
	"fmt"
	"strings"
)

// part is a load with a name. Without more it is pgbench's select-only transaction, and without a Mode one of runClients.
type part struct {
	name string
	cell
	world
	script   string   // for pgbench
	args     []string // of pgbench
	rate     int      // transactions a second; 0: as many as there can be
	requests int      // that a client waits for in one transaction; 0 is 1
	core     bool     // also measured with a core for the pooler alone
	isSparse bool     // it has so few transactions that a read of the catalog counts, so each measurement includes one
	needs    string   // another load that an aim for this one is counted in
	oldest   int      // major version of PostgreSQL
}

// world is what the poolers serve during a load. They are started anew for each.
type world struct {
	schema     string // a key of schemas; "": pgbench's tables alone
	auth       string // "": as the options say
	pools      int    // further databases of the poolers, all on the same one of the server
	shards     int    // further shards, of three servers each
	standby    bool   // the server has a standby, and both are watched
	saturates  bool   // the clients and the server are those of test/bare
	searchPath bool   // PgBouncer is told to track it
}

func (w world) watched() bool { return w.standby || w.shards > 0 }

// groups are names for several loads.
var groups = map[string]string{
	"transport": "unix trickle copy-in copy-out bursts skew",
	"sessions":  "function extension rpc application-names search-paths trigger beside-trigger",
	"applications": "select-16 read-write block select-64 select-1 application-names search-paths orm pipeline trickle rate-400 " +
		"pools scram-login idle-shards unnamed named",
	"defaults":  "select-16 select-64 read-write block function rpc orm pipeline select-1 trickle scram-login copy-out",
	"reads":     "reads-16 reads-64 reads-mixed",
	"commits":   "select-16 block read-write read-write-prepared insert insert-prepared",
	"saturated": "saturated-40 saturated-400",
	"all":       "transport sessions applications reads commits saturated",
}

var parts = []part{
	{name: "select-1", cell: cell{Mode: "simple", Clients: 1}},
	{name: "select-16", cell: cell{Mode: "simple", Clients: 16}, core: true},
	{name: "select-64", cell: cell{Mode: "simple", Clients: 64}, core: true},
	named("unix", "simple", 1, part{}),
	named("trickle", "simple", 1, part{rate: 40, isSparse: true}),
	named("rate-400", "simple", 4, part{rate: 400}),
	named("copy-in", "", 1, part{}),
	named("copy-out", "", 1, part{}),
	named("bursts", "", 96, part{}),
	named("skew", "", 56, part{}),

	named("saturated-40", "", 40, part{core: true, world: world{saturates: true}}),
	named("saturated-400", "", 400, part{core: true, world: world{saturates: true}}),

	named("block", "simple", 16, part{core: true, requests: 3, script: anyAccount + "BEGIN;\n" + pointSelect + "COMMIT;\n"}),
	named("read-write", "simple", 16, part{core: true, requests: 7, world: world{schema: "written"}, args: []string{"--builtin=tpcb-like"}}),
	named("read-write-prepared", "prepared", 16, part{requests: 7, world: world{schema: "written"}, args: []string{"--builtin=tpcb-like"}}),
	named("insert", "simple", 16, part{world: world{schema: "written"}, script: anyAccount + singleInsert}),
	named("insert-prepared", "prepared", 16, part{world: world{schema: "written"}, script: anyAccount + singleInsert}),
	named("orm", "extended", 16, part{script: anyAccount + ormText()}),
	named("pipeline", "extended", 16, part{script: "\\startpipeline\n" + strings.Repeat(anyAccount+pointSelect, 10) + "\\endpipeline\n"}),
	named("unnamed", "extended", 16, part{script: anyAccount + join}),
	named("named", "prepared", 16, part{script: anyAccount + join}),
	named("pools", "", 1000, part{world: world{pools: 1000}}),
	{name: "scram-login", cell: cell{Mode: "simple", Clients: 8, Churn: true, Part: "scram-login"}, world: world{auth: "scram-sha-256"}},
	named("idle-shards", "", 0, part{world: world{shards: 50}}),

	named("reads-16", "simple", 16, part{world: world{standby: true}}),
	named("reads-64", "simple", 64, part{world: world{standby: true}}),
	named("reads-mixed", "prepared", 64, part{world: world{standby: true}, script: anyAccount + "\\if random(1, 10) = 1\n" +
		"UPDATE pgbench_accounts SET abalance = abalance + 1 WHERE aid = :aid;\n\\else\n" + pointSelect + "\\endif\n"}),

	named("application-names", "simple", 16, part{script: first("SET application_name = 'client :client_id';")}),
	// PgBouncer follows search_path only where the server reports it.
	named("search-paths", "simple", 64, part{world: world{searchPath: true}, oldest: 18,
		script: first("\\set tenant :client_id % 8\nSET search_path = tenant_:tenant, public;")}),
	named("function", "simple", 16, part{world: world{schema: "functions"}, script: anyAccount + "SELECT balance(:aid);\n"}),
	named("extension", "simple", 16, part{world: world{schema: "functions"}, script: "SELECT uuid_generate_v4();\n"}),
	named("rpc", "prepared", 16, part{world: world{schema: "functions"}, requests: 4, script: anyAccount + rpc, args: []string{
		"-Dpath=public", "-Drole=web", `-Dclaims={"role":"web"}`, "-Dmethod=POST", "-Durl=/rpc/balance", `-Dheaders={"accept":"*/*"}`, "-Dcookies={}"}}),
	named("trigger", "simple", 16, part{world: world{schema: "triggers"}, needs: "beside-trigger", script: "INSERT INTO orders VALUES (:client_id);\n"}),
	named("beside-trigger", "simple", 16, part{world: world{schema: "triggers"}}),
}

func named(name, mode string, clients int, p part) part {
	p.name, p.cell = name, cell{Mode: mode, Clients: clients, Part: name}
	return p
}

// schemas are what a copy of the database gets. Each is a database of its own, so that no load pays for another's functions or dead rows.
var schemas = map[string][]string{
	"written": nil,
	"functions": {`CREATE EXTENSION "uuid-ossp"`, "CREATE ROLE web", "GRANT SELECT ON pgbench_accounts TO web",
		`CREATE FUNCTION balance(account int) RETURNS int LANGUAGE plpgsql AS $$
		BEGIN RETURN (SELECT abalance FROM pgbench_accounts WHERE aid = account); END $$`},
	"triggers": {"CREATE TABLE orders (tenant int)",
		`CREATE FUNCTION set_tenant() RETURNS trigger LANGUAGE plpgsql AS $$
		BEGIN PERFORM set_config('app.tenant', NEW.tenant::text, false); RETURN NEW; END $$`,
		"CREATE TRIGGER set_tenant BEFORE INSERT ON orders FOR EACH ROW EXECUTE FUNCTION set_tenant()"},
}

const (
	anyAccount   = "\\set aid random(1, 100000 * :scale)\n"
	pointSelect  = "SELECT abalance FROM pgbench_accounts WHERE aid = :aid;\n"
	singleInsert = "INSERT INTO pgbench_history (aid, delta) VALUES (:aid, 1);\n"
	join         = "SELECT a.abalance, b.bbalance, t.tbalance FROM pgbench_accounts a JOIN pgbench_branches b USING (bid) " +
		"JOIN pgbench_tellers t ON t.tid = a.aid % 10 + 1 WHERE a.aid = :aid;\n"
	// rpc has the shape of PostgREST's transaction for a call of a function.
	rpc = `BEGIN ISOLATION LEVEL READ COMMITTED READ WRITE;
SELECT set_config('search_path', :path, true), set_config('role', :role, true), set_config('request.jwt.claims', :claims, true),
 set_config('request.method', :method, true), set_config('request.path', :url, true), set_config('request.headers', :headers, true),
 set_config('request.cookies', :cookies, true);
WITH source AS (SELECT "public"."balance"(:aid) AS result)
SELECT coalesce(json_agg(t.result)->0, 'null') AS body, nullif(current_setting('response.headers', true), '') AS headers,
 nullif(current_setting('response.status', true), '') AS status FROM source t;
COMMIT;
`
)

// first is a script of point SELECTs whose clients each run these lines once, before their first. runPgbench defines fresh.
func first(lines string) string {
	return "\\if :fresh\n\\set fresh 0\n" + lines + "\n\\endif\n" + anyAccount + pointSelect
}

// ormText is a point SELECT of 2 kB, with quoted names, aliases and a comment as sqlcommenter adds it.
func ormText() string {
	var columns []string
	for i := range 32 {
		columns = append(columns, fmt.Sprintf(`"pgbench_accounts"."abalance" AS "accounts_column_%02d"`, i))
	}
	return "SELECT " + strings.Join(columns, ", ") + ` FROM "pgbench_accounts" WHERE "pgbench_accounts"."aid" = :aid LIMIT 21 ` +
		"/*action='show',controller='accounts',db_driver='postgresql',framework='web',route='%2Faccounts%2F%3Cid%3E'," +
		"traceparent='00-0123456789abcdef0123456789abcdef-0123456789abcdef-01'*/;\n"
}

// partNamed is the zero part for a name that none has.
func partNamed(name string) part {
	for _, p := range parts {
		if p.name == name {
			return p
		}
	}
	return part{}
}

// part is what there is to know about a cell; of one that -modes and -clients made, mostly the cell alone.
func (c cell) part() part {
	for _, p := range parts {
		if p.cell == c {
			return p
		}
	}
	return part{cell: c}
}

// expand replaces groups by their loads, and adds the loads that others need.
func expand(names []string) (all []string) {
	for _, name := range names {
		if group, ok := groups[name]; ok {
			all = append(all, expand(list(group))...)
		} else {
			all = append(append(all, name), list(partNamed(name).needs)...)
		}
	}
	return all
}

// database is the name of the world's database on the server.
func (w world) database() string { return strings.TrimSuffix(database+"_"+w.schema, "_") }

// poolName is the name by which clients ask for one of a world's further pools.
func poolName(i int) string { return fmt.Sprint("pool", i) }
