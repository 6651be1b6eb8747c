package twins

// This file is about state that keeps a client on its server connection, and about temp_buffers, which must not. A connection that stays
// with a client after DISCARD ALL, or for temp_buffers, keeps the pool from coming to rest.

// A pin is SQL that pins its client, and SQL that shows the state.
type pin struct{ makes, shows string }

const countAdvisoryLocks = `SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()`

var allPins = []pin{
	{`CREATE TEMP TABLE notes AS SELECT 7 AS n`, `SELECT sum(n) FROM notes`},
	{`SELECT setseed(0.25)`, `SELECT random() = CASE setseed(0.25)::text WHEN '' THEN random() END`},
	{`PREPARE mine AS SELECT 8`, `EXECUTE mine`},
	{`DECLARE kept CURSOR WITH HOLD FOR SELECT generate_series(1, 9)`, `FETCH kept`},
	{`SELECT pg_advisory_lock_shared(1)`, countAdvisoryLocks},
}

var (
	readTempBuffers = shows(`SELECT current_setting('temp_buffers')`)
	// readPinnedState shows whether state has outlasted DISCARD ALL, or has reached another client.
	readPinnedState = shows(`SELECT to_regclass('notes') IS NULL, (SELECT count(*) FROM pg_cursors WHERE is_holdable), ` +
		`(SELECT count(*) FROM pg_prepared_statements WHERE from_sql), (` + countAdvisoryLocks + `)`)
)

var pinning = subject{
	needsNewSessions: true,
	logins:           []int{plainLogin, optionsLogin, tempBuffersLogin},
	statements:       []statement{readTempBuffers, readPinnedState},
	moves:            []move{{20, (*generator).pinAndDiscard}, {20, (*generator).setTempBuffers}},
}

// pinAndDiscard pins a client that is between transactions, and frees it again.
func (g *generator) pinAndDiscard(c *guess) {
	if c.inBlock {
		return
	}
	p := pick(g, allPins)
	g.command(c, sets|pins, p.makes)
	if g.oneIn(2) {
		g.sendPing(c)
	}
	g.runStatement(g.next(), readPinnedState)
	g.send(c, g.asQuery(c, statement{sql: p.shows, effect: sets | pins}))
	g.command(c, sets, "DISCARD ALL")
	clear(c.prepared)
	g.runStatement(g.next(), readPinnedState)
}

// setTempBuffers has a new client set it after another's temporary table. It keeps within the limits in docs/session-state.md: the SET
// comes first, overrides no value from the login, and follows a BEGIN only if the requests are short and whole.
func (g *generator) setTempBuffers(c *guess) {
	if c.inBlock {
		return
	}
	const useTempBuffers = `CREATE TEMP TABLE brief ON COMMIT DROP AS SELECT 1`
	g.command(c, sets, useTempBuffers)
	c = g.newClient()
	g.script.Logins[c.client] = plainLogin
	set := "SET temp_buffers = " + pick(g, []string{"'2MB'", "'16MB'", "500"})
	texts := []string{set}
	if g.oneIn(3) && !g.script.CutsRequests && !g.isLong {
		texts = []string{"BEGIN", set, "COMMIT"}
	}
	g.command(c, sets, texts...)
	if g.oneIn(2) {
		g.command(c, sets, useTempBuffers)
	}
	g.runStatement(g.next(), readTempBuffers)
	g.runStatement(c, readTempBuffers)
}
