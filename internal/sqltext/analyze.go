package sqltext

import (
	"math"
	"slices"
)

// Analyze returns the Facts of an SQL text. The text ends at its first zero byte, if it has one. The NameVisitor receives the names in the
// text, and may be nil. Analyze allocates only for a SessionReport.
func Analyze(text []byte, names NameVisitor) Facts { return analyze(text, names, nil) }

func analyze(text []byte, names NameVisitor, m *SessionReportInterner) Facts {
	l := NewLexer(text)
	var mentions Traits
	if len(l.text) <= MaxAnalyzedBytes {
		mentions = FindSystemMentions(l.text)
	}
	f, ok := analyzeFastPath(l, m)
	if ok && names == nil {
		f.Traits |= mentions
		return f
	}
	r := analyzer{Lexer: l, visitor: names, cache: m}
	switch {
	case len(l.text) > MaxAnalyzedBytes:
		r.Ambiguous = true
		if !ok {
			f = analyzeFirstWords(l)
		}
	case ok:
		for r.nextAndVisit().Class != EndOfText {
		}
	default:
		f = r.analyzeStatements()
	}
	if r.Ambiguous && names != nil {
		names.VisitName(NameUse{MayBeAnyName: true})
	}
	f.Traits |= mentions
	return f
}

// AnalyzePrepared is like Analyze, but also determines whether the SQL means the same under all settings that affect parsing (the trait
// SettingIndependent). That extra work pays off only for a statement that is kept for reuse.
func AnalyzePrepared(text []byte, names NameVisitor) Facts {
	f := Analyze(text, names)
	if isSettingIndependent(NewLexer(text)) {
		f.Traits |= SettingIndependent
	}
	return f
}

// AnalyzeOversized is like AnalyzePrepared, but for SQL longer than MaxAnalyzedBytes. It reads the whole text, so it is slow. The result
// also lists the custom settings that are named in calls of set_config. It may have the traits NeedsPrimary and NoReadOnlyTxnFacts, which
// can spare AnalyzeReadOnlyTxn another pass over the text.
func AnalyzeOversized(text []byte) Facts {
	f := AnalyzePrepared(text, nil)
	var search StreamingSetScanner
	search.Feed(text)
	search.Feed([]byte{0})
	if (len(search.CustomSettings) > 0 || search.MaySetUnlistedName) && f.Session != nil {
		report := *f.Session
		if search.MaySetUnlistedName {
			report.Effects |= LeavesInvisibleState
		}
		report.SettingNames = slices.Concat(report.SettingNames, search.CustomSettings)
		f.Session = &report
	}
	txnFacts := AnalyzeReadOnlyTxn(text, f)
	if txnFacts.TakesAdvisoryLock || txnFacts.SharesSnapshot || txnFacts.WantsPrimary {
		f.Traits |= NeedsPrimary
	}
	if !txnFacts.StartsWithBegin && !txnFacts.EndsTxn && !txnFacts.ContinuesAfterTxn {
		f.Traits |= NoReadOnlyTxnFacts
	}
	return f
}

// AnalyzePrefix returns the Facts of a text of which only the beginning has arrived. They equal UnanalyzedFacts, except that the first
// words can add SetsTargetOption, MayCommitPartway and TooLongAndMaySet. Its cost is bounded.
func AnalyzePrefix(text []byte) Facts {
	beginning := NewLexer(text[:min(len(text), 4<<10)])
	f, seen := UnanalyzedFacts(), analyzeFirstWords(beginning)
	f.Session = seen.Session
	beginning.Next()
	if isCutOff := beginning.Next().Class == EndOfText; isCutOff {
		f.Session = tooLongSetReport
	}
	f.Traits |= seen.Traits & (SetsTargetOption | MayCommitPartway)
	return f
}

// analyzer holds the state of the analysis of one text, and builds the text's SessionReport.
type analyzer struct {
	Lexer
	SessionReport
	traits Traits
	cache  *SessionReportInterner // may be nil

	visitor    NameVisitor
	pending    NameUse // not visited until the next token is known
	hasPending bool
	afterDot   bool // the last token was a dot
}

// nextAndVisit is like Next, but also passes names and operators to the NameVisitor. Use it for tokens that are read only once and may name
// a database object.
func (r *analyzer) nextAndVisit() Token {
	t := r.Next()
	if r.visitor == nil {
		return t
	}
	if r.hasPending {
		r.pending.IsCall = t.Char == '('
		r.visitor.VisitName(r.pending)
	}
	r.hasPending = t.IsName() || t.Class == Operator
	if r.hasPending {
		h, isASCII := r.Hash(t)
		r.pending = NameUse{Hash: h, IsOperator: t.Class == Operator, IsQualified: r.afterDot, NonASCII: !isASCII}
	}
	r.afterDot = t.Char == '.'
	return t
}

func (r *analyzer) analyzeStatements() Facts {
	f := Facts{Kind: KindEmpty, TxnEffect: NoStatement}
	for head := r.nextAndVisit(); head.Class != EndOfText; head = r.nextAndVisit() {
		if head.Char == ';' {
			continue
		}
		one := classifyStatement(r.Lexer, head)
		if f.StatementCount > 0 {
			one.Traits &^= StartsByEndingTxn | RollsBackToSavepoint
			f.Traits &^= FinishesByEndingTxn
			if one.Kind == KindCommit || one.Kind == KindRollback {
				one.Traits |= FinishesByEndingTxn
			}
		}
		if followsCommit := f.TxnEffect == MayCommit; followsCommit || !one.Has(SingleDML) && mayCommitPartway(r.Lexer, head) {
			one.Traits |= MayCommitPartway
		}
		f.Kind = f.Kind.FollowedBy(one.Kind)
		f.TxnEffect = f.TxnEffect.FollowedBy(one.TxnEffect)
		f.Traits = f.Traits | one.Traits
		if f.StatementCount < math.MaxUint16 {
			f.StatementCount++
		}
		r.analyzeStatement(head, one.Has(MayChangeCatalog))
	}
	f.Traits |= r.traits
	if f.StatementCount > 1 {
		f.Traits &^= SingleDML | FetchOrExecute
	}
	if r.Ambiguous {
		f = worstCaseFacts(f, r.text)
		r.Effects |= worstCaseEffects
	}
	if r.Ambiguous || f.StatementCount > 1 {
		if r.DeallocatedNames != nil {
			r.Effects |= DeallocatesSome
		}
		r.ExecutedName = ""
	}
	if r.Ambiguous {
		r.DeallocatedNames = nil
	}
	if r.Effects&(RunsUnseenCode|MayPinSession|CallsUserCode) != 0 && mentionsCurrvalOrLastval(r.text) {
		r.Effects |= ReadsCurrval
	}
	r.cache.findSettingReads(&r.SessionReport, r.text)
	if f.Has(SetsLocally) || r.Effects&(ChangesSettings|ResetsSettings|RunsUnseenCode|CallsUserCode) != 0 {
		r.SettingsCreated = r.cache.settingsIn(r.text, AppendSettingsCreated)
	}
	if !r.isNeutral() || r.SettingsRead != "" || r.SettingsCreated != "" {
		f.Session = r.cache.intern(&r.SessionReport)
	}
	return f
}

// mentionsCurrvalOrLastval reports whether a text may contain the word currval or lastval, even inside a string.
func mentionsCurrvalOrLastval(text []byte) bool {
	return containsFourLetters(text, "rrva") || containsFourLetters(text, "stva")
}

// analyzeFirstWords returns worst-case Facts for a text that is too long to analyze. It tokenizes only the beginning of the text.
func analyzeFirstWords(l Lexer) Facts {
	r := analyzer{Lexer: l}
	head := r.Next()
	f := classifyStatement(r.Lexer, head)
	f.Session = tooLongReport
	if isOrdinary := f.Kind == KindSelect || f.Has(WritesRows); !isOrdinary {
		f.Traits |= MayCommitPartway
	}
	isSet := r.Is(head, "set") && !r.Is(r.Peek(), txnScopedSetWords...)
	if isSet || head.Char == ';' || r.Is(head, "load") {
		f.Session = tooLongSetReport
	}
	if r.Is(head, "set") {
		r.analyzeSet(head)
	}
	f.Traits |= r.traits
	return worstCaseFacts(f, l.text)
}

// worstCaseFacts weakens f to the facts that still hold if the text could not be tokenized with certainty. No encoding uses a semicolon as
// part of a character. In a text without an inner semicolon, the first word therefore still determines the kind of statement.
func worstCaseFacts(f Facts, text []byte) Facts {
	if !isSingleStatement(text) || f.TxnEffect != StaysInTxn || f.Kind == KindBegin {
		f.Kind = KindUnknown
		f.TxnEffect = MayCommit
		f.Traits = f.Traits &^ (SingleDML | FetchOrExecute | FinishesByEndingTxn)
	}
	if !f.Has(SingleDML) || f.Kind == KindSelect && containsFourLetters(text, "into") {
		f.Traits |= MayChangeCatalog
	}
	return f
}

// classifyStatement returns the Facts that follow from the first words of a statement. head is its first token, and l is positioned after
// head.
func classifyStatement(l Lexer, head Token) Facts {
	f := Facts{Kind: KindOther, TxnEffect: StaysInTxn, StatementCount: 1}
	var b NameBuffer
	if head.Char == '(' {
		f.Kind = KindSelect
		return f
	} else if head.Class != Word {
		return Facts{StatementCount: 1}
	}
	switch string(l.NormalizeName(&b, head)) {
	case "select", "values", "table", "with":
		f.Kind = KindSelect
		f.Traits = SingleDML
	case "insert", "update", "delete", "merge":
		f.Traits = SingleDML | WritesRows
	case "copy":
		f.Traits = WritesRows | HasCopy
	case "show":
		f.Kind = KindShow
	case "set", "reset", "discard":
		f.Kind = KindSet
	case "fetch", "execute":
		f.Traits = FetchOrExecute
	case "create", "alter", "drop", "grant", "revoke", "import", "reassign", "do":
		f.Traits = MayChangeCatalog
	case "begin", "start":
		f.Kind = KindBegin
		for t := l.Next(); !t.EndsStatement(); t = l.Next() {
			if l.Is(t, "repeatable", "serializable") {
				f.Traits = BeginsSnapshotTxn
			}
		}
	case "prepare":
		if l.Is(l.Next(), "transaction") {
			f.Kind = KindUnknown
			f.TxnEffect = MayCommit
			f.Traits = StartsByEndingTxn
		}
	case "commit", "end":
		f.Kind = l.classifyTxnEnd(KindCommit)
		f.TxnEffect = MayCommit
		f.Traits = StartsByEndingTxn
	case "rollback", "abort":
		f.Kind = l.classifyTxnEnd(KindRollback)
		f.Traits = RollsBackToSavepoint
		if f.Kind != KindOther {
			f.TxnEffect = RollsBack
			f.Traits = StartsByEndingTxn
		}
	}
	return f
}

// classifyTxnEnd reads the rest of a COMMIT or ROLLBACK statement and returns its Kind. If the statement ends the transaction block and
// does nothing else, that is the Kind passed in. ROLLBACK TO is KindOther, and any other form is KindUnknown.
func (l *Lexer) classifyTxnEnd(alone Kind) Kind {
	t := l.Next()
	if l.Is(t, "work", "transaction") {
		t = l.Next()
	}
	switch {
	case l.Is(t, "to"): // a savepoint
		return KindOther
	case t.EndsStatement(), l.Is(t, "and") && l.Is(l.Next(), "no") && l.Is(l.Next(), "chain") && l.Next().EndsStatement():
		return alone
	}
	return KindUnknown
}

// MentionsSessionAdvisoryLock reports whether a text seems to name a function that takes a session-level advisory lock, even inside a
// string. It is only a guess. A text that contains "xact" may take only transaction-level locks, so it must spell out the function's name.
func MentionsSessionAdvisoryLock(text []byte) bool {
	if !containsFourLetters(text, "advi") {
		return false
	}
	return !containsFourLetters(text, "xact") || containsIgnoringCase(text, "pg_advisory_lock") || containsIgnoringCase(text, "pg_try_advisory_lock")
}
