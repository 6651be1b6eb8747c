package sqltext

import (
	"regexp"
	"slices"
	"strings"
)

// DatabaseRoleTarget names a database or a role whose connections a DDL statement affects. An empty field matches every database or role.
type DatabaseRoleTarget struct {
	Database, Role string
	// NeedsUnusedDatabase is set if the statement fails while the database has other sessions. If it is not set, the statement changes the
	// outcome of logins once it has committed.
	NeedsUnusedDatabase bool
	// ChangesOnlyConnect is set for a GRANT or REVOKE of the privilege CONNECT, which matters only to the roles that gain or lose it.
	ChangesOnlyConnect bool
}

// MatchesConnection reports whether the target may include a connection to the given database as the given user.
func (s DatabaseRoleTarget) MatchesConnection(database, user string) bool {
	return nameMayMatch(s.Database, database) && nameMayMatch(s.Role, user)
}

// nameMayMatch reports whether a name that was written in a statement may mean the given database or role. An empty written name matches
// every name. Any two non-ASCII names match too, because the statement is in its client's encoding.
func nameMayMatch(written, name string) bool {
	foreign := func(s string) bool { return strings.ContainsFunc(s, func(c rune) bool { return c >= 0x80 }) }
	return written == "" || written == name || foreign(written) && foreign(name)
}

func (r *analyzer) addDDLTarget(s DatabaseRoleTarget, trait Traits) {
	r.traits |= trait
	if len(r.DDLTargets) < MaxReportNames {
		r.DDLTargets = append(r.DDLTargets, s)
	}
}

// findDDLTargets looks ahead for the databases or roles that a statement affects, and adds them to DDLTargets.
func (r *analyzer) findDDLTargets(head Token) {
	l := r.Lexer
	switch {
	case l.Is(head, "grant", "revoke"):
		r.findConnectGrantTargets(l, head)
		return
	case l.Is(head, "do"):
		r.findDoBlockTargets(l)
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
		r.findRoleTargets(l, head, name)
	case l.Is(head, "create"):
		r.addDDLTarget(DatabaseRoleTarget{Database: templateDatabase(l), NeedsUnusedDatabase: true}, NeedsUnusedDatabase)
		r.addDDLTarget(DatabaseRoleTarget{Database: l.Identifier(name)}, 0) // logins to it may have been refused a moment ago
	case l.Is(head, "alter", "drop"):
		next, then := l.Next(), l.Next()
		if l.Is(head, "drop") || l.Is(next, "rename", "tablespace") || l.Is(next, "set", "with") && l.Is(then, "tablespace") {
			r.addDDLTarget(DatabaseRoleTarget{Database: l.Identifier(name), NeedsUnusedDatabase: true}, NeedsUnusedDatabase)
		}
		r.addDDLTarget(DatabaseRoleTarget{Database: l.Identifier(name)}, ChangesLogins)
		if to := l.Next(); l.Is(next, "rename") && to.IsName() {
			r.addDDLTarget(DatabaseRoleTarget{Database: l.Identifier(to)}, ChangesLogins)
		}
	}
}

// findRoleTargets reads the rest of a statement about a role, after the role's name, and adds the affected roles to DDLTargets. Only a DROP
// counts, and an ALTER of the role's settings, name, LOGIN or SUPERUSER. A change of the password is no reason to close connections that
// work.
func (r *analyzer) findRoleTargets(l Lexer, head, name Token) {
	changed := func(t Token) {
		if l.Is(t, "all", "current_user", "current_role", "session_user") {
			r.addDDLTarget(DatabaseRoleTarget{}, ChangesLogins)
		} else {
			r.addDDLTarget(DatabaseRoleTarget{Role: l.Identifier(t)}, ChangesLogins)
		}
	}
	if l.Is(head, "drop") {
		changed(name)
	}
	for last, t := name, l.Next(); !t.EndsStatement(); last, t = t, l.Next() {
		switch {
		case l.Is(head, "drop") && last.Char == ',' && t.IsName():
			changed(t)
		case l.Is(head, "alter") && l.Is(t, "set", "reset", "rename", "login", "nologin", "superuser", "nosuperuser"):
			changed(name)
			return
		}
	}
}

// findConnectGrantTargets reads the rest of a GRANT or REVOKE, and adds to DDLTargets if the statement is about the privilege to connect to
// a database.
func (r *analyzer) findConnectGrantTargets(l Lexer, head Token) {
	isConnect := false
	t := l.Next()
	for ; !t.EndsStatement() && !l.Is(t, "on"); t = l.Next() {
		isConnect = isConnect || l.IsNamed(t, "connect") || l.Is(t, "all")
	}
	if !isConnect || t.EndsStatement() || !l.Is(l.Next(), "database") {
		return
	}
	databases := readNameList(&l)
	// A REVOKE targets all roles, because it also affects the members of the named roles, who are not known here. The only effect of a
	// GRANT is to end the pause after a refused login.
	roles := []string{""}
	if grantees := readNameList(&l); l.Is(head, "grant") && !slices.Contains(grantees, "public") {
		roles = grantees
	}
	for _, database := range databases {
		for _, role := range roles {
			r.addDDLTarget(DatabaseRoleTarget{Database: database, Role: role, ChangesOnlyConnect: true}, ChangesLogins)
		}
	}
}

// readNameList reads up to MaxReportNames names with commas between them, and the token after them.
func readNameList(l *Lexer) (names []string) {
	for t := l.Next(); t.IsName() && !l.Is(t, "to", "from"); t = l.Next() {
		names = AppendUniqueNameUpToLimit(names, l.Identifier(t))
		if l.Next().Char != ',' {
			break
		}
	}
	return names
}

// alteredDatabase finds ALTER DATABASE in procedural code, including its strings. The capture group has the database's name if the name is
// written without quotes, and is empty otherwise.
var alteredDatabase = regexp.MustCompile(`(?i)\balter\s+database\b(?:\s+(\w+)\s)?`)

// findDoBlockTargets reads the rest of a DO statement. It sets ChangesLogins if the code may change logins, and adds the databases of any
// ALTER DATABASE to DDLTargets.
func (r *analyzer) findDoBlockTargets(l Lexer) {
	for t := l.Next(); !t.EndsStatement(); t = l.Next() {
		if !MayChangeLogins(l.Bytes(t)) {
			continue
		}
		r.traits |= ChangesLogins
		for _, found := range alteredDatabase.FindAllSubmatch(l.Bytes(t), MaxReportNames) {
			r.addDDLTarget(DatabaseRoleTarget{Database: string(LowerInPlace(slices.Clone(found[1])))}, ChangesLogins)
		}
	}
}

// MayChangeLogins reports whether procedural code may contain a statement with the trait ChangesLogins. The statement may be dynamic SQL,
// so a part of a keyword counts anywhere in the code.
func MayChangeLogins(code []byte) bool {
	has := func(letters string) bool { return containsFourLetters(code, letters) }
	namesRoleOrDatabase := slices.ContainsFunc([]string{"role", "user", "grou", "taba"}, has)
	return (has("alte") || has("drop")) && namesRoleOrDatabase || has("gran") || has("revo")
}

// templateDatabase returns the database that a CREATE DATABASE copies. l must be positioned after the name of the new database.
func templateDatabase(l Lexer) string {
	for t := l.Next(); !t.EndsStatement(); t = l.Next() {
		if !l.IsNamed(t, "template") {
			continue
		}
		t = l.Next()
		if t.Char == '=' {
			t = l.Next()
		}
		if t.Class == String {
			return string(l.AppendUnquoted(nil, t))
		} else if t.IsName() && !l.Is(t, "default") {
			return l.Identifier(t)
		}
		break
	}
	return "template1"
}
