package twins

import (
	"fmt"
	"strings"
)

// executable are the statements that a client prepares with a Parse and runs with SQL's EXECUTE, as the macros of sqlx do.
var executable = []statement{
	shows(`SELECT id FROM common.jobs ORDER BY id`),
	shows(`SELECT 6 / $1`, []string{"2", "0", "x"}),
	writes(`INSERT INTO common.jobs VALUES ($1)`, id),
	{`SELECT set_config('work_mem', '3MB', false)`, sets, nil},
}

// executions has no DDL, because EXECUTE prepares its statement anew (docs/drivers.md).
var executions = subject{
	setup:      []string{`CREATE TABLE common.jobs (id int)`},
	statements: append([]statement{readWorkMem}, executable...),
	moves:      []move{{50, (*generator).executeInSQL}},
}

// executedName is the same for all clients, so a statement that stays on a server connection would reach another.
const executedName = "sqlx_s_1"

// executeInSQL names a statement that the client mostly has.
func (g *generator) executeInSQL(c *guess) {
	s, has := c.prepared[executedName]
	if !has && !g.oneIn(6) || g.oneIn(3) {
		s = pick(g, executable)
		g.batch(c, g.parseStatement(c, executedName, s)...)
	}
	sql := pick(g, []string{"", "EXPLAIN (COSTS OFF) "}) + "EXECUTE " + executedName
	if values := g.values(c, s); values != nil {
		sql += fmt.Sprintf("('%s')", strings.Join(values, "', '"))
	}
	// A custom plan divides by zero while it is made, and a generic plan only when it runs. PostgreSQL may choose a generic plan from the
	// sixth execution on, which a statement that is prepared anew never reaches.
	if strings.HasPrefix(sql, "EXPLAIN") {
		sql = strings.Replace(sql, "('0')", "('2')", 1)
	}
	const anyEffect = stores | sets // The name may still stand for an earlier statement.
	g.runStatement(c, statement{sql: sql, effect: anyEffect})
	if g.oneIn(4) {
		g.batch(c, g.bindTo(c, executedName, ""), Message{Kind: execute})
	}
}
