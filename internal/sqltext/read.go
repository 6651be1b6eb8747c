package sqltext

import (
	"math"
	"slices"
)

// Read returns the facts of a text, which a zero byte ends if it has one. names may be nil. It allocates only for a Report.
func Read(text []byte, names Mentions) Facts { return read(text, names, nil) }

func read(text []byte, names Mentions, m *Memory) Facts {
	l := Lex(text)
	f, ok := quick(l)
	if ok && names == nil {
		return f
	}
	r := reader{Lexer: l, names: names, memory: m}
	switch {
	case len(l.text) > MaxRead:
		if r.Unsure = true; !ok {
			f = glance(l)
		}
	case ok:
		for r.next().Class != End {
		}
	default:
		f = r.read()
	}
	if r.Unsure && names != nil {
		names.Mention(Mention{Anything: true})
	}
	return f
}

// ReadPrepared is Read for a statement that is kept, for which it pays to find out whether it is Steady.
func ReadPrepared(text []byte, names Mentions) Facts {
	f := Read(text, names)
	if steady(Lex(text)) {
		f.Traits |= Steady
	}
	return f
}

// ReadLong is ReadPrepared for a text above MaxRead. It takes long, and spares ReadCourse another pass over the text.
func ReadLong(text []byte) Facts {
	f := ReadPrepared(text, nil)
	var search SetSearch
	if search.Add(text); len(search.Custom) > 0 && f.Session != nil {
		report := *f.Session
		report.Names = slices.Concat(report.Names, search.Custom)
		f.Session = &report
	}
	course := ReadCourse(text, f)
	if course.Locks || course.Shares || course.Primary {
		f.Traits |= NeedsPrimary
	}
	if !course.Begins && !course.Ends && !course.Outlives {
		f.Traits |= HasPlainCourse
	}
	return f
}

// ReadBeginning is Read for a text whose rest is yet to come: Unread, but for SetsTarget, CommitsInSteps and SetsUnread. Its cost is bounded.
func ReadBeginning(text []byte) Facts {
	beginning := Lex(text[:min(len(text), 4<<10)])
	f, seen := Unread(), glance(beginning)
	f.Session = seen.Session
	beginning.Next()
	if isCutOff := beginning.Next().Class == End; isCutOff {
		f.Session = unreadSet
	}
	f.Traits |= seen.Traits & (SetsTarget | CommitsInSteps)
	return f
}

// reader reads one text.
type reader struct {
	Lexer
	Report
	traits Traits
	memory *Memory // may be nil

	names   Mentions
	pending Mention // waits for the token behind it
	waits   bool
	dotted  bool // the last token was a dot
}

// next is Next for what is read once, and may be an object's name.
func (r *reader) next() Token {
	t := r.Next()
	if r.names == nil {
		return t
	}
	if r.waits {
		r.pending.Called = t.Sign == '('
		r.names.Mention(r.pending)
	}
	if r.waits = t.IsName() || t.Class == Operator; r.waits {
		h, isASCII := r.Hash(t)
		r.pending = Mention{Hash: h, Operator: t.Class == Operator, Qualified: r.dotted, NonASCII: !isASCII}
	}
	r.dotted = t.Sign == '.'
	return t
}

func (r *reader) read() Facts {
	f := Facts{Kind: Empty, Block: Nothing}
	for head := r.next(); head.Class != End; head = r.next() {
		if head.Sign == ';' {
			continue
		}
		one := classify(r.Lexer, head)
		if f.Statements > 0 {
			one.Traits &^= EndsFirst | Rewinds
		}
		if followsCommit := f.Block == MayCommit; followsCommit || !one.Is(Plain) && commitsInSteps(r.Lexer, head) {
			one.Traits |= CommitsInSteps
		}
		f.Kind, f.Block, f.Traits = f.Kind.Then(one.Kind), f.Block.Then(one.Block), f.Traits|one.Traits
		if f.Statements < math.MaxUint16 {
			f.Statements++
		}
		r.statement(head, one.Is(Defines))
	}
	if f.Traits |= r.traits; f.Statements > 1 {
		f.Traits &^= Plain | Borrows
	}
	if r.Unsure {
		f = doubted(f, r.text)
		r.Does |= anything
	}
	if r.Unsure || f.Statements > 1 {
		if r.Drops != nil {
			r.Does |= DropsSome
		}
		r.Executes = ""
	}
	if r.Unsure {
		r.Drops = nil
	}
	if r.Does&(Hidden|Keeps|Calls) != 0 && mayNameSequences(r.text) {
		r.Does |= Sequences
	}
	if r.Does != 0 || r.Locals != nil || r.Signals {
		f.Session = r.memory.report(&r.Report)
	}
	return f
}

// mayNameSequences looks for currval and lastval in strings as well.
func mayNameSequences(text []byte) bool { return contains(text, "rrva") || contains(text, "stva") }

// glance reads no more than the beginning of a text.
func glance(l Lexer) Facts {
	r := reader{Lexer: l}
	head := r.Next()
	f := classify(r.Lexer, head)
	f.Session = unread
	if isOrdinary := f.Kind == Select || f.Is(WritesRows); !isOrdinary {
		f.Traits |= CommitsInSteps
	}
	isSet := r.Is(head, "set") && !r.Is(r.Peek(), transientSets...)
	if isSet || head.Sign == ';' || r.Is(head, "load") {
		f.Session = unreadSet
	}
	if r.Is(head, "set") {
		r.set(head)
	}
	f.Traits |= r.traits
	return doubted(f, l.text)
}

// doubted is what remains of the facts of a text that was not read for certain. No encoding has a semicolon as part of a character, so
// without one the first word still says what the statement is.
func doubted(f Facts, text []byte) Facts {
	if !single(text) || f.Block != Stays || f.Kind == Begin {
		f.Kind, f.Block, f.Traits = Opaque, MayCommit, f.Traits&^(Plain|Borrows)
	}
	if !f.Is(Plain) || f.Kind == Select && contains(text, "into") {
		f.Traits |= Defines
	}
	return f
}

// classify returns what the first words of a statement say. l is behind head.
func classify(l Lexer, head Token) Facts {
	f := Facts{Kind: Write, Block: Stays, Statements: 1}
	var b NameBuffer
	if head.Sign == '(' {
		f.Kind = Select
		return f
	} else if head.Class != Word {
		return Facts{Statements: 1}
	}
	switch string(l.Name(&b, head)) {
	case "select", "values", "table", "with":
		f.Kind, f.Traits = Select, Plain
	case "insert", "update", "delete", "merge":
		f.Traits = Plain | WritesRows
	case "copy":
		f.Traits = WritesRows
	case "show":
		f.Kind = Show
	case "set", "reset", "discard":
		f.Kind = Set
	case "fetch", "execute":
		f.Traits = Borrows
	case "create", "alter", "drop", "grant", "revoke", "import", "reassign", "do":
		f.Traits = Defines
	case "begin", "start":
		f.Kind = Begin
		for t := l.Next(); !t.Ends(); t = l.Next() {
			if l.Is(t, "repeatable", "serializable") {
				f.Traits = Snapshot
			}
		}
	case "prepare":
		if l.Is(l.Next(), "transaction") {
			f.Kind, f.Block, f.Traits = Opaque, MayCommit, EndsFirst
		}
	case "commit", "end":
		f.Kind, f.Block, f.Traits = l.ending(Commit), MayCommit, EndsFirst
	case "rollback", "abort":
		if f.Kind, f.Traits = l.ending(Rollback), Rewinds; f.Kind != Write {
			f.Block, f.Traits = RollsBack, EndsFirst
		}
	}
	return f
}

// ending reads what follows COMMIT or ROLLBACK. It returns alone if that ends the block and does nothing else.
func (l *Lexer) ending(alone Kind) Kind {
	t := l.Next()
	if l.Is(t, "work", "transaction") {
		t = l.Next()
	}
	switch {
	case l.Is(t, "to"): // a savepoint
		return Write
	case t.Ends(), l.Is(t, "and") && l.Is(l.Next(), "no") && l.Is(l.Next(), "chain") && l.Next().Ends():
		return alone
	}
	return Opaque
}

// MayNameAdvisoryLock reports whether a text may have the name of a function that takes one for the session, also inside of a string.
func MayNameAdvisoryLock(text []byte) bool { return contains(text, "advi") && !contains(text, "xact") }
