package twins

// Both databases share the roles of one server. That works because their runs take turns: the setup makes the roles anew before each
// run, and they own nothing that would prevent that.
//
// No script ends a session or has a login refused, because a run cannot go on from there. So the names red and blue always stand for
// roles that the user may take, and the role guest, which is revoked and dropped, is never taken for longer than a statement.

// seedsPerRoleScript is how many consecutive seeds have at most one script about roleDDL. That script has no other subject,
// because reading.go restores a role by its name.
const seedsPerRoleScript = 12

// newRole is the DDL for a role that the user may take. Its comment tells it from other roles that have had its name.
func newRole(name, comment string) string {
	return "CREATE ROLE " + name + "; GRANT " + name + " TO " + user + "; COMMENT ON ROLE " + name + " IS '" + comment + "'"
}

const whoAmI = `current_user, shobj_description(to_regrole(quote_ident(current_user)), 'pg_authid')`

var roleDDL = subject{
	setup: []string{
		`DROP ROLE IF EXISTS red, blue, guest, "Old red", old_blue`,
		newRole("red", "first red"), newRole("blue", "first blue"), newRole("guest", "first guest"),
	},
	statements: []statement{
		shows(`SELECT ` + whoAmI),
		shows(`SELECT pg_has_role('red', 'USAGE'), ` + whoAmI),
	},
	// Each change is one text, so that it happens as a whole or not at all.
	changes: [][]string{
		{`ALTER ROLE red RENAME TO "Old red"; ` + newRole("red", "second red")},
		{`ALTER ROLE blue RENAME TO old_blue; ` + newRole("blue", "second blue")},
		{`ALTER ROLE red RENAME TO swapped; ALTER ROLE blue RENAME TO red; ALTER ROLE swapped RENAME TO blue`},
		{`DROP ROLE guest; ` + newRole("guest", "second guest")},
		{`REVOKE guest FROM ` + user},
	},
	settings: []setting{{"role", []string{"red", "red", "blue", "none"}}},
	moves:    []move{{10, (*generator).migrate}, {6, (*generator).takeRole}, {3, (*generator).visitAsGuest}},
	logins:   []int{roleLogin, plainLogin},
	// DISCARD ALL would lead a direct session back to a role of an earlier run.
	needsNewSessions: true,
}

func (g *generator) takeRole(c *guess) {
	g.command(c, sets, "SET ROLE "+pick(g, []string{"red", "blue"}))
}

func (g *generator) visitAsGuest(c *guess) {
	delete(c.prepared, "")
	g.send(c, Message{Kind: query, SQL: "SET ROLE guest; SELECT " + whoAmI + "; SET ROLE NONE", Effect: sets})
}

// resetMayTakeSnapshot reports whether a client has a role in its startup packet. docs/drivers.md lists what its RESET ROLE does.
func (g *generator) resetMayTakeSnapshot(c *guess) bool {
	return g.script.Logins[c.client] == roleLogin
}
