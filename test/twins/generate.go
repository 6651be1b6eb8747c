package twins

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// Generate returns the script of a seed.
func Generate(seed uint64) Script {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), subjects: subjects}
	if g.oneIn(6) {
		g.subjects = []*subject{pick(g, differingSubjects)}
	} else if seed%seedsPerRoleScript == 0 {
		g.subjects = []*subject{&roleDDL}
	} else if g.oneIn(3) {
		g.subjects = []*subject{pick(g, newCodeSubjects)}
	} else if g.oneIn(8) {
		g.subjects = []*subject{pick(g, []*subject{&pinning, &executions})}
	}
	g.generate(seed)
	if seed%seedsPerParcelScript == 1 {
		g.addParcels()
	}
	return g.finish()
}

// finish decides how the messages of a complete script are sent.
func (g *generator) finish() Script {
	if g.isLong {
		g.pad()
	}
	if g.script.CutsRequests {
		g.cut()
	}
	return g.script
}

func (g *generator) generate(seed uint64) {
	// A script in which settings change all the time has few statements that two clients share.
	g.calm = g.oneIn(2)
	g.script = Script{Pool: pick(g, []int{1, 2, 2, 3, maxPool}), Fresh: g.oneIn(20), Arm: armOf(seed), Seed: seed}
	g.moves, g.logins = slices.Clone(usualMoves), usualLogins
	chosen := []*subject{pick(g, g.subjects), pick(g, g.subjects)}
	for _, s := range slices.Compact(chosen[:pick(g, []int{1, 1, 1, 2})]) {
		g.script.Setup = append(g.script.Setup, s.setup...)
		g.script.Code = g.script.Code || s.code
		g.changes = append(g.changes, s.changes...)
		g.settings = append(g.settings, s.settings...)
		g.reads = append(g.reads, s.statements...)
		g.copyTargets = append(g.copyTargets, s.copyTargets...)
		g.adopt(s)
	}
	if g.oneIn(4) {
		g.addCopies()
	}
	g.isLong = g.oneIn(4)
	if g.isLong {
		g.addLongStatements()
	}
	// Statements that the connections of the pool have from before any change.
	for range g.IntN(2*g.script.Pool) + 1 {
		g.run(g.next())
	}
	if slices.Contains(g.script.Enabled, congested) { // Later pings may come after the last jam.
		g.sendPing(g.present[0])
		g.moves = append(g.moves, move{10, (*generator).ping})
	}
	for n := 15 + g.IntN(20); len(g.script.Steps) < n; {
		if g.move(); g.rereads && g.oneIn(4) {
			g.reread()
		}
	}
}

// adopt chooses the statements that the script takes from a subject, and gives the subject what it needs.
func (g *generator) adopt(s *subject) {
	favourite := pick(g, s.statements)
	g.statements = append(g.statements, favourite, favourite, pick(g, s.statements))
	g.moves = append(g.moves, s.moves...)
	if s.logins != nil {
		g.logins = s.logins
	}
	if s.needsNewSessions {
		g.script.Fresh = true
		g.script.NewServerConnections = true
	}
	if s.needsLoginSettings {
		g.script.NewProcess = true
	}
	if s.showsDDL {
		g.showsAllDDL = true
	}
}

// generator guesses what has become of each client, so that most steps make sense. Where it is wrong the server says so,
// to both twins.
type generator struct {
	*rand.Rand
	script     Script
	statements []statement
	changes    [][]string
	settings   []setting
	present    []*guess
	rows       int
	calm       bool // settings change rarely

	moves       []move
	logins      []int // the indexes of startups that new clients choose from
	showsAllDDL bool  // all DDL goes through Fencepost, in a text that shows it

	isLong      bool        // some messages are long
	copyTargets []statement // see subject

	subjects   []*subject
	beginnings []string    // of blocks, beside the usual ones
	rereads    bool        // reads follow other steps more often
	reads      []statement // all of the script's subjects
}

// guess is a client as the generator thinks of it.
type guess struct {
	client   int
	prepared map[string]statement
	inBlock  bool
	saved    bool // it has a savepoint
	altered  bool // its block has DDL, so the others wait for its end
}

var names = []string{"s1", "s2", "s3"}

func pick[T any](g *generator, from []T) T { return from[g.IntN(len(from))] }

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

// A move is something that a client may do next. Its weight says how often it is chosen.
type move struct {
	weight int
	do     func(*generator, *guess)
}

// usualMoves are part of every script.
var usualMoves = []move{
	{26, (*generator).run}, {8, (*generator).prepare}, {5, (*generator).pipeline}, {3, (*generator).fetch},
	{4, (*generator).ask}, {3, (*generator).forget}, {10, (*generator).set}, {7, (*generator).block},
	{12, (*generator).migrate}, {5, (*generator).leave}, {6, (*generator).parsesFirst}, {2, (*generator).repeatUnnamed},
	{10, (*generator).ping},
}

func (g *generator) move() {
	c := g.next()
	if c.inBlock && g.oneIn(4) {
		g.block(c)
		return
	}
	total := 0
	for _, m := range g.moves {
		total += m.weight
	}
	n := g.IntN(total)
	for _, m := range g.moves {
		if n -= m.weight; n < 0 {
			m.do(g, c)
			return
		}
	}
}

func (g *generator) inBlocks() []*guess {
	return slices.DeleteFunc(slices.Clone(g.present), func(c *guess) bool { return !c.inBlock })
}

// next chooses a client that need not wait, which may be a new one.
func (g *generator) next() *guess {
	holders := g.inBlocks()
	if len(holders) >= g.script.Pool || len(holders) == 1 && holders[0].altered {
		return pick(g, holders)
	}
	if len(g.present) >= 2 && (len(g.present) >= 4 || !g.oneIn(8)) {
		return pick(g, g.present)
	}
	return g.newClient()
}

// newClient adds a client, which logs in at its first step.
func (g *generator) newClient() *guess {
	c := &guess{client: len(g.script.Logins), prepared: map[string]statement{}}
	startup := pick(g, g.logins)
	if g.calm && !g.oneIn(6) {
		startup = g.logins[0]
	}
	g.script.Logins = append(g.script.Logins, startup)
	g.present = append(g.present, c)
	return c
}

func (g *generator) send(c *guess, messages ...Message) *Step {
	g.script.Steps = append(g.script.Steps, Step{Client: c.client, Messages: messages, Crowded: g.oneIn(25)})
	return &g.script.Steps[len(g.script.Steps)-1]
}

// batch sends messages and a Sync, now and then with a wait for the answers between the two.
func (g *generator) batch(c *guess, messages ...Message) {
	if g.oneIn(12) {
		g.send(c, append(messages, Message{Kind: flush})...)
		messages = nil
	}
	g.send(c, append(messages, Message{Kind: syncs})...)
}

// command sends texts without parameters, in one of the ways that drivers have.
func (g *generator) command(c *guess, effect Effect, texts ...string) {
	delete(c.prepared, "")
	switch g.IntN(6) {
	case 0:
		var all []Message
		for _, sql := range texts {
			all = append(all, extended(sql, effect)...)
		}
		g.batch(c, all...)
	case 1, 2:
		g.send(c, Message{Kind: query, SQL: strings.Join(texts, "; "), Effect: effect})
	default:
		for _, sql := range texts {
			g.send(c, Message{Kind: query, SQL: sql, Effect: effect})
		}
	}
}

func extended(sql string, effect Effect) []Message {
	return []Message{{Kind: parse, SQL: sql, Effect: effect}, {Kind: bind}, {Kind: execute}}
}

func (g *generator) statement() statement {
	if g.oneIn(8) {
		return pick(g, anyStatement)
	}
	return pick(g, g.statements)
}

func (g *generator) values(c *guess, s statement) (values []string) {
	for _, from := range s.values {
		v := pick(g, from)
		switch v {
		case newID:
			g.rows++
			v = fmt.Sprint((100+c.client)*1000 + g.rows)
		case ownRows:
			v = fmt.Sprint(100 + c.client)
		}
		values = append(values, v)
	}
	return values
}

// parse prepares a statement under a name, which it mostly frees first if it is taken.
func (g *generator) parse(c *guess, name string) []Message {
	return g.parseStatement(c, name, g.statement())
}

// parseStatement is parse for a given statement.
func (g *generator) parseStatement(c *guess, name string, s statement) (messages []Message) {
	if _, taken := c.prepared[name]; taken && name != "" && !g.oneIn(8) {
		messages = append(messages, Message{Kind: closeStatement, Name: name})
	}
	c.prepared[name] = s
	m := Message{Kind: parse, Name: name, SQL: s.sql, Effect: s.effect}
	if len(s.values) > 0 && g.oneIn(8) {
		const int8OID, float8OID = 20, 701
		m.Types = pick(g, [][]uint32{{int8OID}, {0, float8OID}})
		m.Types = m.Types[:min(len(m.Types), len(s.values))]
	}
	messages = append(messages, m)
	if g.oneIn(3) {
		messages = append(messages, Message{Kind: describe, Name: name})
	}
	return messages
}

func (g *generator) name() string {
	if g.oneIn(5) {
		return ""
	}
	return pick(g, names)
}

// bind binds a statement: mostly one that the client has, else behind its Parse, rarely without.
func (g *generator) bind(c *guess, portal string) (messages []Message) {
	name := g.name()
	for range 2 {
		if _, has := c.prepared[name]; !has {
			name = g.name()
		}
	}
	if _, has := c.prepared[name]; !has && !g.oneIn(25) || g.oneIn(10) {
		messages = g.parse(c, name)
	} else if g.oneIn(10) {
		messages = []Message{{Kind: describe, Name: name}}
	}
	messages = append(messages, Message{Kind: bind, Name: name, Portal: portal, Values: g.values(c, c.prepared[name]), Binary: g.oneIn(10)})
	if g.oneIn(3) {
		messages = append(messages, Message{Kind: describePortal, Portal: portal})
	}
	return messages
}

func (g *generator) use(c *guess) []Message { return append(g.bind(c, ""), Message{Kind: execute}) }

func (g *generator) run(c *guess)     { g.batch(c, g.use(c)...) }
func (g *generator) prepare(c *guess) { g.batch(c, g.parse(c, g.name())...) }

// pipeline sends several things in one write, with and without a Sync between them.
func (g *generator) pipeline(c *guess) {
	var all []Message
	for range 1 + g.IntN(3) {
		switch g.IntN(8) {
		case 0, 1:
			all = append(all, extended(g.setting(c), sets)...)
			delete(c.prepared, "")
		case 2:
			all = append(all, extended("DEALLOCATE ALL", 0)...)
			clear(c.prepared)
		default:
			all = append(all, g.use(c)...)
		}
		if g.oneIn(2) {
			all = append(all, Message{Kind: syncs})
		}
	}
	g.batch(c, append(all, g.use(c)...)...)
}

// fetch reads a portal in two parts.
func (g *generator) fetch(c *guess) {
	pause := Message{Kind: flush}
	if c.inBlock {
		pause.Kind = syncs
	}
	portal := fmt.Sprint("p", len(g.script.Steps))
	g.send(c, append(g.bind(c, portal), Message{Kind: execute, Portal: portal, Rows: 1}, pause)...)
	g.batch(c, Message{Kind: execute, Portal: portal})
}

// literal is a statement as a Query.
func (g *generator) literal(c *guess) Message { return g.asQuery(c, g.statement()) }

// asQuery is literal for a given statement.
func (g *generator) asQuery(c *guess, s statement) Message {
	for i, v := range g.values(c, s) {
		s.sql = strings.ReplaceAll(s.sql, fmt.Sprint("$", i+1), "'"+v+"'")
	}
	delete(c.prepared, "")
	return Message{Kind: query, SQL: s.sql, Effect: s.effect}
}

func (g *generator) ask(c *guess) { g.send(c, g.literal(c)) }

func (g *generator) forget(c *guess) {
	name := pick(g, names)
	delete(c.prepared, name)
	switch g.IntN(7) {
	case 0:
		g.command(c, 0, "DEALLOCATE ALL")
		clear(c.prepared)
	case 1:
		g.command(c, sets, "DISCARD ALL")
		clear(c.prepared)
	case 2:
		g.send(c, Message{Kind: query, SQL: "DEALLOCATE " + name, Name: name})
	case 3, 4:
		g.deallocateAmongOthers(c, name)
	default:
		g.batch(c, Message{Kind: closeStatement, Name: name})
	}
}

// deallocateAmongOthers sends a Query with several statements, some of which fail.
func (g *generator) deallocateAmongOthers(c *guess, name string) {
	const fails = "SELECT 1/0"
	around := pick(g, [][2]string{{"SAVEPOINT d", "RELEASE d"}, {"SELECT 1", "SELECT 2"}, {"", "DEALLOCATE ALL"}, {fails, ""}, {"", fails}})
	dropped := []string{name}
	if g.oneIn(3) {
		dropped = append(dropped, pick(g, names))
	}
	sql := around[0] + ";DEALLOCATE " + strings.Join(dropped, ";DEALLOCATE PREPARE ") + ";" + around[1]
	g.send(c, Message{Kind: query, SQL: sql, Name: strings.Join(dropped, " ")})
}

// closeInFront puts Close messages in front of a step, with or without a Sync, as versions of pgjdbc do.
func (g *generator) closeInFront(c *guess, step *Step) {
	name := pick(g, names)
	delete(c.prepared, name)
	closes := []Message{{Kind: closeStatement, Name: name}, {Kind: closePortal, Portal: "old"}}
	if g.oneIn(2) {
		closes = append(closes, Message{Kind: syncs})
	}
	step.Messages = append(closes, step.Messages...)
}

// setting is a text that changes a setting or leads it back.
func (g *generator) setting(c *guess) string {
	s := pick(g, anySetting)
	if len(g.settings) > 0 && !g.oneIn(3) {
		s = pick(g, g.settings)
	}
	value, local := pick(g, s.values), c.inBlock && g.oneIn(2) || g.oneIn(15)
	set := "SET "
	if local {
		set = "SET LOCAL "
	}
	switch g.IntN(14) {
	case 0, 1:
		return "RESET " + s.name
	case 2:
		return "RESET ALL"
	case 3:
		return set + s.name + " TO DEFAULT"
	case 4, 5:
		return fmt.Sprintf("SELECT set_config('%s', '%s', %t)", s.name, strings.Trim(value, "'"), local)
	case 6:
		return "DO $$BEGIN " + set + s.name + " = " + value + "; END$$"
	}
	return set + s.name + " = " + value
}

func (g *generator) set(c *guess) {
	if !g.calm || g.oneIn(4) {
		g.command(c, sets, g.setting(c))
	}
}

// block begins a block, or ends it or a part of it.
func (g *generator) block(c *guess) {
	switch {
	case !c.inBlock:
		g.begin(c)
	case !c.saved && g.oneIn(3):
		c.saved = true
		g.command(c, 0, "SAVEPOINT a")
	case c.saved && !g.oneIn(3):
		c.saved = false
		g.command(c, 0, pick(g, []string{"ROLLBACK TO a", "ROLLBACK TO a", "RELEASE a"}))
	default:
		c.inBlock, c.saved, c.altered = false, false, false
		g.command(c, 0, pick(g, []string{"COMMIT", "COMMIT", "ROLLBACK"}))
	}
}

// beginnings are the ways in which drivers and people begin a transaction. The last two are syntax errors.
var beginnings = []string{
	"BEGIN", "begin", "BEGIN;", " Begin Work ", "BEGIN TRANSACTION", "START TRANSACTION", "/* app */ BEGIN -- now",
	"BEGIN READ WRITE", "begin read write;", "START TRANSACTION READ WRITE", "BEGIN NOT DEFERRABLE",
	"BEGIN ISOLATION LEVEL READ COMMITTED", "BEGIN ISOLATION LEVEL READ COMMITTED READ WRITE",
	"BEGIN ISOLATION LEVEL REPEATABLE READ", "begin isolation level repeatable read",
	"START TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ WRITE", "BEGIN READ ONLY",
	"BEGIN READ", "BEGIN READ WRITE,",
}

// characteristics shows whether the options of a BEGIN have reached the server.
var characteristics = shows(`SELECT current_setting('transaction_isolation'), current_setting('transaction_read_only')`)

func (g *generator) begin(c *guess) {
	c.inBlock = true
	texts, effect := []string{pick(g, append([]string{"BEGIN", pick(g, beginnings), pick(g, beginnings)}, g.beginnings...))}, Effect(0)
	if !g.calm && !g.oneIn(3) {
		texts, effect = append(texts, g.setting(c)), sets
	}
	if g.oneIn(8) && !g.resetMayTakeSnapshot(c) { // is refused once the block has a snapshot
		texts = append(texts, "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
	}
	first := len(g.script.Steps)
	g.command(c, effect, texts...)
	if g.oneIn(4) {
		g.closeInFront(c, &g.script.Steps[first])
	}
	if g.oneIn(5) {
		g.sendPing(c)
	}
	if g.oneIn(5) {
		g.runStatement(c, characteristics)
	}
}

// migrate runs DDL: through Fencepost or past it, as it is, inside of DO or inside of a function.
func (g *generator) migrate(c *guess) {
	if len(g.changes) == 0 {
		return
	}
	holders := g.inBlocks()
	if len(holders) > 1 || len(holders) == 1 && holders[0] != c {
		g.block(pick(g, holders))
		return
	}
	texts := pick(g, g.changes)
	switch g.IntN(6) {
	case 0:
		texts = []string{dynamicBlock + strings.Join(texts, "$x$; EXECUTE $x$") + "$x$; END$do$"}
	case 1:
		if !g.showsAllDDL {
			texts = []string{"SELECT public.migrate($x$" + strings.Join(texts, "$x$), public.migrate($x$") + "$x$)"}
		}
	}
	if !c.inBlock && g.oneIn(2) && !g.showsAllDDL {
		g.migrateOutside(texts)
	} else {
		c.altered = c.inBlock
		g.command(c, alters, texts...)
	}
	if !c.inBlock && g.oneIn(2) { // who prepares now has no claim to an older meaning
		c = g.next()
		name := g.name()
		g.batch(c, g.parse(c, name)...)
		for range 1 + g.IntN(2) {
			g.batch(c, Message{Kind: bind, Name: name, Values: g.values(c, c.prepared[name])}, Message{Kind: execute})
		}
	}
}

// leave ends a session: at rest or in a block, behind last words that are confirmed or not, or in the middle of a batch.
func (g *generator) leave(c *guess) {
	g.present = slices.DeleteFunc(g.present, func(other *guess) bool { return other == c })
	var last []Message
	switch g.IntN(8) {
	case 0:
		last = []Message{g.literal(c)}
	case 1:
		last = append(g.use(c), Message{Kind: syncs})
	case 2:
		last = g.use(c)
	case 3:
		g.send(c, append(g.use(c), Message{Kind: flush})...)
	case 4:
		g.send(c, append(g.parse(c, g.name()), Message{Kind: flush})...)
	case 5:
		if g.oneIn(3) {
			g.interrupt(c)
			return
		}
	}
	ways := []Leaving{terminates, awaitsTheClose}
	// A cancel can stop a statement between two calls of nextval(), which no direct run can repeat. Only subjects with code
	// have sequences.
	if last == nil || !g.script.Code {
		ways = append(ways, closes, resets)
	}
	if slices.ContainsFunc(last, Message.hasFiller) { // The close could discard the end of a long write.
		ways = []Leaving{awaitsTheClose}
	}
	step := g.send(c, last...)
	step.Leave, step.Crowded = pick(g, ways), last != nil && g.oneIn(2)
}

// longSleep tells its client that it runs, and then takes longer than any test waits.
const longSleep = `DO $$BEGIN RAISE NOTICE 'asleep'; PERFORM pg_sleep(600); END$$`

// interrupt closes a client's socket while its Query runs. Fencepost has to cancel the Query, so nothing of it may be stored.
func (g *generator) interrupt(c *guess) {
	last := Message{Kind: query, SQL: longSleep}
	if !g.script.Code { // a rollback would not undo nextval()
		last = g.literal(c)
		last.SQL += "; " + longSleep
	}
	last.Effect |= calls
	g.send(c, last).Leave = interrupts
}
