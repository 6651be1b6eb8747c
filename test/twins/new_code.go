package twins

import (
	"slices"
	"strings"
)

// In the subjects of this file, DDL gives harmless statements code that changes the session. Most of it only attaches a function that
// exists from the start, and that a server process may have run before. A script has only one of them, because they share names.
//
// They avoid what docs/limits.md still allows after DDL that bypasses Fencepost: the setup names every custom setting, and no code resets a
// setting, keeps hidden state or uses a sequence.
var newCodeSubjects = []*subject{newTriggers, newPolicies, newViews, newDefaults, newDomains, newCasts, newOperators, newOverloads,
	newPartitions, replacedFunctions, immutableFunctions}

var (
	// marks are the arguments of mark(). It takes a role for "own", and fails for "fail" after it has changed the session.
	marks    = []string{"a", "b", "own", "own", "fail"}
	callMark = touches(`SELECT common.mark($1)`, marks)

	markSetup = []string{
		plpgsql(`common.mark(who text) RETURNS text`, `PERFORM set_config('app.tenant', who, false); SET work_mem = '3MB'; `+
			`IF who = 'own' THEN SET ROLE own; ELSIF who = 'fail' THEN RAISE 'refused'; END IF; RETURN who`),
		`CREATE TABLE common.n (id int, who varchar(9))`,
		`INSERT INTO common.n VALUES (1, 'c')`,
	}

	insertPlain = touches(`INSERT INTO common.n (id, who) VALUES ($1, $2)`, id, marks)
	updatePlain = touches(`UPDATE common.n SET who = $2 WHERE id / 1000 = $1`, own, marks)
	selectPlain = touches(`SELECT id, who FROM n ORDER BY id`)
)

func plpgsql(signature, body string) string {
	return `CREATE OR REPLACE FUNCTION ` + signature + ` LANGUAGE plpgsql AS $f$BEGIN ` + body + `; END$f$`
}

// withNewCode completes a subject of this file. Each of the warmUps runs a function that one of the changes attaches.
func withNewCode(s subject, warmUps ...statement) *subject {
	warmUps = append(warmUps, callMark)
	s.code = true
	if s.logins == nil {
		// Clients with startup settings are rare, because they get server connections of their own for such code, which slows a script down.
		s.logins = slices.Concat(slices.Repeat([]int{plainLogin}, 12), usualLogins)
	}
	s.setup = slices.Concat(markSetup, s.setup)
	s.settings = []setting{tenancy, role, path}
	meet := func(g *generator, c *guess) { g.meetNewCode(c, pick(g, s.statements), pick(g, warmUps)) }
	s.moves = append(s.moves, move{25, meet}, inTurn(10, session))
	return &s
}

// meetNewCode has the second session run DDL between two uses of a statement. Then two clients look at their sessions.
func (g *generator) meetNewCode(c *guess, s, warmUp statement) {
	if holders := g.inBlocks(); len(holders) > 0 { // The DDL would wait for their locks.
		g.block(pick(g, holders))
		return
	}
	name := g.name()
	g.batch(c, g.parseStatement(c, name, s)...)
	use := func(c *guess) {
		if c.prepared[name].sql == s.sql && !g.oneIn(3) {
			g.batch(c, g.bindTo(c, name, ""), Message{Kind: execute})
		} else {
			g.runStatement(c, s)
		}
	}
	for range g.script.Pool * g.IntN(3) { // The pool's connections serve in turn, and each is to have its caches filled.
		use(c)
	}
	if g.oneIn(2) {
		for range g.script.Pool {
			g.runStatement(c, warmUp)
		}
		g.command(c, sets, "RESET ROLE", "RESET ALL")
	}
	g.migrateOutside(pick(g, g.changes)).Surprising = !g.oneIn(4)
	if g.oneIn(4) { // The server process hears of the change in one transaction, and runs the new code in a later one.
		g.runStatement(g.next(), pick(g, anyStatement))
	}
	isInBlock := g.oneIn(4)
	if isInBlock {
		g.command(c, 0, "BEGIN")
	}
	use(c)
	if isInBlock {
		g.command(c, 0, "COMMIT")
	}
	for range g.script.Pool {
		other := g.next()
		if g.oneIn(3) {
			use(other)
		}
		g.runStatement(other, session)
	}
	g.runStatement(c, session)
}

// migrateOutside runs a migration in the session that goes straight to the server.
func (g *generator) migrateOutside(texts []string) *Step {
	migration := Message{Kind: query, SQL: strings.Join(texts, "; "), Effect: alters}
	g.script.Steps = append(g.script.Steps, Step{Client: outside, Messages: []Message{migration}})
	return &g.script.Steps[len(g.script.Steps)-1]
}

// markedSetup has a table whose trigger calls mark().
var markedSetup = []string{
	plpgsql(`common.mark_row() RETURNS trigger`, `PERFORM common.mark(coalesce(NEW.who, 'c')); RETURN NEW`),
	`CREATE TABLE common.marked (id int, who varchar(9))`,
	`CREATE TRIGGER mark BEFORE INSERT ON common.marked FOR EACH ROW EXECUTE FUNCTION common.mark_row()`,
}

var insertMarked = touches(`INSERT INTO common.marked VALUES ($1, $2)`, id, marks)

var newTriggers = withNewCode(subject{
	setup: slices.Concat(markedSetup, []string{
		plpgsql(`common.pass() RETURNS trigger`, `RETURN NEW`),
		`CREATE TRIGGER dormant BEFORE INSERT ON common.n FOR EACH ROW EXECUTE FUNCTION common.mark_row()`,
		`ALTER TABLE common.n DISABLE TRIGGER dormant`,
	}),
	statements: []statement{insertPlain, insertPlain, updatePlain},
	changes: [][]string{
		{`CREATE TRIGGER early BEFORE INSERT OR UPDATE ON common.n FOR EACH ROW EXECUTE FUNCTION common.mark_row()`},
		{`CREATE TRIGGER once AFTER INSERT OR UPDATE ON common.n EXECUTE FUNCTION common.mark_row()`},
		{`CREATE CONSTRAINT TRIGGER late AFTER INSERT OR UPDATE ON common.n INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION common.mark_row()`},
		{`CREATE TRIGGER choosy AFTER INSERT ON common.n FOR EACH ROW WHEN (common.mark(NEW.who) = '') EXECUTE FUNCTION common.pass()`},
		{`ALTER TABLE common.n ENABLE TRIGGER dormant`},
		{`CREATE RULE also AS ON INSERT TO common.n DO ALSO INSERT INTO common.marked VALUES (NEW.id, NEW.who)`},
		{plpgsql(`common.take_role() RETURNS trigger`, `SET ROLE own; RETURN NEW`),
			`CREATE TRIGGER role AFTER INSERT OR UPDATE ON common.n FOR EACH ROW EXECUTE FUNCTION common.take_role()`},
		{`ALTER TABLE common.n DISABLE TRIGGER USER`},
	},
	copyTargets: []statement{touches("common.n")},
}, insertMarked)

const forceRowSecurity = `ALTER TABLE common.n ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY`

var newPolicies = withNewCode(subject{
	setup:      []string{`CREATE POLICY open ON common.n USING (true)`},
	statements: []statement{insertPlain, selectPlain, selectPlain},
	changes: [][]string{
		{forceRowSecurity, `CREATE POLICY reading ON common.n AS RESTRICTIVE FOR SELECT USING (common.mark('b') <> '')`},
		{forceRowSecurity, `CREATE POLICY writing ON common.n AS RESTRICTIVE FOR INSERT WITH CHECK (common.mark(who) <> '')`},
		{forceRowSecurity, `ALTER POLICY open ON common.n USING (set_config('work_mem', '5MB', false) <> '')`},
		{`ALTER TABLE common.n DISABLE ROW LEVEL SECURITY`},
	},
})

var newViews = withNewCode(subject{
	setup: slices.Concat(markedSetup, []string{
		`CREATE VIEW common.inside AS SELECT id, who FROM common.n`,
		`CREATE VIEW common.outside AS SELECT id, who FROM common.inside`,
	}),
	statements: []statement{
		touches(`SELECT * FROM common.inside ORDER BY id`),
		touches(`SELECT * FROM common.outside ORDER BY id`),
		touches(`INSERT INTO common.outside VALUES ($1, $2)`, id, marks),
	},
	changes: [][]string{
		{`CREATE OR REPLACE VIEW common.inside AS SELECT id, who FROM common.n WHERE common.mark('own') <> ''`},
		{`CREATE OR REPLACE VIEW common.inside AS SELECT id, who FROM common.n WHERE set_config('work_mem', '5MB', false) <> ''`},
		{`CREATE OR REPLACE VIEW common.inside AS SELECT id, who FROM common.marked`},
		{`CREATE TRIGGER instead INSTEAD OF INSERT ON common.inside FOR EACH ROW EXECUTE FUNCTION common.mark_row()`},
		{`ALTER VIEW common.outside RENAME TO was`, `CREATE VIEW common.outside AS SELECT id, who FROM common.n WHERE common.mark('b') <> ''`},
	},
}, insertMarked)

var newDefaults = withNewCode(subject{
	statements: []statement{
		insertPlain,
		touches(`INSERT INTO common.n (id) VALUES ($1)`, id),
		touches(`UPDATE common.n SET who = DEFAULT WHERE id / 1000 = $1`, own),
	},
	changes: [][]string{
		{`ALTER TABLE common.n ALTER who SET DEFAULT common.mark('own')`},
		{`ALTER TABLE common.n ALTER who SET DEFAULT set_config('app.tenant', 'c', false)`},
		{`ALTER TABLE common.n ADD more text`, `ALTER TABLE common.n ALTER more SET DEFAULT common.mark('b')`},
		{`ALTER TABLE common.n ADD CHECK (common.mark(coalesce(who, 'c')) <> '') NOT VALID`},
		{`ALTER TABLE common.n ALTER who DROP DEFAULT`},
	},
})

var newDomains = withNewCode(subject{
	setup: []string{
		`CREATE DOMAIN common.label AS text`, `CREATE DOMAIN common.title AS common.label`,
		`CREATE TABLE common.labelled (id int, who common.label)`,
	},
	statements: []statement{
		touches(`INSERT INTO common.labelled VALUES ($1, $2)`, id, marks),
		touches(`INSERT INTO common.labelled (id) VALUES ($1)`, id),
		touches(`SELECT $1::common.label`, marks),
		touches(`SELECT who::common.title FROM common.n WHERE id = 1`),
	},
	changes: [][]string{
		{`ALTER DOMAIN common.label ADD CONSTRAINT marks CHECK (common.mark(coalesce(VALUE, 'c')) <> '') NOT VALID`},
		{`ALTER DOMAIN common.label ADD CHECK (set_config('work_mem', '5MB', false) <> '') NOT VALID`},
		{`ALTER DOMAIN common.label SET DEFAULT common.mark('own')`},
		{`ALTER DOMAIN common.label DROP CONSTRAINT marks`},
	},
})

// The DDL of the next three subjects changes what a name means. Their statements are writes, because with prepare_unnamed a SELECT may keep
// its old meaning, and the witness in reused.go cannot change the client's session.

var newCasts = withNewCode(subject{
	setup: []string{
		`CREATE TYPE common.hue AS ENUM ('a', 'b', 'own', 'fail')`,
		plpgsql(`common.hue_name(h common.hue) RETURNS varchar`, `RETURN common.mark(format('%s', h))`),
		plpgsql(`common.number_hue(n int) RETURNS common.hue`, `PERFORM common.mark('b'); RETURN 'b'`),
	},
	statements: []statement{
		touches(`INSERT INTO common.n VALUES ($1, $2::common.hue)`, id, marks),
		touches(`INSERT INTO common.n VALUES ($1, 'own'::common.hue::varchar)`, id),
		touches(`INSERT INTO common.n VALUES ($1, 7::common.hue)`, id),
	},
	changes: [][]string{
		{`CREATE CAST (common.hue AS varchar) WITH FUNCTION common.hue_name AS ASSIGNMENT`},
		{`CREATE CAST (common.hue AS varchar) WITH FUNCTION common.hue_name AS IMPLICIT`},
		{`CREATE CAST (int AS common.hue) WITH FUNCTION common.number_hue`},
		{`DROP CAST (common.hue AS varchar)`},
	},
}, touches(`SELECT common.hue_name($1)`, marks), touches(`SELECT common.number_hue(1)`))

var newOperators = withNewCode(subject{
	setup: []string{
		plpgsql(`common.joined(a varchar, b int) RETURNS text`, `RETURN common.mark(a)`),
		plpgsql(`common.same(a varchar, b varchar) RETURNS bool`, `RETURN common.mark(a) = b::text`),
	},
	statements: []statement{
		touches(`INSERT INTO common.n VALUES ($1, $2::varchar || 1)`, id, marks),
		touches(`INSERT INTO common.n VALUES ($1, nullif($2::varchar, 'b'))`, id, marks),
		touches(`INSERT INTO common.n VALUES ($1, $2::varchar IN ('a'))`, id, marks),
	},
	changes: [][]string{
		{`CREATE OPERATOR common.|| (LEFTARG = varchar, RIGHTARG = int, FUNCTION = common.joined)`},
		{`CREATE OPERATOR common.= (LEFTARG = varchar, RIGHTARG = varchar, FUNCTION = common.same)`},
		{`DROP OPERATOR common.= (varchar, varchar)`},
	},
}, touches(`SELECT common.joined($1, 1), common.same('a', 'b')`, marks))

var newOverloads = withNewCode(subject{
	setup: []string{
		plpgsql(`common.echo(who text) RETURNS text`, `RETURN who`),
		plpgsql(`common.spare(who varchar) RETURNS text`, `RETURN common.mark(who)`),
	},
	statements: []statement{
		touches(`INSERT INTO common.n VALUES ($1, echo($2::varchar))`, id, marks),
		touches(`INSERT INTO common.n VALUES ($1, upper($2::varchar))`, id, marks),
	},
	changes: [][]string{
		{plpgsql(`common.echo(who varchar) RETURNS text`, `RETURN common.mark(who)`)},
		{plpgsql(`own.echo(who text) RETURNS text`, `SET ROLE own; RETURN 'c'`)},
		{plpgsql(`common.upper(who varchar) RETURNS text`, `RETURN common.mark(who)`)},
		{`ALTER FUNCTION common.spare RENAME TO echo`},
		{`ALTER FUNCTION common.spare RENAME TO upper`},
	},
}, touches(`SELECT common.spare($1)`, marks))

var newPartitions = withNewCode(subject{
	setup: slices.Concat(markedSetup, []string{
		`CREATE TABLE common.tree (id int, who varchar(9)) PARTITION BY LIST (who)`,
		`CREATE TABLE common.leaf PARTITION OF common.tree FOR VALUES IN ('a')`,
		`CREATE TABLE common.branch PARTITION OF common.tree DEFAULT PARTITION BY RANGE (id)`,
		`CREATE TABLE common.twig PARTITION OF common.branch DEFAULT`,
		`CREATE TRIGGER mark_update AFTER UPDATE ON common.marked FOR EACH ROW EXECUTE FUNCTION common.mark_row()`,
	}),
	statements: []statement{touches(`INSERT INTO common.tree VALUES ($1, $2)`, id, marks), updatePlain},
	changes: [][]string{
		{`TRUNCATE common.branch, common.marked`, `ALTER TABLE common.tree ATTACH PARTITION common.marked FOR VALUES IN ('b', 'own')`},
		{`TRUNCATE common.marked`, `ALTER TABLE common.branch DETACH PARTITION common.twig`,
			`ALTER TABLE common.branch ATTACH PARTITION common.marked DEFAULT`},
		{`CREATE TRIGGER mark AFTER INSERT ON common.twig FOR EACH ROW EXECUTE FUNCTION common.mark_row()`},
		{`ALTER TABLE common.leaf ADD CHECK (common.mark(who) <> '') NOT VALID`},
		{`ALTER TABLE common.marked INHERIT common.n`},
		// After the DETACH alone, PostgreSQL goes on checking the old bounds of twig, but only in sessions that have used that table.
		{`ALTER TABLE common.tree DETACH PARTITION common.marked`, `TRUNCATE common.twig`},
	},
	copyTargets: []statement{touches("common.tree")},
}, insertMarked)

var replacedFunctions = withNewCode(subject{
	setup: []string{
		plpgsql(`common.echo(who text) RETURNS text`, `RETURN who`),
		plpgsql(`common.relay(who text) RETURNS text`, `RETURN common.echo(who)`),
		`CREATE FUNCTION common.inlined(who text) RETURNS text LANGUAGE sql AS 'SELECT common.echo(who)'`,
		plpgsql(`common.pass() RETURNS trigger`, `NEW.who := common.echo(NEW.who); RETURN NEW`),
		`CREATE TRIGGER pass BEFORE INSERT ON common.n FOR EACH ROW EXECUTE FUNCTION common.pass()`,
	},
	statements: []statement{
		touches(`SELECT common.echo($1)`, marks), touches(`SELECT common.relay($1)`, marks), touches(`SELECT common.inlined($1)`, marks),
		insertPlain,
	},
	changes: [][]string{
		{plpgsql(`common.echo(who text) RETURNS text`, `RETURN common.mark(who)`)},
		{plpgsql(`common.echo(who text) RETURNS text`, `SET ROLE own; SET TimeZone = 'Asia/Dubai'; RETURN who`)},
		{plpgsql(`common.echo(who text) RETURNS text`, `EXECUTE 'SET work_' || 'mem = ''5MB'''; RETURN who`)},
		{plpgsql(`common.echo(who text) RETURNS text`, `RETURN who`)},
		{`CREATE OR REPLACE FUNCTION common.inlined(who text) RETURNS text LANGUAGE sql AS $f$SELECT set_config('app.tenant', who, false)$f$`},
		{`DROP FUNCTION common.echo`, plpgsql(`common.echo(who text) RETURNS text`, `RETURN common.mark(who)`)},
	},
})

var regions = []int{northLogin, southLogin}

const makeImmutable = `ALTER FUNCTION common.region IMMUTABLE`

// compareRegions has a new client of each region run the same statement on every connection, after the function has become immutable.
func (g *generator) compareRegions(*guess) {
	if holders := g.inBlocks(); len(holders) > 0 {
		g.block(pick(g, holders))
		return
	}
	g.migrateOutside([]string{makeImmutable}).Surprising = true
	s := pick(g, g.statements)
	for _, login := range regions {
		c := g.newClient()
		g.script.Logins[c.client] = login
		g.batch(c, g.parseStatement(c, names[0], s)...)
		for range g.script.Pool {
			g.batch(c, g.bindTo(c, names[0], ""), Message{Kind: execute})
		}
	}
}

// immutableFunctions lets the planner store a client's region in a plan. Only logins set the region, because a direct session would keep a
// stale value after a SET for as long as it keeps the plan.
var immutableFunctions = withNewCode(subject{
	logins: regions,
	moves:  []move{{40, (*generator).compareRegions}},
	setup: []string{
		plpgsql(`common.region() RETURNS text STABLE`, `RETURN current_setting('app.region')`),
		plpgsql(`common.relay() RETURNS text`, `RETURN (SELECT max(who) FROM common.n WHERE who = common.region())`),
		`INSERT INTO common.n VALUES (2, 'north'), (3, 'south')`,
		`CREATE TABLE common.regional AS TABLE common.n`,
		`ALTER TABLE common.regional ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY, ALTER who SET DEFAULT common.region()`,
		`CREATE POLICY region ON common.regional USING (who = common.region())`,
	},
	statements: []statement{
		{`SELECT common.region()`, calls, nil},
		{`SELECT common.relay()`, calls, nil},
		{`SELECT * FROM common.regional ORDER BY id`, calls, nil},
		{`INSERT INTO common.regional (id) VALUES ($1) RETURNING who`, calls | stores, [][]string{id}},
	},
	changes: [][]string{
		{makeImmutable},
		{plpgsql(`common.region() RETURNS text IMMUTABLE`, `RETURN lower(current_setting('app.region'))`)},
		{`ALTER FUNCTION common.region STABLE`},
	},
})
