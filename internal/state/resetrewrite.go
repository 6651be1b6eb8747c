package state

import (
	"slices"

	"fencepost/internal/sqltext"
)

// A client expects RESET, DISCARD ALL and SET … TO DEFAULT to restore the settings of its startup packet. On a shared server connection,
// these statements restore the server's own defaults instead. This file adds the statements that restore the client's values.

// ResetRewrite holds the changes that make the resets in a text restore the client's startup settings. It uses SET statements, because they
// take no snapshot: the client may be in a transaction block that has yet to choose its isolation level or snapshot. Only a role that is
// known by its OID needs a SELECT instead (see Role.setRoleSQL).
type ResetRewrite struct {
	// RewrittenSQL is sent in place of the client's text. If it is nil, the client's text is sent unchanged. AddedStatementCounts has, for
	// each of the client's SET and RESET statements, the number of statements that Fencepost has added after it.
	RewrittenSQL         []byte
	AddedStatementCounts []int
	// FollowUpStatements must be run after the client's text. They are used for a single statement that can be neither replaced nor sent
	// with others: a DISCARD ALL, a RESET or the like in a Parse, or a SET LOCAL that resets the role.
	FollowUpStatements []string
	// ChangesListSpelling is set if a list setting gets its meaning back, but SET spells it differently than the client did. See
	// RestoreListSpellingSQL.
	ChangesListSpelling bool
}

// resetStatement describes a client's statement that may reset one setting or all settings.
type resetStatement struct {
	start, end            int
	local                 bool
	hasSetOrResetTag      bool      // its command tag is SET or RESET
	isReset, isDiscardAll bool      // the statement is kept, and Fencepost's statements follow it
	startupValues         []Setting // the startup settings to restore
}

// RewriteResets returns the changes that make the resets in sql, such as RESET and DISCARD ALL, restore the client's startup settings.
// simple is set if sql comes from a simple Query. sql ends at its first zero byte. It is not rewritten if the lexer marks it as Ambiguous.
func RewriteResets(sql []byte, facts sqltext.Facts, startup Settings, simple bool) (rewrite ResetRewrite) {
	if !facts.Has(sqltext.RestoresLoginSettings) {
		return rewrite
	}
	lexer := sqltext.NewLexer(sql)
	var all []resetStatement
	for head := lexer.Next(); head.Class != sqltext.EndOfText; head = lexer.Next() {
		if l := parseResetStatement(&lexer, head, startup); l.hasSetOrResetTag || l.startupValues != nil {
			all = append(all, l)
			rewrite.ChangesListSpelling = rewrite.ChangesListSpelling || slices.ContainsFunc(l.startupValues, setChangesSpelling)
		}
	}
	switch {
	case lexer.Ambiguous || !slices.ContainsFunc(all, func(l resetStatement) bool { return l.startupValues != nil }):
		return ResetRewrite{}
	case facts.StatementCount == 1 && all[0].isDiscardAll: // DISCARD ALL commits by itself, so no later error may undo the follow-up statements.
		start := "BEGIN"
		if startup.Role().HasOID() { // A standby refuses a SELECT if the default is SERIALIZABLE.
			start = "BEGIN ISOLATION LEVEL READ COMMITTED"
		}
		rewrite.FollowUpStatements = slices.Concat([]string{start}, all[0].setStatements(), []string{"COMMIT"})
	case facts.StatementCount == 1 && all[0].isReset && (!simple || all[0].local): // Beside other statements, SET LOCAL would lose its warning.
		rewrite.FollowUpStatements = all[0].setStatements()
	case facts.StatementCount == 1 || simple:
		rewrite.RewrittenSQL, rewrite.AddedStatementCounts = rewriteInPlace(lexer.Text(), all)
	}
	return rewrite
}

// setStatements returns the statements that restore the client's startup values. The role is set last, since that role may not be allowed
// to change the other settings.
func (l resetStatement) setStatements() (sql []string) {
	last := ""
	for _, x := range l.startupValues {
		if x.Name == roleSettingName {
			last = Role(x.Value).setRoleSQL(l.local)
		} else {
			sql = append(sql, setStatement(x, l.local))
		}
	}
	if last != "" {
		sql = append(sql, last)
	}
	return sql
}

// parseResetStatement reads the statement that begins with t.
func parseResetStatement(lexer *sqltext.Lexer, t sqltext.Token, startup Settings) resetStatement {
	l := resetStatement{start: t.Start}
	if lexer.Is(t, "discard") && lexer.Is(lexer.Peek(), "all") {
		l.startupValues = startup.List()
		l.isDiscardAll = true
	} else if lexer.Is(t, "set", "reset") {
		a := lexer.ParseAssignment(t, nil)
		name := string(a.Name)
		l.local = a.Local
		l.hasSetOrResetTag = name != "constraints"
		l.isReset = lexer.Is(t, "reset")
		if a.IsReset && name == "session_authorization" { // which resets the role
			name, l.isReset = roleSettingName, true
		}
		if value, ok := startup.Value(name); ok && a.IsReset {
			l.startupValues = []Setting{{Name: name, Value: value}}
			// The SELECT that sets the role lacks the command tag of the client's SET.
			l.isReset = l.isReset || name == roleSettingName && Role(value).HasOID()
		} else if l.isReset && name == "all" {
			l.startupValues = slices.DeleteFunc(startup.List(), func(x Setting) bool { return x.Name == roleSettingName }) // RESET ALL keeps the role
		}
	}
	for !t.EndsStatement() {
		t = lexer.Next()
	}
	l.end = t.Start
	if len(l.startupValues) == 0 {
		l.startupValues = nil
	}
	return l
}

// rewriteInPlace rewrites sql so that its resets restore the startup settings. It returns the values for ResetRewrite.RewrittenSQL and
// AddedStatementCounts.
//
// If a SET … TO DEFAULT names a startup setting, it is replaced by a SET of the startup value. A RESET is kept, because the client expects
// its command tag, and the restoring statements follow it. The same goes for any other statement with isReset. DISCARD ALL is left alone,
// because the server refuses that statement beside others.
func rewriteInPlace(sql []byte, all []resetStatement) (text []byte, added []int) {
	at := 0
	for _, l := range all {
		switch sets := l.setStatements(); {
		case l.isReset || l.startupValues == nil:
			text, added = append(text, sql[at:l.end]...), append(added, len(sets))
			for _, set := range sets {
				text = append(append(text, "\n;"...), set...) // a comment may end the line
			}
			at = l.end
		case !l.isDiscardAll:
			text, added = append(append(text, sql[at:l.start]...), sets[0]...), append(added, 0)
			at = l.end
		}
	}
	return append(text, sql[at:]...), added
}
