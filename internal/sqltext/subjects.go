package sqltext

import (
	"regexp"
	"slices"
	"strings"
)

// Subject is a database or a role whose connections a statement concerns. Without either it is all of them.
type Subject struct {
	Database, Role string
	// Vacates: the statement fails while the database has other sessions. Otherwise logins fare differently once it has committed.
	Vacates bool
}

// Concerns reports whether a connection to that database, as that user, may be meant.
func (s Subject) Concerns(database, user string) bool {
	return mayName(s.Database, database) && mayName(s.Role, user)
}

// mayName takes all names beyond ASCII for one, because the text is in its client's encoding.
func mayName(written, name string) bool {
	foreign := func(s string) bool { return strings.ContainsFunc(s, func(c rune) bool { return c >= 0x80 }) }
	return written == "" || written == name || foreign(written) && foreign(name)
}

func (r *reader) concerns(s Subject, trait Traits) {
	if r.traits |= trait; len(r.Subjects) < MaxNamed {
		r.Subjects = append(r.Subjects, s)
	}
}

// surroundings looks ahead for the databases or roles that a statement is about.
func (r *reader) surroundings(head Token) {
	l := r.Lexer
	switch {
	case l.Is(head, "grant", "revoke"):
		r.ofConnectPrivilege(l, head)
		return
	case l.Is(head, "do"):
		r.ofBlock(l)
		return
	}
	what, name := l.Next(), l.Next()
	ofRole := l.Is(what, "role", "user", "group")
	if !ofRole && !l.Is(what, "database") {
		return
	}
	if l.Is(name, "if") && l.Is(l.Peek(), "exists") {
		l.Next()
		name = l.Next()
	}
	switch {
	case !name.IsName():
	case ofRole:
		r.ofRole(l, head, name)
	case l.Is(head, "create"):
		r.concerns(Subject{Database: template(l), Vacates: true}, Vacates)
		r.concerns(Subject{Database: l.Identifier(name)}, 0) // logins to it may have been refused a moment ago
	case l.Is(head, "alter", "drop"):
		next, then := l.Next(), l.Next()
		if l.Is(head, "drop") || l.Is(next, "rename", "tablespace") || l.Is(next, "set", "with") && l.Is(then, "tablespace") {
			r.concerns(Subject{Database: l.Identifier(name), Vacates: true}, Vacates)
		}
		r.concerns(Subject{Database: l.Identifier(name)}, ChangesLogins)
		if to := l.Next(); l.Is(next, "rename") && to.IsName() {
			r.concerns(Subject{Database: l.Identifier(to)}, ChangesLogins)
		}
	}
}

// ofRole reads what follows the name of a role. A new password is no reason to give up connections that work.
func (r *reader) ofRole(l Lexer, head, name Token) {
	changed := func(t Token) {
		if l.Is(t, "all", "current_user", "current_role", "session_user") {
			r.concerns(Subject{}, ChangesLogins)
		} else {
			r.concerns(Subject{Role: l.Identifier(t)}, ChangesLogins)
		}
	}
	if l.Is(head, "drop") {
		changed(name)
	}
	for last, t := name, l.Next(); !t.Ends(); last, t = t, l.Next() {
		switch {
		case l.Is(head, "drop") && last.Sign == ',' && t.IsName():
			changed(t)
		case l.Is(head, "alter") && l.Is(t, "set", "reset", "rename", "login", "nologin", "superuser", "nosuperuser"):
			changed(name)
			return
		}
	}
}

// ofConnectPrivilege reads what follows GRANT or REVOKE, in case it is about the privilege to connect to a database.
func (r *reader) ofConnectPrivilege(l Lexer, head Token) {
	isConnect := false
	t := l.Next()
	for ; !t.Ends() && !l.Is(t, "on"); t = l.Next() {
		isConnect = isConnect || l.Spells(t, "connect") || l.Is(t, "all")
	}
	if !isConnect || t.Ends() || !l.Is(l.Next(), "database") {
		return
	}
	databases := nameList(&l)
	// A REVOKE also concerns the members of its roles, who are not known here. A GRANT only ends the pause after a refused login.
	roles := []string{""}
	if grantees := nameList(&l); l.Is(head, "grant") && !slices.Contains(grantees, "public") {
		roles = grantees
	}
	for _, database := range databases {
		for _, role := range roles {
			r.concerns(Subject{Database: database, Role: role}, ChangesLogins)
		}
	}
}

// nameList reads up to MaxNamed names with commas between them, and the token after them.
func nameList(l *Lexer) (names []string) {
	for t := l.Next(); t.IsName() && !l.Is(t, "to", "from"); t = l.Next() {
		names = Note(names, l.Identifier(t))
		if l.Next().Sign != ',' {
			break
		}
	}
	return names
}

// alteredDatabase finds ALTER DATABASE in code and in its strings. Its group is empty unless the name is written there without quotes.
var alteredDatabase = regexp.MustCompile(`(?i)\balter\s+database\b(?:\s+(\w+)\s)?`)

// ofBlock reads what follows DO.
func (r *reader) ofBlock(l Lexer) {
	for t := l.Next(); !t.Ends(); t = l.Next() {
		if !MayChangeLogins(l.Bytes(t)) {
			continue
		}
		r.traits |= ChangesLogins
		for _, found := range alteredDatabase.FindAllSubmatch(l.Bytes(t), MaxNamed) {
			r.concerns(Subject{Database: string(Lower(slices.Clone(found[1])))}, ChangesLogins)
		}
	}
}

// MayChangeLogins reports whether procedural code may have a statement that ChangesLogins. That may be dynamic SQL, so a part of a keyword
// counts wherever it stands.
func MayChangeLogins(code []byte) bool {
	has := func(letters string) bool { return contains(code, letters) }
	namesRoleOrDatabase := slices.ContainsFunc([]string{"role", "user", "grou", "taba"}, has)
	return (has("alte") || has("drop")) && namesRoleOrDatabase || has("gran") || has("revo")
}

// template is the database that a CREATE DATABASE copies. l is behind the name of the new one.
func template(l Lexer) string {
	for t := l.Next(); !t.Ends(); t = l.Next() {
		if !l.Spells(t, "template") {
			continue
		}
		if t = l.Next(); t.Sign == '=' {
			t = l.Next()
		}
		if t.Class == String {
			return string(l.AppendValue(nil, t))
		} else if t.IsName() && !l.Is(t, "default") {
			return l.Identifier(t)
		}
		break
	}
	return "template1"
}
