package state

import (
	"bytes"
	"slices"
	"strings"
)

// Does says what a text may do to the session it runs in.
type Does uint16

// What it may do.
const (
	Sets         Does = 1 << iota // gives settings another value: Report.Names
	Resets                        // leads some settings back to the values of the login
	ResetsAll                     // leads all back
	Keeps                         // leaves something in the server that cannot go elsewhere
	Frees                         // removes such things
	Listens                       // LISTEN, UNLISTEN: Report.Channels
	Hidden                        // runs what cannot be seen here
	Sticks                        // does what cannot be asked for, nor undone but by closing the connection
	Sequences                     // asks for the last value that this session had of a sequence
	Leaves                        // plainly Keeps something beyond its transaction, if it succeeds
	Reinterprets                  // changes how the server reads later texts, by settings or definitions, perhaps only until the transaction ends
	TooLong                       // was not read
	Clears                        // drops all prepared statements
)

// Report is what Read has found. It is not changed any more.
type Report struct {
	Does       Does
	Statements int       // that are not empty
	Names      []string  // of settings, in lower case
	Functions  []string  // called and not built in, without their schemas
	Parameters []int     // $n whose values are names of settings
	Locals     []int     // the same for settings that last as long as the transaction
	Drops      string    // the name in a text that is one DEALLOCATE
	Channels   []Channel // of LISTEN and UNLISTEN, in order
}

// May reports whether the text may do any of d. r may be nil.
func (r *Report) May(d Does) bool { return r != nil && r.Does&d != 0 }

// Channel is a LISTEN or UNLISTEN in the text from Start to End, which is behind its semicolon if it has one. An UNLISTEN
// with an empty Name is UNLISTEN *.
type Channel struct {
	Name       string
	Unlisten   bool
	Start, End int
}

// MaxRead is how long a text may be that is read. To ask the server costs less than to read more.
const MaxRead = 256 << 10

// anything is what a text may do that cannot be read for certain.
const anything = Hidden | Keeps | Reinterprets | Clears

var unread = &Report{Does: anything | TooLong}

// Unread is the report on what is too long, or not there as a whole.
func Unread() *Report { return unread }

// Read reports what running sql may do to its session; nil: nothing that outlives the transaction. A zero byte ends the text.
func Read(sql []byte) *Report {
	if n := bytes.IndexByte(sql, 0); n >= 0 {
		sql = sql[:n]
	}
	switch {
	case harmless(sql):
		return nil
	case len(sql) > MaxRead:
		return unread
	}
	r := reader{lexer: lexer{sql: sql}}
	for r.statement() {
	}
	if r.unsure {
		r.Does |= anything
	}
	if r.Does == 0 && r.Locals == nil {
		return nil
	}
	report := r.Report
	if r.Does&Frees != 0 {
		report.Drops = Deallocates(sql)
	}
	return &report
}

// Deallocates returns the name in a text that is DEALLOCATE of one statement and nothing else, "" for any other. A zero byte ends
// the text.
func Deallocates(sql []byte) string {
	if n := bytes.IndexByte(sql, 0); n >= 0 {
		sql = sql[:n]
	}
	r := reader{lexer: lexer{sql: sql}}
	if !r.is(r.next(), "deallocate") {
		return ""
	}
	name := r.next()
	if r.is(name, "prepare") {
		if next := r.next(); next.kind == word || next.kind == quoted {
			name = next
		}
	}
	t := r.next()
	if t.kind == sign && t.sign == ';' {
		t = r.next()
	}
	if t.kind != end || r.unsure || name.kind != word && name.kind != quoted || r.is(name, "all", "prepare") {
		return ""
	}
	return r.identifier(name)
}

// is compares a word with a name in lower case.
func is(word []byte, name string) bool {
	if len(word) != len(name) {
		return false
	}
	for i, c := range word {
		if c != name[i] && (c|0x20 != name[i] || c < 'A' || c > 'Z') {
			return false
		}
	}
	return true
}

// reader reads one text.
type reader struct {
	lexer
	Report
	ahead int // bytes that setConfig has read ahead
}

func (r *reader) is(t token, names ...string) bool {
	return t.kind == word && slices.ContainsFunc(names, func(name string) bool { return is(r.sql[t.start:t.end], name) })
}

// lookedInto begin statements that do nothing to a session themselves; what they call is looked at.
var lookedInto = keywords(`select insert update delete merge with values table begin start commit end rollback abort savepoint
	release show fetch move notify lock truncate vacuum analyze analyse checkpoint reindex cluster comment grant revoke refresh explain
	copy import security reassign alter`)

// defining begin statements that may change what a name in a later text stands for.
var defining = keywords(`create alter drop grant revoke import reassign discard do`)

// statement reads one, with its semicolon; false at the end of the text.
func (r *reader) statement() bool {
	t := r.next()
	if t.kind == end {
		return false
	}
	if t.kind == sign && t.sign == ';' {
		return true
	}
	r.Statements++
	if r.in(t, defining) {
		r.Does |= Reinterprets
	}
	switch {
	case r.is(t, "set"):
		r.set()
	case r.is(t, "reset"):
		r.reset(r.next())
	case r.is(t, "discard"):
		if r.is(r.next(), "all") {
			r.Does |= ResetsAll | Clears
		}
		r.Does |= Frees
	case r.is(t, "listen", "unlisten"):
		r.listen(t)
		return true
	case r.is(t, "create"):
		r.Does |= Keeps
		if r.temporary() {
			r.Does |= Leaves
		}
	case r.is(t, "drop", "close", "deallocate"):
		r.Does |= Frees
		if r.is(t, "deallocate") {
			r.deallocate()
		}
	case r.is(t, "prepare"):
		if next := r.next(); !r.is(next, "transaction") {
			r.Does |= Keeps | Leaves
			r.pass() // a name may have types behind it
			return true
		}
	case r.is(t, "declare"): // WITH HOLD is looked for below
	case r.is(t, "load"):
		r.Does |= Sticks
	case r.is(t, "do"):
		r.Does |= Hidden | Keeps
		r.block()
		return true
	case t.kind == sign && t.sign == '(', r.in(t, lookedInto):
		r.calls(t)
		return true
	default: // CALL, EXECUTE, and what is not known
		r.Does |= Hidden | Keeps
	}
	r.calls(token{})
	return true
}

// SharedPrefix begins the names under which servers know the prepared statements that clients share.
const SharedPrefix = "fencepost_"

// deallocate looks ahead for what follows DEALLOCATE.
func (r *reader) deallocate() {
	ahead := r.lexer
	t := ahead.next()
	if r.is(t, "prepare") {
		t = ahead.next()
	}
	if r.is(t, "all") {
		r.Does |= Clears
	} else if strings.HasPrefix(r.identifier(t), SharedPrefix) {
		r.Does |= Keeps // the question counts the shared statements
	}
}

// temporary looks ahead for what follows CREATE: a temporary object that outlives its transaction.
func (r *reader) temporary() bool {
	ahead := reader{lexer: r.lexer}
	t := ahead.next()
	if ahead.is(t, "local", "global") {
		t = ahead.next()
	}
	if !ahead.is(t, "temp", "temporary") {
		return false
	}
	for last := t; ; last = t {
		t = ahead.next()
		if t.kind == end || t.kind == sign && t.sign == ';' {
			return true
		}
		if ahead.is(t, "drop") && ahead.is(last, "commit") {
			return false
		}
	}
}

func (r *reader) reset(what token) {
	if r.is(what, "all") {
		r.Does |= ResetsAll
	} else {
		r.Does |= Resets
	}
}

// pass passes over the rest of the statement.
func (r *reader) pass() {
	for {
		if t := r.next(); t.kind == end || t.kind == sign && t.sign == ';' {
			return
		}
	}
}

// listen reads the channel of a LISTEN or UNLISTEN.
func (r *reader) listen(t token) {
	c := Channel{Unlisten: r.is(t, "unlisten"), Start: t.start}
	if name := r.next(); name.kind == word || name.kind == quoted {
		c.Name = r.identifier(name)
	} else if !c.Unlisten || name.sign != '*' {
		r.unsure = true
	}
	if t := r.next(); t.kind != end && (t.kind != sign || t.sign != ';') {
		r.unsure = true // no server takes it
		r.pass()
	}
	c.End = r.at
	r.Does |= Listens
	r.Channels = append(r.Channels, c)
}

// maxName is NAMEDATALEN less the zero byte: PostgreSQL cuts names there.
const maxName = 63

// identifier is a name as PostgreSQL takes it. Folding is that of ASCII: outside of it, it depends on the server's encoding.
func (r *reader) identifier(t token) string {
	name := r.sql[t.start:t.end]
	if t.kind == quoted {
		name = bytes.ReplaceAll(bytes.TrimSuffix(name[1:], []byte(`"`)), []byte(`""`), []byte(`"`))
	} else {
		name = lower(name)
	}
	if len(name) > maxName {
		name = cut(name)
	}
	return string(name)
}

func lower(name []byte) []byte {
	out := bytes.Clone(name)
	for i, c := range out {
		if c >= 'A' && c <= 'Z' {
			out[i] = c | 0x20
		}
	}
	return out
}

// cut shortens a name without splitting a character of UTF-8.
func cut(name []byte) []byte {
	n := maxName
	for n > 0 && name[n]&0xc0 == 0x80 {
		n--
	}
	return name[:n]
}

func (r *reader) name(name string) { r.Names = note(r.Names, name) }
