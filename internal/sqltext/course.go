package sqltext

import "bytes"

// Course is what a text does to a READ ONLY block that it begins or runs in, for whoever must not let it get out of that block.
type Course struct {
	// Begins: its first statement is a BEGIN, and Beginning is what that says.
	Begins    bool
	Beginning Beginning
	// Ends: a statement ends the block. Outlives: something may run behind that, be it the next block of AND CHAIN.
	Ends, Outlives bool
	// Locks: it names a function for advisory locks.
	Locks bool
	// Shares: it exports a snapshot or imports one, which works only within one server.
	Shares bool
	// Primary: a comment asks for the primary, or the text NeedsPrimary.
	Primary bool
	// Standby: a comment asks for a standby.
	Standby bool
}

// ReadCourse reads a text of which f are the facts. A zero byte ends it if it has one. It allocates nothing.
func ReadCourse(text []byte, f Facts) (c Course) {
	c.Primary = f.Is(NeedsPrimary)
	if f.Is(HasPlainCourse) {
		return c
	}
	l := Lex(text)
	if f.Is(Plain) && !mayShowCourse(l.text) {
		return c
	}
	first, atHead := true, true
	for t := l.Any(); t.Class != End; t = l.Any() {
		switch {
		case t.Class == Comment:
			c.Primary = c.Primary || AsksForPrimary(l.Bytes(t))
			c.Standby = c.Standby || asksFor(l.Bytes(t), "standby")
		case t.Sign == ';':
			atHead = true
		case atHead:
			one := classify(l, t)
			if first && one.Kind == Begin {
				rest := l
				rest.skipRest()
				c.Beginning, c.Begins = ReadBegin(l.text[t.Start:rest.at])
			}
			if rest := l; l.Is(t, "set") {
				c.Shares = c.Shares || l.Is(rest.Next(), "transaction") && l.Is(rest.Next(), "snapshot")
			}
			c.Outlives = c.Outlives || c.Ends || one.Is(EndsFirst) && one.Kind == Opaque
			c.Ends = c.Ends || one.Is(EndsFirst)
			first, atHead = false, false
		case t.IsName():
			var name NameBuffer
			c.Locks = c.Locks || locksAdvisory(l.Name(&name, t))
			c.Shares = c.Shares || l.Spells(t, "pg_export_snapshot")
		}
	}
	c.Outlives = c.Outlives || l.Unsure && mayEndLater(l.text)
	return c
}

// mayShowCourse reports whether a text may have the word advisory, fencepost or snapshot, perhaps in a name with escapes.
func mayShowCourse(text []byte) bool {
	return contains(text, "dvis") || contains(text, "epos") || contains(text, "apsh") || bytes.Contains(text, []byte(`&"`))
}

// MayRunQuery reports whether a text has a statement that may evaluate an expression, unlike SET, LOCK or SAVEPOINT.
func MayRunQuery(text []byte) bool {
	l := Lex(text)
	for head := l.nextHead(); head.Class != End; head = l.nextHead() {
		if !l.Is(head, commandsWithoutQuery...) {
			return true
		}
		l.skipRest()
	}
	return l.Unsure
}

var commandsWithoutQuery = []string{
	"abort", "begin", "close", "commit", "deallocate", "end", "lock", "release", "reset", "rollback", "savepoint", "set", "show", "start", "wait",
}

func locksAdvisory(name []byte) bool {
	for _, prefix := range [...]string{"pg_advisory_lock", "pg_advisory_xact_lock", "pg_try_advisory_"} {
		if len(name) >= len(prefix) && is(name[:len(prefix)], prefix) {
			return true
		}
	}
	return false
}

// mayEndLater reports whether a statement that ends a block may follow any semicolon, wherever a server takes strings to end.
func mayEndLater(text []byte) bool {
	l := Lexer{text: text}
	for at := 0; ; {
		n := bytes.IndexByte(text[at:], ';')
		if n < 0 {
			return false
		}
		at = over(text, at+n+1, white)
		word := Token{Class: Word, Start: at, End: over(text, at, inWord)}
		if l.Is(word, "commit", "end", "rollback", "abort", "prepare") || bytes.HasPrefix(text[at:], []byte("--")) || bytes.HasPrefix(text[at:], []byte("/*")) {
			return true
		}
	}
}
