package state

import (
	"bytes"
	"slices"
)

// A client whose startup packet has settings finds these again after RESET, DISCARD ALL and SET … TO DEFAULT, which lead a shared server connection
// back to the server's own values.

// Return is what makes a text lead back to where its client began. It consists of SET statements, because these take no snapshot: the client
// may be in a block whose isolation level or snapshot is yet to come.
type Return struct {
	// Text takes the place of the client's; nil: that is sent. Added has, for each SET and RESET in it, the number of our statements behind that.
	Text  []byte
	Added []int
	// Behind are to be run behind a text to which nothing can be added: that of a Parse, and DISCARD ALL.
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
func Home(sql []byte, home Settings, simple bool) (back Return) {
	if n := bytes.IndexByte(sql, 0); n >= 0 {
		sql = sql[:n]
	}
	if len(sql) > MaxRead || stays(sql) {
		return back
	}
	r := reader{lexer: lexer{sql: sql}}
	var all []leading
	for l, more := r.leads(home); more; l, more = r.leads(home) {
		if l.tagged || l.ofTheClient != nil {
			all = append(all, l)
			back.Misspells = back.Misspells || slices.ContainsFunc(l.ofTheClient, misspelt)
		}
	}
	switch {
	case r.unsure || !slices.ContainsFunc(all, func(l leading) bool { return l.ofTheClient != nil }):
		return Return{}
	case r.Statements == 1 && all[0].discards: // it commits by itself, and no later error may undo our part
		back.Behind = slices.Concat([]string{"BEGIN"}, all[0].sets(), []string{"COMMIT"})
	case r.Statements == 1 && all[0].resets && !simple:
		back.Behind = all[0].sets()
	case r.Statements == 1 || simple:
		back.Text, back.Added = inPlace(sql, all)
	}
	return back
}

// sets are the statements that lead to the client's values. The role comes last, since it may not be allowed to set the others.
func (l leading) sets() (sql []string) {
	last := ""
	for _, x := range l.ofTheClient {
		if x.Name == role {
			last = setStatement(x, l.local)
		} else {
			sql = append(sql, setStatement(x, l.local))
		}
	}
	if last != "" {
		sql = append(sql, last)
	}
	return sql
}

// stays is a quick look: one statement of a usual kind.
func stays(sql []byte) bool {
	if selects(sql) {
		return single(sql)
	}
	l := lexer{sql: sql}
	l.skip()
	sql = sql[l.at:]
	switch first := sql[:wordLen(sql)]; {
	case is(first, "select"), is(first, "insert"), is(first, "update"), is(first, "delete"), is(first, "begin"), is(first, "commit"), is(first, "with"),
		is(first, "rollback"):
		return single(sql)
	}
	return false
}

// leads reads a statement. more is false at the end of the text.
func (r *reader) leads(home Settings) (l leading, more bool) {
	t := r.next()
	if t.kind == end {
		return l, false
	}
	if t.kind == sign && t.sign == ';' {
		return l, true
	}
	r.Statements++
	l.start, l.resets, l.tagged = t.start, r.is(t, "reset"), r.is(t, "reset")
	name := ""
	switch {
	case r.is(t, "reset"):
		if t = r.next(); r.is(t, "all") {
			t = r.next()
			for _, x := range home.List() {
				if x.Name != role { // RESET ALL leaves it
					l.ofTheClient = append(l.ofTheClient, x)
				}
			}
		} else if r.is(t, "session") { // AUTHORIZATION, which resets the role
			name = role
		} else if !r.is(t, "transaction") && (t.kind == word || t.kind == quoted) {
			name, t = r.settingName(t)
		}
	case r.is(t, "discard"):
		if t = r.next(); r.is(t, "all") {
			l.ofTheClient, l.discards, t = home.List(), true, r.next()
		}
	case r.is(t, "set"):
		if t = r.next(); r.is(t, "local", "session") {
			l.local = r.is(t, "local")
			t = r.next()
		}
		if l.tagged = !r.is(t, "constraints"); r.is(t, "session") {
			t = r.next()
		}
		if r.is(t, "authorization") {
			if t = r.next(); r.is(t, "default") {
				name, l.resets = role, true
			}
		} else if !r.is(t, "characteristics", "transaction", "constraints") && (t.kind == word || t.kind == quoted) {
			set, value := r.settingName(t)
			if t = value; r.is(t, "default") || set == "timezone" && r.is(t, "local") {
				name, t = set, r.next()
			}
		}
	}
	if value, ok := home.Value(name); ok {
		l.ofTheClient = []Setting{{name, value}}
	}
	for t.kind != end && (t.kind != sign || t.sign != ';') {
		t = r.next()
	}
	l.end = t.start
	return l, true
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
