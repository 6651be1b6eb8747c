package replay

import (
	"strings"

	"fencepost/internal/catalog"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// A Proof needs a server and the session's settings. This file needs neither to recognise a transaction that has used nothing but built-in
// functions which cannot write, such as a health check. Such a transaction has had no effect, even where it cannot be sent again.

// Builtins describes such a transaction.
type Builtins struct {
	// Names are those of catalog.BuiltinsOnly. AreUnique says that, as far as is known, no user's object has one of them.
	Names     []string
	AreUnique bool
	// Outcome takes the place of Unknown if the names are unique.
	Outcome Outcome
}

// FindBuiltins reads the messages of Journal.Transaction. It returns nil if they may do anything else. preparedText returns the
// present text of one of the client's prepared statements, or nothing if that is not known.
func FindBuiltins(sent []byte, preparedText func(name []byte) []byte) *Builtins {
	finder := builtinFinder{preparedText: preparedText, parsedInBatch: map[string]bool{}, lookedUp: map[string]bool{}}
	for len(sent) > 0 {
		m, hasHeader := request.First(sent)
		if !hasHeader || !m.IsWhole() || !finder.allows(m) {
			return nil
		}
		sent = sent[m.Len():]
	}
	return &Builtins{Names: finder.names, AreUnique: len(finder.names) == 0, Outcome: NoEffect}
}

type builtinFinder struct {
	preparedText func(name []byte) []byte
	names        []string
	// parsedInBatch are the statements that a Bind certainly gets from a Parse among the messages. It is skipped if that Parse fails.
	parsedInBatch map[string]bool
	// lookedUp are those for which preparedText was asked. After a Parse of one of them, that may not be the text that was bound.
	lookedUp map[string]bool
}

func (f *builtinFinder) allows(m request.Message) bool {
	switch m.Type {
	case wire.MsgQuery:
		clear(f.parsedInBatch)
		return f.allowsSQL(m.Text())
	case wire.MsgSync:
		clear(f.parsedInBatch)
		return true
	case wire.MsgParse:
		parse, isValid := m.Parse()
		name := string(parse.Name)
		f.parsedInBatch[name] = true
		return isValid && !f.lookedUp[name] && f.allowsPrepared(parse.Text)
	case wire.MsgBind:
		bind, isValid := m.Bind()
		return isValid && f.allowsBind(request.Significant(bind.Statement))
	case wire.MsgDescribe, wire.MsgExecute, wire.MsgClose, wire.MsgFlush:
		// The only portals that are older than the transaction are those of held cursors, whose rows are stored.
		return true
	}
	return false
}

func (f *builtinFinder) allowsBind(name []byte) bool {
	if f.parsedInBatch[string(name)] {
		return true
	}
	f.lookedUp[string(name)] = true
	text := f.preparedText(name)
	return len(text) > 0 && len(text) <= sqltext.MaxRead && f.allowsPrepared(text)
}

func (f *builtinFinder) allowsPrepared(text []byte) bool {
	for oid := range request.ParameterTypes(text) {
		if oid >= firstUserOID { // It may be a domain with a CHECK.
			return false
		}
	}
	return f.allowsSQL(text)
}

func (f *builtinFinder) allowsSQL(text []byte) bool {
	names, isAllowed := catalog.BuiltinsOnly(text)
	f.names = append(f.names, names...)
	return isAllowed
}

// NamesQuery returns a Query that looks for users' objects with these names, in all schemas. Its answer is for ObjectionToNames.
// The names are those of Builtins, so they have no quotes, commas or spaces.
func NamesQuery(names []string) []byte {
	const query = `SELECT count(*), min(name::text) FROM (SELECT oid, proname FROM pg_proc UNION ALL SELECT oid, oprname FROM pg_operator
		UNION ALL SELECT oid, typname FROM pg_type) AS objects (oid, name) WHERE oid >= 16384 AND name = ANY ($names)`
	array := `'{"` + strings.Join(names, `","`) + `"}'::name[]`
	return wire.AppendQuery(nil, LookUp+strings.Replace(query, "$names", array, 1)+";ROLLBACK")
}

// ObjectionToNames returns "" if the answers to NamesQuery show that no user's object has one of the names.
func ObjectionToNames(answers []byte) string {
	rows := wire.Rows(answers)
	if len(rows) == 0 {
		return "the analysis is incomplete"
	}
	switch last := rows[len(rows)-1]; {
	case len(last) != 2: // The query has failed, and the row is of an earlier statement.
		return "the analysis is incomplete"
	case string(last[0]) != "0":
		return "the database has its own function, operator or type named " + string(last[1])
	}
	return ""
}
