package catalog

import (
	"bytes"
	"slices"

	"fencepost/internal/sqltext"
)

// bodyAnalysis records the effects of a function's body or a stored expression, and the names and objects that it uses. It does not depend
// on the rest of the catalog, so it stays valid from one Fetch to the next.
type bodyAnalysis struct {
	flags EffectFlags
	// mayDependOnSettings says that the code uses a type or function that may depend on settings. It is ignored for an extension's function,
	// whose declared volatility is trusted.
	mayDependOnSettings bool
	reasons             []string
	changedSettings     []string // the settings that the code sets for the session
	resetSettings       *SettingsResetByCode
	guessedSettings     []string // strings that may be names of custom settings
	settingsRead        []string // the custom settings that the code reads
	settingsTested      []string // those of them whose absence makes a difference
	settingsCreated     []string // the custom settings that the code sets in any way
	// readsComputedSetting says that the code reads a setting whose name is not a constant.
	readsComputedSetting bool
	nameUses             []nameUse
	userCalls            []string // called names that are not built in; RunsOpaqueCode unless the catalog has them
	objectRefs           []objectRef
}

type nameUse struct {
	name sqltext.Hash
	uses useKindSet
}

// addEffect adds effects to the analysis. If any of them is among costlyEffects, the parameter why becomes one of the few reasons that the
// StatefulCode report shows. DDL in stored code counts as FunctionMayRunDDL.
func (c *bodyAnalysis) addEffect(does EffectFlags, why string) {
	const most = 4
	if does&(RunsDDL|AltersTable) != 0 {
		does = does&^(RunsDDL|AltersTable) | FunctionMayRunDDL
	}
	if does&costlyEffects != 0 && len(c.reasons) < most && !slices.Contains(c.reasons, why) {
		c.reasons = append(c.reasons, why)
	}
	c.flags |= does
}

// sqlAnalyzer analyses a text of SQL or PL/pgSQL in a single pass. If body is set, it records its findings there, and the names are
// resolved later. Otherwise it looks each name up in c at once, and collects the result in its own SideEffects.
type sqlAnalyzer struct {
	SideEffects
	c    *Catalog
	body *bodyAnalysis

	sourceText
	isClientSQL  bool // the text is the client's own, and not nested in it
	isPLpgSQL    bool
	isDynamicSQL bool // the text may contain computedPlaceholder
	nesting      int  // how deeply the text is nested in other texts

	last, beforeName    sqltext.Token // the previous token, and the token before the current qualified name
	sawBegin            bool          // the first BEGIN of PL/pgSQL has been seen
	inDeclare           bool          // between a DECLARE of PL/pgSQL and its BEGIN
	sawDDL              bool          // an earlier statement was DDL
	sawOpaqueDynamicSQL bool          // dynamic SQL that cannot be analysed has been seen
	cursors             []sqltext.Hash
	// sawAtTimeZone is set once AT TIME ZONE or a call of timezone() has been seen in a function's body.
	sawAtTimeZone bool
	statementState
}

// sourceText is the text that is being analysed, with the state needed to look ahead in it and to evaluate its string expressions.
type sourceText struct {
	l              sqltext.Lexer
	lookaheadBytes int // bytes that were scanned by looking ahead
	builtBytes     int // bytes of dynamic SQL that were built from the text
	// constants has the PL/pgSQL variables whose value is known. It is nil until an expression names a variable.
	constants map[sqltext.Hash]declaredConstant
}

// statementState is the part of a sqlAnalyzer that is reset at each semicolon.
type statementState struct {
	kind               commandKind
	started            bool // the statement's first word has been seen
	startOffset        int  // the offset of that first word
	inLabel            bool // within a << label >>
	operandMayFollow   bool // an expression may follow a closing parenthesis: DISTINCT ON (…), OPERATOR(…)
	depth              int  // of parentheses
	openCases          int  // CASE expressions that are open outside parentheses
	selectLevels       uint64
	fromLevels         uint64        // one bit per depth, set after a FROM; selectLevels is the same for SELECT
	distinctFromOffset int           // the offset of the FROM in the last IS DISTINCT FROM
	nextNameUses       useKindSet    // how the next name is used, if it is a target
	targets            [4]hashedName // the statement's first target names
	targetCount        int           // the number of targets, which may exceed len(targets)

	sawTreat      bool // TREAT has been seen; it calls the function that has the name of its type
	parenConstant parenConstantState
	ctes          []visibleCTE // tracked only in a function's body
}

type commandKind uint8

const (
	plainCommand   commandKind = iota
	ddlCommand                 // DDL that may run the expressions of the objects that it names
	inertCommand               // a statement whose names run no code
	explainCommand             // another statement follows
	copyCommand
	truncateCommand
)

// hashedName is the hash of a name that occurs in a text.
type hashedName struct {
	hash       sqltext.Hash
	isNonASCII bool
}

func (r *sqlAnalyzer) analyze() {
	for next := r.l.Next(); next.Class != sqltext.EndOfText; {
		t := next
		next = r.l.Next()
		switch {
		case t.IsName():
			r.analyzeName(t, next)
		case t.Char == ';':
			r.endStatement()
		case t.Char == '(':
			r.depth++
			r.markStatementStarted()
		case t.Char == ')':
			r.selectLevels = r.selectLevels &^ r.depthBit()
			r.fromLevels = r.fromLevels &^ r.depthBit()
			r.depth = r.depth - 1
		case t.Char == ',' && r.kind == truncateCommand:
			r.nextNameUses = useTruncate.asSet()
		case t.Class == sqltext.Operator:
			r.analyzeOperator(t)
		}
		if r.body != nil && r.kind != inertCommand {
			r.trackSessionDependence(t, next)
		}
		if r.parenConstant != noConstant || t.Char == '(' {
			r.trackParenConstant(t)
		}
		r.last = t
	}
	r.finishSessionDependence()
	if r.l.Ambiguous {
		r.addEffect(RunsOpaqueCode, "SQL whose parsing depends on settings")
		r.scanUnparsed()
	}
	r.endStatement()
}

// endStatement is called after each statement. If the SQL so far alters a table (AltersTable), and may also run a function with DDL or code
// that cannot be analysed, it sets RunsDDL. The reason is that an ALTER TABLE that adds no code itself can still run code that does, such
// as an event trigger.
func (r *sqlAnalyzer) endStatement() {
	if r.Flags&AltersTable != 0 && r.Flags&(FunctionMayRunDDL|RunsOpaqueCode) != 0 {
		r.Flags |= RunsDDL
	}
	r.sawDDL = r.sawDDL || r.Flags&RunsDDL != 0
	r.statementState = statementState{}
}

func (r *sqlAnalyzer) depthBit() uint64 { return 1 << (r.depth & 63) }

// markStatementStarted records that the current statement has begun. It returns true only for the first call in each statement.
func (r *sqlAnalyzer) markStatementStarted() bool {
	first := !r.started
	r.started = true
	if first && r.sawDDL {
		r.Flags |= RunsOpaqueCode // The statement may run code that earlier DDL in this text has created.
	}
	return first
}

func (r *sqlAnalyzer) analyzeOperator(t sqltext.Token) {
	switch written := r.l.Bytes(t); {
	case r.isPLpgSQL && !r.started && string(written) == "<<":
		r.started = true
		r.inLabel = true
	case r.inLabel:
		r.started = false
		r.inLabel = false
	case r.kind != inertCommand && (r.body != nil || r.c != nil && r.c.usesWithEffects&useRead.asSet() != 0):
		h, _ := r.l.Hash(t)
		r.addNameUse(hashedName{hash: h}, useRead.asSet())
	}
}

func (r *sqlAnalyzer) analyzeName(t, next sqltext.Token) {
	h, ascii := r.l.Hash(t)
	n, w, qualified := hashedName{h, !ascii}, builtinWords.get(h), r.last.Char == '.'
	if r.isDynamicSQL && bytes.Contains(r.l.Bytes(t), []byte(computedPlaceholder)) {
		n = hashedName{hash: anyName}
	}
	if !qualified {
		r.beforeName = r.last
	}
	if w.isExternal() { // An external function counts wherever its name appears, because a view that this transaction creates is in no catalog yet.
		r.addEffect(hasExternalEffect, "")
	}
	text, expected := "", r.nextNameUses
	if w != nil && t.Class == sqltext.Word && !qualified {
		text = w.keyword
	}
	if r.markStatementStarted() {
		r.startOffset = t.Start
		r.analyzeFirstWord(text, n, t, next)
	}
	if r.kind == inertCommand || expected != 0 && r.isNoiseBeforeTarget(t, next) {
		return
	}
	if expected != 0 && next.Char != '.' {
		r.targets[min(r.targetCount, len(r.targets)-1)] = n
		r.targetCount = r.targetCount + 1
		r.nextNameUses = 0
		r.addNameUse(n, expected)
		if n.hash == anyName || next.Char == '(' && r.l.Is(r.beforeName, "into", "copy") {
			return
		}
	}
	if text != "" {
		r.analyzeKeyword(text, t, next)
	}
	r.analyzeNonTargetName(n, w, t, next)
}

// isNoiseBeforeTarget reports whether t is a keyword between a command and its target table, such as INTO or ONLY.
func (r *sqlAnalyzer) isNoiseBeforeTarget(t, next sqltext.Token) bool {
	return r.last.Char != '.' && (r.l.Is(t, "into", "from", "only", "table", "binary", "concurrently") ||
		r.nextNameUses == useRefresh.asSet() && r.l.Is(t, "materialized", "view") && next.IsName() && !r.l.Is(next, "with"))
}

// analyzeNonTargetName records the uses of a name other than as the statement's target: as a call, a possible call or a plain mention.
func (r *sqlAnalyzer) analyzeNonTargetName(n hashedName, w *builtinWord, t, next sqltext.Token) {
	as := useRead.asSet()
	if r.kind == ddlCommand {
		as |= useChecksAndIndexes.asSet() | useDefaults.asSet()
	}
	switch {
	case n.hash == anyName && next.Char == '.':
		return // a schema, or a table that is named elsewhere
	case next.Char == '(' && n.hash == anyName:
		if !r.isCertainlyNotCall(next) {
			r.addOpaqueCode("a function with a computed name")
		}
	case next.Char == '(':
		if r.c.mayPinOrRefuse() && r.l.MayBeColumnList(r.beforeName, r.operandMayFollow) {
			r.addPossibleCall(n, useCall)
		} else {
			as |= useCall.asSet()
		}
		r.analyzeCall(n, w, t, next)
	default:
		r.analyzeBareName(n, w)
		if r.body != nil && r.mayBeFromTable(n, t, next) {
			r.body.flags |= sessionDependent
		}
	}
	r.addNameUse(n, as)
}

// analyzeCall handles the name t before a parenthesis if it is a built-in, temporary or unknown function. The effects of a function that
// the catalog knows are added by addNameUse instead.
func (r *sqlAnalyzer) analyzeCall(n hashedName, w *builtinWord, t, open sqltext.Token) {
	switch {
	case r.last.Char == '.' && r.isInTempSchema() && !r.isCertainlyNotCall(open):
		r.addOpaqueCode("a temporary function")
	case w != nil && w.isCallable:
		if w.flags != 0 {
			r.analyzeBuiltinCall(w, t, open)
		}
	case r.body == nil && r.c.isCallable(n), r.isCertainlyNotCall(open), slices.Contains(r.cursors, n.hash):
	case r.body == nil:
		r.Flags |= unknownCodeEffects
	case n.isNonASCII:
		r.body.userCalls = append(r.body.userCalls, "\x00foreign")
	default:
		r.body.userCalls = append(r.body.userCalls, r.l.Identifier(t))
	}
}

// isInTempSchema reports whether the current qualified name begins with a temporary schema, such as pg_temp.
func (r *sqlAnalyzer) isInTempSchema() bool {
	l := r.lexerAfter(r.beforeName)
	return isTempSchema(&l, l.Next())
}

func isTempSchema(l *sqltext.Lexer, t sqltext.Token) bool {
	var b sqltext.NameBuffer
	return bytes.HasPrefix(l.NormalizeName(&b, t), []byte("pg_temp"))
}

func (c *Catalog) isCallable(n hashedName) bool {
	if c == nil {
		return false
	}
	if c.trustsEveryCall {
		return true
	}
	if n.isNonASCII {
		n.hash = nonASCIIName
	}
	e := c.names.get(n.hash)
	return e != nil && e.isCallable
}

// isCertainlyNotCall reports whether the name before a parenthesis is certainly not called.
func (r *sqlAnalyzer) isCertainlyNotCall(open sqltext.Token) bool {
	if r.kind == ddlCommand && r.selectLevels == 0 || r.beforeName.Class == sqltext.Cast || r.beforeName.Char == ')' && !r.operandMayFollow ||
		r.l.Is(r.beforeName, "as", "into", "with", "recursive", "ordinality", "prepare") {
		return true
	}
	// WITH …, name (columns) AS (statement)
	l := r.lexerAfter(open)
	t := l.Next()
	for t.IsName() || t.Char == ',' {
		t = l.Next()
	}
	if r.beforeName.Char != ',' || t.Char != ')' || !l.Is(l.Next(), "as") {
		return false
	}
	for t = l.Next(); l.Is(t, "not", "materialized"); {
		t = l.Next()
	}
	first := l.Next()
	return t.Char == '(' && (first.Char == '(' || l.Is(first, "select", "values", "with", "table", "insert", "update", "delete", "merge"))
}

// lexerAfter returns a copy of the lexer that is positioned after t.
func (r *sourceText) lexerAfter(t sqltext.Token) sqltext.Lexer {
	l := r.l
	l.Seek(t.End)
	return l
}

// addNameUse records that the text uses a name in the given ways. For a function's body it only stores the name. Otherwise it adds the side
// effects that the catalog has for the name.
func (r *sqlAnalyzer) addNameUse(n hashedName, as useKindSet) {
	if n.isNonASCII {
		r.addNameUse(hashedName{hash: nonASCIIName}, as) // The name's own hash counts as well, because truncation may remove its non-ASCII part.
	}
	if r.body != nil {
		r.body.nameUses = append(r.body.nameUses, nameUse{n.hash, as})
		return
	}
	if r.c == NotLoaded && as&useInsert.asSet() != 0 { // Any table may have a serial column.
		r.Flags |= AdvancesSequence
	}
	if r.c == nil || r.c.usesWithEffects&as == 0 {
		return
	}
	if e := r.c.names.get(n.hash); e != nil {
		for use := range (e.usesWithEffects & as).each {
			found := r.c.effects[e.effectsIndex[use]]
			if found.Flags&AdvancesSequence != 0 {
				found.SequenceKey = uint32(n.hash) | 1
			}
			if n.hash == anyName { // A computed name is only a guess, which is not worth an error for the client.
				found.ResetSettings = nil
			}
			r.Merge(found)
		}
	}
}

// addTargetUse records a further kind of use for every target table of the statement, because only a full parser could determine which
// table is meant.
func (r *sqlAnalyzer) addTargetUse(as useKind) {
	if r.targetCount > len(r.targets) {
		r.addNameUse(hashedName{hash: anyName}, as.asSet())
	}
	for _, n := range r.targets[:min(r.targetCount, len(r.targets))] {
		r.addNameUse(n, as.asSet())
	}
}

// addEffect records effects that the text has directly, rather than through code in the database. For the client's own SQL it leaves out
// trackedInClientSQL. The parameter why is the reason that the StatefulCode report shows for a function's body.
func (r *sqlAnalyzer) addEffect(e EffectFlags, why string) {
	switch {
	case r.body != nil:
		r.body.addEffect(e, why)
	case r.isClientSQL:
		r.Flags |= e &^ trackedInClientSQL
	default:
		r.Flags |= e
	}
}

// maxNesting limits how deeply SQL texts are analysed inside other texts, such as a DO with an EXECUTE of another DO.
const maxNesting = 4

// analyzeNestedSQL analyses a text that the current text runs, such as a DO body or dynamic SQL, and adds its effects. The parameter pl
// says that the text is PL/pgSQL, and the parameter dynamic that it may contain computedPlaceholder.
func (r *sqlAnalyzer) analyzeNestedSQL(text []byte, pl, dynamic bool) {
	if r.nesting >= maxNesting {
		r.addOpaqueCode("deeply nested dynamic SQL")
		return
	}
	in := sqlAnalyzer{
		c:            r.c,
		body:         r.body,
		sourceText:   sourceText{l: sqltext.NewLexer(text)},
		isPLpgSQL:    pl,
		isDynamicSQL: dynamic || r.isDynamicSQL,
		nesting:      r.nesting + 1,
	}
	in.analyze()
	r.Merge(in.SideEffects)
}
