package sqltext

import "strings"

// lookedInto begin statements that do nothing to a session themselves; what they call is looked at.
var lookedInto = keywords(`select insert update delete merge with values table begin start commit end rollback abort savepoint
	release show fetch move notify lock truncate vacuum analyze analyse checkpoint reindex cluster comment grant revoke refresh explain
	copy import security reassign alter repack wait`)

// statement reads what one may do to its session, with its semicolon.
func (r *reader) statement(head Token, defines bool) {
	if defines {
		r.Does |= Reinterprets // a name in a later text may stand for something else
		r.surroundings(head)
	}
	if ahead := r.Lexer; r.Is(head, "show") && ahead.NamesReads(head) {
		r.traits |= NamesReads
	}
	switch {
	case head.Sign == '(', r.among(head, lookedInto):
		r.calls(head, head)
		return
	case r.Is(head, "set", "reset"):
		r.set(head)
	case r.Is(head, "discard"):
		if r.Does |= Frees | Reinterprets; r.Is(r.Peek(), "all") {
			r.Does |= ResetsAll | Clears
			r.traits |= Restores
		}
	case r.Is(head, "listen", "unlisten"):
		r.listen(head)
		return
	case r.Is(head, "create"):
		if r.Does |= Keeps; temporary(r.Lexer) {
			r.Does |= Leaves
		}
	case r.Is(head, "drop", "close"):
		r.Does |= Frees
	case r.Is(head, "deallocate"):
		r.deallocate()
	case r.Is(head, "prepare") && !r.Is(r.Peek(), "transaction"):
		r.Does |= Keeps | Leaves | Prepares
		for !r.next().Ends() { // a name may have types behind it
		}
		return
	case r.Is(head, "declare", "prepare"): // WITH HOLD is looked for below
	case r.Is(head, "load"):
		r.load()
	case r.Is(head, "do"):
		r.Does |= Hidden | Keeps
		for t := r.next(); !t.Ends(); t = r.next() {
			r.code(r.AppendValue(nil, t), true)
		}
		return
	case r.Is(head, "call"):
		r.Does |= Calls
	case r.Is(head, "execute"):
		r.execute()
	default: // what is not known
		r.Does |= Hidden | Keeps
	}
	r.calls(head, Token{})
}

// SharedPrefix begins the names under which servers know the prepared statements that clients share.
const SharedPrefix = "fencepost_"

// load looks ahead for what follows LOAD. A Report has room for only one library.
func (r *reader) load() {
	if r.May(Loads) {
		r.Does |= Sticks | Lasts
	}
	r.Does |= Loads
	r.Library = string(r.AppendValue(nil, r.Peek()))
}

// execute looks ahead for what follows EXECUTE.
func (r *reader) execute() {
	r.Does |= Hidden | Keeps
	if name := r.Peek(); name.IsName() {
		r.Executes = r.Identifier(name)
	}
}

// deallocate looks ahead for what follows DEALLOCATE.
func (r *reader) deallocate() {
	l := r.Lexer
	name := l.Next()
	if l.Is(name, "prepare") && l.Peek().IsName() {
		name = l.Next()
	}
	if r.Does |= Frees; l.Is(name, "all") {
		r.Does |= Clears
	} else if name.IsName() && l.Next().Ends() {
		dropped := l.Identifier(name)
		r.Drops = append(r.Drops, dropped)
		if strings.HasPrefix(dropped, SharedPrefix) {
			r.Does |= Keeps // the question counts the shared statements
		}
	}
}

// temporary looks at what follows CREATE for a temporary object that outlives its transaction.
func temporary(l Lexer) bool {
	t := l.Next()
	if l.Is(t, "local", "global") {
		t = l.Next()
	}
	if !l.Is(t, "temp", "temporary") {
		return false
	}
	for last := t; !t.Ends(); last, t = t, l.Next() {
		if l.Is(t, "drop") && l.Is(last, "commit") {
			return false
		}
	}
	return true
}

// listen reads the channel of a LISTEN or UNLISTEN.
func (r *reader) listen(head Token) {
	c := Channel{Unlisten: r.Is(head, "unlisten"), Start: head.Start}
	t := r.Next()
	if t.IsName() {
		c.Name = r.Identifier(t)
	} else if !c.Unlisten || t.Sign != '*' {
		r.Unsure = true
	}
	for !r.Next().Ends() {
		r.Unsure = true // no server takes it
	}
	c.End = r.at
	r.Does |= Listens
	r.Channels = append(r.Channels, c)
}
