package catalog

import (
	"fencepost/internal/sqltext"
)

// analyzeFirstWord handles t, the first word of a statement. The parameter text is the word's builtinWord.keyword, or empty if it has none.
func (r *sqlAnalyzer) analyzeFirstWord(text string, n hashedName, t, next sqltext.Token) {
	switch {
	case r.inDeclare:
		if r.l.Is(next, "cursor", "scroll", "no") {
			r.cursors = append(r.cursors, n.hash)
		}
		return
	case r.isPLpgSQL && (next.Char == ':' || next.Char == '=' || next.Char == '[' || next.Char == '.'):
		return // an assignment to a variable
	case n.hash == anyName:
		r.addOpaqueCode("a command that is built at run time")
	case r.isPLpgSQL && r.l.Is(t, "commit"):
		r.addEffect(procedureCommits, "")
	case r.isClientSQL && r.l.Is(t, "call", "do"):
		r.addEffect(runsProcedure, "")
	}
	switch text {
	case "set", "reset":
		r.analyzeSet(t)
	case "show":
		r.addEffect(sessionDependent, "")
	case "listen":
		r.addEffect(ChangesSessionObjects, "LISTEN")
	case "unlisten":
		r.addEffect(RunsUnlisten|ChangesSessionObjects, "UNLISTEN")
	case "prepare", "deallocate":
		r.addEffect(ChangesSessionObjects|ChangesSQLPrepared, "PREPARE or DEALLOCATE")
	case "discard", "close":
		if text == "discard" || !r.isPLpgSQL {
			r.addEffect(ChangesSessionObjects, "DISCARD or CLOSE")
		}
	case "load":
		if r.isClientSQL { // The lease knows whether its server has preloaded the library.
			r.addEffect(hasExternalEffect, "")
		} else {
			r.addEffect(LeavesHiddenState|LeavesPrivateState|hasExternalEffect, "LOAD")
		}
	case "declare":
		r.inDeclare = r.isPLpgSQL
		r.started = !r.isPLpgSQL
	case "execute":
		r.analyzeExecute(t)
	case "do":
		r.analyzeDoBlock(t)
	case "explain":
		r.kind = explainCommand
	case "copy":
		if !r.isCopyWithClient(t) {
			r.addEffect(hasExternalEffect, "")
		}
		if next.Char != '(' {
			r.kind = copyCommand
			r.nextNameUses = useRead.asSet()
		}
	case "truncate":
		r.kind = truncateCommand
		r.nextNameUses = useTruncate.asSet()
	default:
		r.analyzeUtility(text, t, next)
	}
}

// analyzeUtility handles the first word of DDL and of similar utility commands.
func (r *sqlAnalyzer) analyzeUtility(text string, t, next sqltext.Token) {
	switch text {
	case "create":
		r.analyzeCreate(t)
	case "alter", "import":
		r.kind = ddlCommand
		if r.l.Is(next, "function", "procedure", "routine", "policy", "role", "user", "database", "system") {
			r.kind = inertCommand
		}
		r.addEffect(effectsOfAlter(r.lexerAfter(t)), "DDL")
		if r.l.Is(next, "extension") {
			r.addOpaqueCode("an extension's script")
		}
	case "drop":
		// Dropping a relation or a temporary object does not count as RunsDDL. A relation that is gone has no side effects, and temporary
		// objects are dropped too often to fetch the catalog each time.
		r.kind = inertCommand
		r.addEffect(ChangesSessionObjects, "DROP")
		isRelation := r.l.Is(next, "table", "index", "view", "sequence", "materialized", "statistics")
		if !isRelation && !hasTempSchemaName(r.lexerAfter(next)) {
			r.addEffect(RunsDDL, "DDL")
		}
	case "grant", "revoke", "comment", "security", "reassign":
		r.kind = inertCommand
	case "refresh":
		r.nextNameUses = useRefresh.asSet()
	case "vacuum", "analyze", "analyse", "cluster", "repack", "reindex":
		r.kind = inertCommand
		r.addNameUse(hashedName{hash: anyName}, useChecksAndIndexes.asSet())
		if text != "reindex" {
			return
		}
	default:
		return
	}
	r.addNameUse(hashedName{hash: eventTriggersName}, useDDL.asSet())
}

// analyzeCreate looks ahead to find out what kind of object a CREATE makes, and records the effects.
func (r *sqlAnalyzer) analyzeCreate(t sqltext.Token) {
	l, temporary := r.lexerAfter(t), false
	for t = l.Next(); l.Is(t, "or", "replace", "global", "local", "temp", "temporary", "unlogged", "unique", "recursive"); t = l.Next() {
		temporary = temporary || l.Is(t, "temp", "temporary")
	}
	r.kind = ddlCommand
	if l.Is(t, "index") && isColumnsOnlyIndex(l) {
		return
	}
	temporary = temporary || hasTempSchemaName(l)
	if temporary {
		r.addEffect(ChangesSessionObjects, "a temporary object")
	} else {
		r.addEffect(ChangesSessionObjects|RunsDDL, "DDL") // search_path may make it temporary
	}
	if l.Is(t, "function", "procedure", "foreign") { // The transaction may use the new object, and after a rollback no catalog shows what it was.
		r.addEffect(hasExternalEffect, "")
	}
	switch {
	case l.Is(t, "extension"):
		r.addOpaqueCode("an extension's script")
	case temporary && l.Is(t, "function", "procedure"):
		// No catalog fetch will see a temporary function, so the effects of its body are attributed to the CREATE.
		parts, _ := r.splitTopLevel(t.End, func(*sqltext.Lexer, sqltext.Token) bool { return false })
		if parts == nil {
			r.addEffect(LeavesHiddenState|LeavesPrivateState, "SQL that takes too long to analyze")
			return
		}
		l = r.lexerForSpan(parts[0])
		for t = l.Next(); t.Class != sqltext.EndOfText; t = l.Next() {
			if t.Class == sqltext.String {
				r.analyzeNestedSQL(l.AppendUnquoted(nil, t), true, false)
			}
		}
	case !temporary && l.Is(t, "function", "procedure", "view", "policy", "rule", "aggregate", "operator", "cast", "role", "user", "database"):
		r.kind = inertCommand
	}
}

// hasTempSchemaName reports whether the name of the object in a CREATE or DROP is qualified with the temporary schema. l is positioned just
// after the kind of object.
func hasTempSchemaName(l sqltext.Lexer) bool {
	first := l.Next()
	for l.Is(first, "if", "not", "exists") {
		first = l.Next()
	}
	return isTempSchema(&l, first) && l.Next().Char == '.'
}

// analyzeKeyword handles a keyword at any place in a statement.
func (r *sqlAnalyzer) analyzeKeyword(text string, t, next sqltext.Token) {
	if r.isPLpgSQL {
		r.analyzePLpgSQLKeyword(text, t)
	}
	switch text {
	case "insert":
		if r.l.Is(next, "into") {
			r.nextNameUses = useInsert.asSet()
		}
	case "merge":
		if r.l.Is(next, "into") {
			r.nextNameUses = useInsert.asSet() | useUpdate.asSet() | useDelete.asSet()
		}
	case "delete":
		if r.l.Is(next, "from") {
			r.nextNameUses = useDelete.asSet()
		}
	case "update":
		if r.l.Is(r.last, "do") {
			r.addTargetUse(useUpdate)
		} else if next.IsName() && !r.l.Is(next, "from", "into") {
			r.nextNameUses = useUpdate.asSet()
		}
	case "default":
		r.addTargetUse(useDefaults)
	case "select", "perform", "values":
		r.selectLevels |= r.depthBit()
	case "from":
		if r.kind == copyCommand && r.depth == 0 {
			r.addTargetUse(useInsert)
		}
		if !r.l.Is(r.last, "distinct") {
			r.fromLevels |= r.selectLevels & r.depthBit()
		} else {
			r.distinctFromOffset = t.Start
		}
	case "distinct":
		r.operandMayFollow = r.operandMayFollow || r.l.Is(next, "on")
	case "operator":
		r.operandMayFollow = r.operandMayFollow || next.Char == '('
	case "table", "current_user":
		r.addEffect(sessionDependent, "")
	case "where", "group", "having", "order", "limit", "union", "intersect", "except":
		if !r.l.Is(r.last, "within") {
			r.fromLevels &^= r.depthBit()
		}
	case "treat":
		r.sawTreat = r.sawTreat || next.Char == '('
	case "hold":
		if r.l.Is(r.last, "with") {
			r.addEffect(ChangesSessionObjects, "a cursor WITH HOLD")
		}
	case "into":
		r.analyzeSelectInto(next)
	case "create", "refresh", "execute":
		if r.kind == explainCommand || text == "execute" && r.l.Is(r.last, "as") && r.kind == ddlCommand {
			r.kind = plainCommand
			r.analyzeSubstatement(text, t, next)
		}
	}
}

// analyzeSubstatement handles the first word of a statement that is part of another, as in EXPLAIN or in CREATE TABLE … AS EXECUTE.
func (r *sqlAnalyzer) analyzeSubstatement(text string, t, next sqltext.Token) {
	if text == "execute" {
		r.addOpaqueCode("a prepared statement")
	} else {
		r.analyzeUtility(text, t, next)
	}
}

// analyzeSelectInto records that SELECT INTO creates a table. In PL/pgSQL, INTO creates none.
func (r *sqlAnalyzer) analyzeSelectInto(next sqltext.Token) {
	if r.isPLpgSQL {
		return
	}
	if r.l.Is(next, "temp", "temporary", "local", "global") || isTempSchema(&r.l, next) {
		r.addEffect(ChangesSessionObjects, "a temporary object")
	} else {
		r.addEffect(ChangesSessionObjects|RunsDDL, "DDL")
	}
	r.addNameUse(hashedName{hash: eventTriggersName}, useDDL.asSet())
}

// analyzePLpgSQLKeyword finds the places where a PL/pgSQL statement begins without a preceding semicolon. It also finds an EXECUTE that is
// not the first word of its statement.
func (r *sqlAnalyzer) analyzePLpgSQLKeyword(text string, t sqltext.Token) {
	if r.depth != 0 || r.l.Is(r.last, "as") {
		return
	}
	switch text {
	case "declare":
		if !r.sawBegin { // a DECLARE after compiler options such as #variable_conflict
			r.inDeclare = true
			r.started = false
		}
	case "begin":
		r.sawBegin = true
		r.inDeclare = false
		r.started = false
	case "case":
		if r.startOffset != t.Start {
			r.openCases++
		}
	case "end":
		r.openCases = max(r.openCases-1, 0)
	case "then", "else", "loop":
		if r.openCases == 0 && !r.inDeclare {
			r.started = false
			r.fromLevels = 0
			r.selectLevels = 0
			r.ctes = nil
		}
	case "execute":
		if r.l.Is(r.last, "query", "in", "for") {
			r.analyzeExecute(t)
		}
	}
}

// analyzeDoBlock analyses the body of a DO statement in the language that the statement names.
func (r *sqlAnalyzer) analyzeDoBlock(t sqltext.Token) {
	l, language := r.lexerAfter(t), "plpgsql"
	var body []byte
	for range 2 {
		t = l.Next()
		if t.Class == sqltext.String {
			body = l.AppendUnquoted(nil, t)
		} else if !l.Is(t, "language") {
			break
		} else if t = l.Next(); t.IsName() {
			language = l.Identifier(t)
		} else {
			language = string(l.AppendUnquoted(nil, t))
		}
	}
	switch {
	case body == nil:
	case language == "plpgsql":
		r.analyzeNestedSQL(body, true, false)
	default:
		in := sqlAnalyzer{c: r.c, body: r.body, sourceText: sourceText{l: sqltext.NewLexer(body)}}
		in.analyzeOtherLanguage(language)
		r.Merge(in.SideEffects)
	}
	if r.isClientSQL && r.Flags&RunsOpaqueCode != 0 {
		r.Flags |= RunsDDL // A DO with code that cannot be analysed may run DDL, as it does in migrations.
	}
}
