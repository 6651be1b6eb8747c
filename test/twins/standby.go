package twins

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
)

// With a standby, Fencepost has reads = "fresh". The direct twin stays on the primary, so a read that a standby answers otherwise, or
// too early, is a difference like any other.

// GenerateReads returns the script of a seed for a rig with a standby. It has subjects that a standby cannot serve, new code,
// or transactions that begin READ ONLY. Some of the latter have to move to the primary in their middle.
func GenerateReads(seed uint64) Script {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 1)), subjects: subjects}
	if g.oneIn(3) {
		g.subjects = []*subject{&unlogged, &unlogged, &hiding, &hiding, &columnTypes, &shadowing}
	} else if g.oneIn(5) {
		g.subjects = []*subject{pick(g, newCodeSubjects)}
	} else {
		g.beginnings = []string{"BEGIN READ ONLY", "BEGIN READ ONLY", "START TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY",
			"BEGIN ISOLATION LEVEL SERIALIZABLE READ ONLY"}
		if g.oneIn(2) {
			g.subjects = []*subject{&readOnlyTransactions}
		}
	}
	g.rereads = true
	g.generate(seed)
	return g.finish()
}

// reread has another client, mostly, read behind a step that may have written.
func (g *generator) reread() {
	reads := slices.DeleteFunc(slices.Clone(g.reads), func(s statement) bool { return !strings.HasPrefix(s.sql, "SELECT") })
	all := g.statements
	g.statements = append(reads, followers)
	if c := g.next(); g.oneIn(3) {
		g.ask(c)
	} else {
		g.batch(c, append(g.parse(c, ""), Message{Kind: bind, Values: g.values(c, c.prepared[""])}, Message{Kind: execute})...)
	}
	g.statements = all
}

// followers shows the settings that a standby has to be given.
var followers = shows(`SELECT current_user, current_setting('search_path'), current_setting('application_name'), '2026-01-02 03:04+00'::timestamptz, ` +
	`1 / 3::float8, ` + tenant)

// unlogged has DDL that Fencepost may miss, after which the standby is the last judge.
var unlogged = subject{
	setup: []string{`CREATE TABLE common.u (id int)`, `CREATE VIEW common.uv AS SELECT id FROM common.u`,
		`CREATE TABLE common.whole (id int) PARTITION BY RANGE (id)`, `CREATE TABLE common.part PARTITION OF common.whole DEFAULT`},
	statements: []statement{
		writes(`INSERT INTO u VALUES ($1)`, id),
		writes(`INSERT INTO whole VALUES ($1)`, id),
		writes(`WITH w AS (INSERT INTO u VALUES ($1) RETURNING id) SELECT * FROM w`, id),
		shows(`SELECT * FROM u ORDER BY id`),
		shows(`SELECT * FROM uv ORDER BY id`),
		shows(`SELECT count(*) FROM whole`),
		shows(`SELECT id FROM u WHERE id / 1000 = $1 ORDER BY id FOR SHARE`, own),
	},
	changes: [][]string{
		{`ALTER TABLE common.u SET UNLOGGED`},
		{`ALTER TABLE common.u SET LOGGED`},
		{`ALTER TABLE common.part SET UNLOGGED`},
		{`CREATE UNLOGGED TABLE own.u (id int)`},
		{`CREATE OR REPLACE VIEW common.uv AS SELECT id FROM common.u WHERE id < 0 FOR SHARE`},
	},
	settings: []setting{path, {"default_transaction_isolation", []string{"serializable"}}},
}

func stable(body string) string {
	return `CREATE OR REPLACE FUNCTION common.peek() RETURNS text STABLE LANGUAGE plpgsql AS $f$BEGIN RETURN (` + body + `); END$f$`
}

// hiding puts calls behind a view, a function and a policy. A standby would answer these calls otherwise, and without an error.
// docs/limits.md allows the standby's answers if such DDL bypasses Fencepost.
var hiding = subject{
	code:     true,
	showsDDL: true,
	setup: []string{`CREATE TABLE common.h (id int, n serial)`, stable(`SELECT count(*) FROM common.h`),
		`CREATE VIEW common.hv AS SELECT count(*)::text AS said FROM common.h`, `ALTER TABLE common.h ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY`,
		`CREATE POLICY h ON common.h USING (true)`},
	statements: []statement{
		{`INSERT INTO common.h (id) VALUES ($1)`, calls | stores, [][]string{id}},
		shows(`SELECT id FROM common.h ORDER BY id`),
		shows(`SELECT * FROM common.hv`),
		{`SELECT common.peek()`, calls, nil},
		shows(`SELECT last_value FROM common.h_n_seq`),
		shows(`SELECT pg_is_in_recovery(), current_setting('transaction_read_only')`),
	},
	changes: [][]string{
		{stable(`SELECT last_value FROM common.h_n_seq`)},
		{stable(`current_setting('transaction_read_only')`)},
		{stable(`SELECT max(id) FROM common.h`)},
		{`CREATE OR REPLACE VIEW common.hv AS SELECT pg_is_in_recovery()::text AS said`},
		{`CREATE OR REPLACE VIEW common.hv AS SELECT common.peek() AS said`},
		{`CREATE OR REPLACE VIEW common.hv AS SELECT last_value::text AS said FROM pg_sequences WHERE sequencename = 'h_n_seq'`},
		{`DROP POLICY h ON common.h`, `CREATE POLICY h ON common.h USING (NOT pg_is_in_recovery())`},
	},
}

// catchUp waits until the standby has replayed all commits.
func (r *Rig) catchUp(ctx context.Context) (err error) {
	defer try.Catch(&err)
	mark := try.Get(r.through.outside.command(`SELECT pg_logical_emit_message(true, 'twins', set_config('synchronous_commit', 'on', true))`))
	lsn := strings.Trim(strings.TrimPrefix(mark.lines[1], "row "), `"`)
	return poll.Within(ctx, r.Patience, time.Millisecond, func() (bool, error) {
		a, err := r.replayer.command("SELECT WHERE pg_last_wal_replay_lsn() >= '" + lsn + "'")
		return slices.Contains(a.lines, "complete SELECT 1"), err
	})
}

// Reads is what Fencepost says of the reads of scripts for which it had a catalog.
type Reads struct {
	All, OnStandby int
	Why            string // the others stayed on the primary
}

// Reads returns those of all scripts so far.
func (r *Rig) Reads(ctx context.Context) (Reads, error) {
	sum := r.earlierReads
	if r.process.WithoutCatalog {
		return sum, nil
	}
	rows, err := r.console.Run(ctx, "SHOW READS")
	sum.All -= r.levelled
	sum.OnStandby -= r.levelled
	sum.Why = ""
	for _, row := range rows {
		all, _ := strconv.Atoi(row["reads"])
		served, _ := strconv.Atoi(row["on_standby"])
		sum.All += all
		sum.OnStandby += served
		sum.Why += fmt.Sprintf("\n    %s: %s", row["database"], row["why_primary"])
	}
	return sum, err
}

// pauseReplay lets the standby catch up, and then keeps further commits from it until resumeReplay.
func (r *Rig) pauseReplay(ctx context.Context) error {
	if err := r.catchUp(ctx); err != nil {
		return err
	}
	r.replayPaused = true
	_, err := r.replayer.command("SELECT pg_wal_replay_pause()")
	return err
}

// resumeReplay undoes pauseReplay. It does nothing if the replay is not paused.
func (r *Rig) resumeReplay() error {
	if !r.replayPaused {
		return nil
	}
	r.replayPaused = false
	_, err := r.replayer.command("SELECT pg_wal_replay_resume()")
	return err
}
