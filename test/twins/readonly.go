package twins

var (
	readLogged   = shows(`SELECT id FROM common.logged ORDER BY id`)
	readUnlogged = shows(`SELECT id FROM common.scratch ORDER BY id`)
	insertLogged = writes(`INSERT INTO common.logged VALUES ($1)`, id)
)

// localSettings must move with their transaction.
var localSettings = []statement{
	{`SET LOCAL TimeZone = 'Asia/Seoul'`, sets, nil},
	{`SET LOCAL extra_float_digits = -3`, sets, nil},
	{`SET TRANSACTION READ ONLY`, sets, nil},
	{`SELECT set_config('application_name', 'local', true), set_config('search_path', 'common, own', true)`, sets, nil},
}

// readOnlyTransactions is for scripts with a standby.
var readOnlyTransactions = subject{
	setup: []string{
		`CREATE TABLE common.logged (id int)`,
		`CREATE UNLOGGED TABLE common.scratch (id int)`,
		`INSERT INTO common.scratch VALUES (1)`,
	},
	statements: []statement{readLogged, readUnlogged, insertLogged, followers},
	settings:   []setting{path, {"TimeZone", []string{"'Asia/Tokyo'", "'Europe/Paris'"}}},
	moves: []move{
		{6, (*generator).readAfterUnreplayedCommit},
		{24, (*generator).readBetweenCommits},
		{12, (*generator).readUnloggedInTransaction},
	},
}

// readAfterUnreplayedCommit reads in a transaction while the standby lacks a commit that was made since the BEGIN.
func (g *generator) readAfterUnreplayedCommit(c *guess) {
	g.beginReadOnly(c)
	insert := g.asQuery(c, insertLogged)
	g.script.Steps = append(g.script.Steps, Step{Client: outside, Messages: []Message{insert}, Unreplayed: true})
	g.send(c, g.asQuery(c, readLogged))
}

// readBetweenCommits races the statements of a transaction against the standby's replay.
func (g *generator) readBetweenCommits(c *guess) {
	g.beginReadOnly(c)
	for range 3 {
		g.script.Steps = append(g.script.Steps, Step{Client: outside, Messages: []Message{g.asQuery(c, insertLogged)}})
		g.runStatement(c, readLogged)
		g.runStatement(c, followers)
	}
}

// readUnloggedInTransaction reads the unlogged table in the first or in the second statement of a transaction.
func (g *generator) readUnloggedInTransaction(c *guess) {
	g.beginReadOnly(c)
	if !g.oneIn(3) {
		g.runStatement(c, readLogged)
	}
	g.runStatement(c, readUnlogged)
	g.runStatement(c, followers)
}

// beginReadOnly ends the client's transaction if it has one, and begins a READ ONLY one.
func (g *generator) beginReadOnly(c *guess) {
	if c.inBlock {
		g.command(c, 0, "COMMIT")
	}
	c.inBlock, c.saved, c.altered = true, false, false
	g.command(c, 0, pick(g, []string{"BEGIN READ ONLY", "BEGIN ISOLATION LEVEL READ COMMITTED READ ONLY"}))
	for g.oneIn(2) {
		g.runStatement(c, pick(g, localSettings))
	}
}
