package state

import (
	"slices"

	"fencepost/internal/sqltext"
)

// A client whose startup packet has settings finds these again after RESET, DISCARD ALL and SET … TO DEFAULT, which lead a shared server connection
// back to the server's own values.

// Return is what makes a text lead back to where its client began. It consists of SET statements, because these take no snapshot: the client
// may be in a block whose isolation level or snapshot is yet to come. Only a role cannot be restored in that way (Role.statement).
type Return struct {
	// Text takes the place of the client's; nil: that is sent. Added has, for each SET and RESET in it, the number of our statements behind that.
	Text  []byte
	Added []int
	// Behind are to be run behind a text to which nothing can be added: that of a Parse, DISCARD ALL, and a lone SET LOCAL.
	Behind []string
	// Misspells: a list gets its meaning back, but SET spells it in another way than the client did. See Respell.
	Misspells bool
}

// leading is a statement that may lead settings back: all of them, or one.
type leading struct {
	start, end       int
	local            bool
	tagged           bool      // its command tag is SET or RESET
	resets, discards bool      // it stays, and ours follow
	ofTheClient      []Setting // where they lead back to
}

// Home is the Return of a text whose client began with home. simple: it is that of a Query. A zero byte ends the text.
func Home(sql []byte, facts sqltext.Facts, home Settings, simple bool) (back Return) {
	if !facts.Is(sqltext.Restores) {
		return back
	}
	lexer := sqltext.Lex(sql)
	var all []leading
	for head := lexer.Next(); head.Class != sqltext.End; head = lexer.Next() {
		if l := leads(&lexer, head, home); l.tagged || l.ofTheClient != nil {
			all = append(all, l)
			back.Misspells = back.Misspells || slices.ContainsFunc(l.ofTheClient, misspelt)
		}
	}
	switch {
	case lexer.Unsure || !slices.ContainsFunc(all, func(l leading) bool { return l.ofTheClient != nil }):
		return Return{}
	case facts.Statements == 1 && all[0].discards: // it commits by itself, and no later error may undo our part
		start := "BEGIN"
		if home.Role().hasOID() { // A standby refuses a SELECT if the default is SERIALIZABLE.
			start = "BEGIN ISOLATION LEVEL READ COMMITTED"
		}
		back.Behind = slices.Concat([]string{start}, all[0].sets(), []string{"COMMIT"})
	case facts.Statements == 1 && all[0].resets && (!simple || all[0].local): // Beside other statements, SET LOCAL would lose its warning.
		back.Behind = all[0].sets()
	case facts.Statements == 1 || simple:
		back.Text, back.Added = inPlace(lexer.Text(), all)
	}
	return back
}

// sets are the statements that lead to the client's values. The role comes last, since it may not be allowed to set the others.
func (l leading) sets() (sql []string) {
	last := ""
	for _, x := range l.ofTheClient {
		if x.Name == role {
			last = Role(x.Value).statement(l.local)
		} else {
			sql = append(sql, setStatement(x, l.local))
		}
	}
	if last != "" {
		sql = append(sql, last)
	}
	return sql
}

// leads reads the statement that begins with t.
func leads(lexer *sqltext.Lexer, t sqltext.Token, home Settings) leading {
	l := leading{start: t.Start}
	if lexer.Is(t, "discard") && lexer.Is(lexer.Peek(), "all") {
		l.ofTheClient, l.discards = home.List(), true
	} else if lexer.Is(t, "set", "reset") {
		a := lexer.Assignment(t, nil)
		name := string(a.Name)
		l.local, l.tagged, l.resets = a.Local, name != "constraints", lexer.Is(t, "reset")
		if a.Back && name == "session_authorization" { // which resets the role
			name, l.resets = role, true
		}
		if value, ok := home.Value(name); ok && a.Back {
			l.ofTheClient = []Setting{{Name: name, Value: value}}
			l.resets = l.resets || name == role && Role(value).hasOID() // Our SELECT lacks the command tag of the client's SET.
		} else if l.resets && name == "all" {
			l.ofTheClient = slices.DeleteFunc(home.List(), func(x Setting) bool { return x.Name == role }) // RESET ALL leaves it
		}
	}
	for !t.Ends() {
		t = lexer.Next()
	}
	if l.end = t.Start; len(l.ofTheClient) == 0 {
		l.ofTheClient = nil
	}
	return l
}

// inPlace puts a SET in place of each SET … TO DEFAULT, and behind each RESET, whose command tag the client expects. DISCARD ALL, which the
// server refuses beside other statements, stays.
func inPlace(sql []byte, all []leading) (text []byte, added []int) {
	at := 0
	for _, l := range all {
		switch sets := l.sets(); {
		case l.resets || l.ofTheClient == nil:
			text, added = append(text, sql[at:l.end]...), append(added, len(sets))
			for _, set := range sets {
				text = append(append(text, "\n;"...), set...) // a comment may end the line
			}
			at = l.end
		case !l.discards:
			text, added = append(append(text, sql[at:l.start]...), sets[0]...), append(added, 0)
			at = l.end
		}
	}
	return append(text, sql[at:]...), added
}
