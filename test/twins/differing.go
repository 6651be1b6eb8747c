package twins

// The subjects of this file can bring about differences that docs/drivers.md lists. A script has only one of them and no other
// subject, because the statements of other subjects could store a value that differs.
var differingSubjects = []*subject{&undeclaredSetting, &listSpelling, &resetInFunction, &serverProcess}

// inTurn returns a move in which one client runs some statements, one step for each.
func inTurn(weight int, statements ...statement) move {
	return move{weight, func(g *generator, c *guess) {
		for _, s := range statements {
			g.runStatement(c, s)
		}
	}}
}

// inOneBatch returns a move in which one client runs some statements in a batch that has its Parses in front.
func inOneBatch(weight int, statements ...statement) move {
	return move{weight, func(g *generator, c *guess) { g.sendParsesFirst(c, statements) }}
}

var readUndeclared = shows(`SELECT current_setting('app.note', true)`)

// undeclaredSetting reads a setting that a server process knows only once one of its clients has set it.
var undeclaredSetting = subject{
	needsNewSessions: true,
	statements:       []statement{readUndeclared},
	settings:         []setting{{"app.note", []string{"a", "b"}}},
	moves:            []move{inTurn(4, touches(`SET app.note = 'c'`), readUndeclared)},
}

// One value of search_path, as a client's startup packet has it and as SET spells it.
const (
	compactList = "common,own"
	spacedList  = "common, own"
)

var (
	resetPath = statement{`RESET search_path`, sets, nil}
	readPath  = shows(`SELECT current_setting('search_path')`)
)

// listSpelling has clients whose startup packet has a list without spaces.
var listSpelling = subject{
	logins:     []int{compactListLogin, compactListLogin, plainLogin},
	statements: []statement{readPath, shows(`SHOW search_path`)},
	settings:   []setting{{"search_path", []string{"own", "own, common"}}},
	moves:      []move{inTurn(6, resetPath, readPath), inOneBatch(6, resetPath, readPath)},
}

// loginWorkMem is the value of work_mem in the startup packet optionsLogin.
const loginWorkMem = "2MB"

var (
	callReset   = touches(`SELECT common.reset_work_mem()`)
	readWorkMem = shows(`SELECT current_setting('work_mem')`)
)

// resetInFunction has a function that resets a setting of the client's startup packet, and returns the new value.
var resetInFunction = subject{
	code:   true,
	logins: []int{optionsLogin, optionsLogin, plainLogin},
	setup: []string{`CREATE FUNCTION common.reset_work_mem() RETURNS text LANGUAGE plpgsql AS $f$
		BEGIN RESET work_mem; RETURN current_setting('work_mem'); END$f$`},
	statements: []statement{callReset, readWorkMem},
	settings:   []setting{{"work_mem", []string{"'1MB'", "'7MB'"}}},
	moves:      []move{inTurn(6, callReset, readWorkMem), inOneBatch(4, callReset, readWorkMem)},

	needsLoginSettings: true,
}

var (
	readProcess = shows(`SELECT pg_backend_pid()::text`)
	// It returns one row, so that the command tag does not depend on the number of statements. The lookup of a name keeps Fencepost from
	// preparing copies, which fail for a statement that DDL has made invalid.
	readPrepared = shows(`SELECT coalesce(json_agg(statement), '[]')::text FROM pg_prepared_statements WHERE NOT name = ''`)
)

// serverProcess has statements that show the server connection itself.
var serverProcess = subject{
	statements: []statement{readProcess, readPrepared},
	moves:      []move{inTurn(6, readProcess, readPrepared, readProcess)},
}
