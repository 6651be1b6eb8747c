package request

import (
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
)

type messages = []pgproto3.FrontendMessage

func encode(all ...pgproto3.FrontendMessage) (p []byte) {
	for _, m := range all {
		p, _ = m.Encode(p)
	}
	return p
}

func message(m pgproto3.FrontendMessage) Message {
	first, _ := FirstMessage(encode(m))
	return first
}

func query(sql string) pgproto3.FrontendMessage { return &pgproto3.Query{String: sql} }

func parse(name, sql string) pgproto3.FrontendMessage { return &pgproto3.Parse{Name: name, Query: sql} }

func bind(portal, name string) pgproto3.FrontendMessage {
	return &pgproto3.Bind{DestinationPortal: portal, PreparedStatement: name}
}

func execute(portal string) pgproto3.FrontendMessage { return &pgproto3.Execute{Portal: portal} }

var sync = &pgproto3.Sync{}

// earlier are prepared statements, as SQL by name.
type earlier map[string]string

func (e earlier) HasText(name []byte) bool { return e[string(name)] != "" }

func (e earlier) AppendText(dst, name []byte) []byte {
	if !e.HasText(name) {
		return dst
	}
	return append(dst, e[string(name)]+"\x00\x00\x00"...)
}

func (e earlier) Facts(name []byte) sqltext.Facts {
	return sqltext.Analyze(e.AppendText(nil, name), nil)
}

func (e earlier) SideEffects(c *catalog.Catalog, name []byte) (catalog.SideEffects, bool) {
	return IndirectEffectsOf(c, e.AppendText(nil, name)), true
}

func TestEachBindFindsItsStatement(t *testing.T) {
	longName := strings.Repeat("n", 63)
	var manyParses messages
	for i := range 3 * maxSearchedParses {
		manyParses = append(manyParses, parse(fmt.Sprint("s", i), fmt.Sprint("SELECT ", i)), parse("", fmt.Sprint("VALUES (", i, ")")))
	}
	for name, c := range map[string]struct {
		sent messages
		want []string
	}{
		"a Query":             {messages{query("SELECT 1"), query("SELECT 2")}, []string{"SELECT 1"}},
		"all Parses in front": {messages{parse("a", "SELECT 1"), parse("b", "SELECT 2"), parse("", "SELECT 3"), bind("", "b"), bind("", "a"), bind("", "")}, []string{"SELECT 2", "SELECT 1", "SELECT 3"}},
		"the latest unnamed":  {messages{bind("", ""), parse("", "SELECT 1"), parse("", "SELECT 2"), bind("", "")}, []string{"TABLE unnamed", "SELECT 2"}},
		"an earlier request":  {messages{parse("a", "SELECT 1"), parse("b", "SELECT 2"), bind("", "old")}, []string{"TABLE old"}},
		"an unknown name":     {messages{bind("", "nobody")}, []string{""}},
		"names of 63 bytes":   {messages{parse(longName+"x", "SELECT 1"), bind("", longName+"y")}, []string{"SELECT 1"}},
		"nothing after Sync":  {messages{parse("", "SELECT 1"), sync, bind("", "")}, nil},
		"many Parses":         {append(manyParses, bind("", "s1"), bind("", "s40"), bind("", "")), []string{"SELECT 1", "SELECT 40", "VALUES (47)"}},
	} {
		reader := NewReader(maphash.MakeSeed())
		request := reader.Read(encode(c.sent...), earlier{"old": "TABLE old", "": "TABLE unnamed"}, nil)
		var got []string
		for i := range request.Statements {
			sql, _, _ := cutString(reader.StatementText(&request.Statements[i]))
			got = append(got, string(sql))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestReadsSequences(t *testing.T) {
	parses := messages{parse("a", "INSERT INTO t VALUES (1)"), parse("b", "SELECT lastval()"), parse("c", "SELECT 1")}
	for name, c := range map[string]struct {
		rest messages
		want bool
	}{
		"bound":                 {messages{bind("", "a"), bind("", "b"), bind("", "c"), sync}, true},
		"not bound":             {messages{bind("", "a"), bind("", "c"), sync}, false},
		"bound after the Flush": {messages{&pgproto3.Flush{}}, true},
	} {
		request := NewReader(maphash.MakeSeed()).Read(encode(slices.Concat(parses, c.rest)...), nil, nil)
		if got := request.MayCallCurrval(nil); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

// A Bind with long parameters is routed before all of it has arrived, and lastval() must find the client's value all the same.
func TestPartialBindReadsSequences(t *testing.T) {
	prepared := earlier{"reads": "SELECT lastval(), $1", "harmless": "SELECT $1"}
	for name, c := range map[string]struct {
		parses    messages
		statement string
		want      bool
	}{
		"parsed in this request":      {messages{parse("new", "SELECT lastval(), $1")}, "new", true},
		"prepared earlier":            {nil, "reads", true},
		"a statement that reads none": {nil, "harmless", false},
	} {
		longBind := encode(&pgproto3.Bind{PreparedStatement: c.statement, Parameters: [][]byte{make([]byte, 1000)}})
		request := NewReader(maphash.MakeSeed()).Read(slices.Concat(encode(c.parses...), longBind[:100]), prepared, nil)
		if got := request.MayCallCurrval(nil); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

func TestKindIsOpaqueUnlessCertain(t *testing.T) {
	read := messages{parse("", "SELECT 1"), bind("", ""), execute(""), sync}
	reader := NewReader(maphash.MakeSeed())
	if kind := reader.Read(encode(read...), nil, nil).Kind(); kind != sqltext.KindSelect {
		t.Errorf("a read has kind %d", kind)
	}
	for name, p := range map[string][]byte{
		"cut inside a message":   encode(read...)[:20],
		"an unknown statement":   encode(bind("", "s"), execute(""), sync),
		"an older portal":        encode(execute("c"), sync),
		"two Binds in a row":     encode(parse("", "SELECT 1"), bind("a", ""), bind("b", ""), execute("b"), sync),
		"a Query inside a batch": encode(parse("", "SELECT 1"), query("SELECT 1")),
		"a COMMIT never run":     encode(parse("", "COMMIT"), bind("", ""), sync),
		"a FunctionCall":         encode(&pgproto3.FunctionCall{Function: 1}),
	} {
		if kind := reader.Read(p, earlier{}, nil).Kind(); kind != sqltext.KindUnknown {
			t.Errorf("%s has kind %d", name, kind)
		}
	}
}

func TestReadAllocatesNothing(t *testing.T) {
	reader := NewReader(maphash.MakeSeed())
	p := encode(parse("a", "SELECT 1"), parse("", "UPDATE t SET n = 1"), bind("", "a"), execute(""), bind("", ""), execute(""), sync)
	if n := testing.AllocsPerRun(100, func() { reader.Read(p, nil, nil).IndirectSideEffects(nil) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

// A reader lives as long as its event loop, so it must not keep the memory of one client's huge statement.
func TestOnlyShortTextsKeepTheirMemory(t *testing.T) {
	var prepared PreparedStatements = earlier{"short": "SELECT 1", "huge": strings.Repeat(" ", 2*maxRetainedTextBytes)}
	reader := NewReader(maphash.MakeSeed())
	short := []byte("short")
	if n := testing.AllocsPerRun(100, func() { reader.PreparedText(prepared, short) }); n != 0 {
		t.Errorf("%v allocations for a short text", n)
	}
	reader.PreparedText(prepared, []byte("huge"))
	if kept := cap(reader.textBuffer); kept > maxRetainedTextBytes {
		t.Errorf("%d bytes are kept", kept)
	}
}

func TestRenamedBind(t *testing.T) {
	original := &pgproto3.Bind{DestinationPortal: "p", PreparedStatement: "old", Parameters: [][]byte{nil, []byte("two")}}
	whole := encode(original)
	m, _ := FirstMessage(whole)
	parts, _ := m.AsBind()
	if parts.Parameter(1) != nil || string(parts.Parameter(2)) != "two" || parts.Parameter(3) != nil {
		t.Errorf("the parameters are %q, %q and %q", parts.Parameter(1), parts.Parameter(2), parts.Parameter(3))
	}
	head, replaced := parts.AppendWithStatementName(nil, m, "a longer name")
	original.PreparedStatement = "a longer name"
	if got, want := slices.Concat(head, whole[replaced:]), encode(original); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// No bytes make a reader panic, or report more than it was given.
func FuzzRead(f *testing.F) {
	f.Add(encode(parse("a", "SELECT $1"), bind("p", "a"), execute("p"), &pgproto3.Close{ObjectType: 'S', Name: "a"}, sync))
	f.Add(encode(query("BEGIN")))
	f.Add([]byte("P\x00\x00\x00\x03B\x00\x00\x00\x04"))
	reader := NewReader(maphash.MakeSeed())
	f.Fuzz(func(t *testing.T, p []byte) {
		request := reader.Read(p, earlier{"a": "SELECT 1"}, nil)
		request.Kind()
		request.IndirectSideEffects(nil)
		if request.Len > len(p) || len(UpToFirstFlushPoint(p)) > len(p) {
			t.Errorf("a request of %d bytes in %d", request.Len, len(p))
		}
		reader.ReadBareTxnControl(p, earlier{"a": "BEGIN"})
		OnlyPrepares(p)
		m, _ := FirstMessage(p)
		m.AsDescribeOrClose()
		parts, _ := m.AsBind()
		parts.Parameter(2)
	})
}
