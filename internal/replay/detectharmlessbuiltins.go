package replay

import (
	"strings"

	"fencepost/internal/catalog"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// This file recognises a transaction that has used only built-in functions which cannot write, such as a health check. Such a transaction
// has had no effect, even if it cannot be sent again. Unlike a Proof, the check needs neither a server nor the session's settings.

// HarmlessBuiltinsTransaction describes a transaction that has used only built-in functions which cannot write, unless a user's object has the
// same name as one of them.
type HarmlessBuiltinsTransaction struct {
	// Names are the names that catalog.UsesOnlyReadOnlyBuiltins has found. HasNoNameClash is true if, as far as is known, no user's object
	// has any of these names.
	Names          []string
	HasNoNameClash bool
	// OutcomeIfNoClash replaces the outcome Unknown if no user's object has any of the Names.
	OutcomeIfNoClash Outcome
}

// CheckOnlyHarmlessBuiltins checks whether the messages from Journal.CurrentTransaction use only built-in functions that cannot write. It returns
// nil if they may do anything else. preparedText returns the current text of one of the client's prepared statements, or nothing if the
// text is not known.
func CheckOnlyHarmlessBuiltins(sent []byte, preparedText func(name []byte) []byte) *HarmlessBuiltinsTransaction {
	finder := builtinsChecker{preparedText: preparedText, parsedInBatch: map[string]bool{}, lookedUp: map[string]bool{}}
	for len(sent) > 0 {
		m, hasHeader := request.FirstMessage(sent)
		if !hasHeader || !m.IsComplete() || !finder.allows(m) {
			return nil
		}
		sent = sent[m.Len():]
	}
	return &HarmlessBuiltinsTransaction{Names: finder.names, HasNoNameClash: len(finder.names) == 0, OutcomeIfNoClash: NoEffect}
}

type builtinsChecker struct {
	preparedText func(name []byte) []byte
	names        []string
	// parsedInBatch has the names of the statements that were parsed in the current batch. A Bind of such a name certainly gets the text of
	// that Parse, because the server skips the Bind if the Parse fails.
	parsedInBatch map[string]bool
	// lookedUp has the names that were passed to preparedText. If a later Parse redefines such a name, preparedText may have returned a
	// different text from the one that was bound.
	lookedUp map[string]bool
}

func (f *builtinsChecker) allows(m request.Message) bool {
	switch m.Type {
	case wire.MsgQuery:
		clear(f.parsedInBatch)
		return f.allowsSQL(m.SQLText())
	case wire.MsgSync:
		clear(f.parsedInBatch)
		return true
	case wire.MsgParse:
		parse, isValid := m.AsParse()
		name := string(parse.Name)
		f.parsedInBatch[name] = true
		return isValid && !f.lookedUp[name] && f.allowsPrepared(parse.Text)
	case wire.MsgBind:
		bind, isValid := m.AsBind()
		return isValid && f.allowsBind(request.TruncateName(bind.Statement))
	case wire.MsgDescribe, wire.MsgExecute, wire.MsgClose, wire.MsgFlush:
		// A portal that is older than the transaction can only be a cursor WITH HOLD, whose rows are already stored.
		return true
	}
	return false
}

func (f *builtinsChecker) allowsBind(name []byte) bool {
	if f.parsedInBatch[string(name)] {
		return true
	}
	f.lookedUp[string(name)] = true
	text := f.preparedText(name)
	return len(text) > 0 && len(text) <= sqltext.MaxAnalyzedBytes && f.allowsPrepared(text)
}

func (f *builtinsChecker) allowsPrepared(text []byte) bool {
	for oid := range request.ParameterTypes(text) {
		if oid >= firstUserOID { // A user's type may be a domain with a CHECK constraint.
			return false
		}
	}
	return f.allowsSQL(text)
}

func (f *builtinsChecker) allowsSQL(text []byte) bool {
	names, isAllowed := catalog.UsesOnlyReadOnlyBuiltins(text)
	f.names = append(f.names, names...)
	return isAllowed
}

// NameClashQuery returns a Query message that looks in all schemas for users' functions, operators and types with the given names. Pass its
// answers to NameClashReason. The names must come from HarmlessBuiltinsTransaction.Names, which have no quotes, commas or spaces.
func NameClashQuery(names []string) []byte {
	const query = `SELECT count(*), min(name::text) FROM (SELECT oid, proname FROM pg_proc UNION ALL SELECT oid, oprname FROM pg_operator
		UNION ALL SELECT oid, typname FROM pg_type) AS objects (oid, name) WHERE oid >= 16384 AND name = ANY ($names)`
	array := `'{"` + strings.Join(names, `","`) + `"}'::name[]`
	return wire.AppendQuery(nil, LookUp+strings.Replace(query, "$names", array, 1)+";ROLLBACK")
}

// NameClashReason returns "" if the answers to NameClashQuery show that no user's object has any of the names. Otherwise it says why a
// clash cannot be ruled out.
func NameClashReason(answers []byte) string {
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
