package sqltext

import "bytes"

// ReadOnlyTxnFacts describes what a text does to a READ ONLY transaction block that it begins or runs in. It is for callers that must not
// let the text escape from that block.
type ReadOnlyTxnFacts struct {
	// StartsWithBegin is set if the text's first statement is a valid BEGIN. BeginOptions then holds the options of that statement.
	StartsWithBegin bool
	BeginOptions    BeginOptions
	// EndsTxn is set if a statement ends the block. ContinuesAfterTxn is set if anything may run after the end of the block, including the
	// next block of AND CHAIN.
	EndsTxn, ContinuesAfterTxn bool
	// TakesAdvisoryLock is set if the text names a function that takes an advisory lock.
	TakesAdvisoryLock bool
	// SharesSnapshot is set if the text exports or imports a snapshot, which works only within one server.
	SharesSnapshot bool
	// WantsPrimary is set if an SQL comment asks for the primary, or if the text has the trait NeedsPrimary.
	WantsPrimary bool
	// AsksForStandby is set if an SQL comment asks for a standby.
	AsksForStandby bool
}

// AnalyzeReadOnlyTxn returns the ReadOnlyTxnFacts of a text whose Facts are f. The text ends at its first zero byte, if it has one. The
// function does not allocate.
func AnalyzeReadOnlyTxn(text []byte, f Facts) (c ReadOnlyTxnFacts) {
	c.WantsPrimary = f.Has(NeedsPrimary)
	if f.Has(NoReadOnlyTxnFacts) {
		return c
	}
	l := NewLexer(text)
	if f.Has(SingleDML) && !mayHaveLockHintOrSnapshot(l.text) {
		return c
	}
	first, atHead := true, true
	for t := l.NextWithComments(); t.Class != EndOfText; t = l.NextWithComments() {
		switch {
		case t.Class == Comment:
			c.WantsPrimary = c.WantsPrimary || HasPrimaryHint(l.Bytes(t))
			c.AsksForStandby = c.AsksForStandby || hasRoutingHint(l.Bytes(t), "standby")
		case t.Char == ';':
			atHead = true
		case atHead:
			one := classifyStatement(l, t)
			if first && one.Kind == KindBegin {
				rest := l
				rest.skipStatement()
				c.BeginOptions, c.StartsWithBegin = ParseBegin(l.text[t.Start:rest.pos])
			}
			if rest := l; l.Is(t, "set") {
				c.SharesSnapshot = c.SharesSnapshot || l.Is(rest.Next(), "transaction") && l.Is(rest.Next(), "snapshot")
			}
			c.ContinuesAfterTxn = c.ContinuesAfterTxn || c.EndsTxn || one.Has(StartsByEndingTxn) && one.Kind == KindUnknown
			c.EndsTxn = c.EndsTxn || one.Has(StartsByEndingTxn)
			first, atHead = false, false
		case t.IsName():
			var name NameBuffer
			c.TakesAdvisoryLock = c.TakesAdvisoryLock || isAdvisoryLockFunction(l.NormalizeName(&name, t))
			c.SharesSnapshot = c.SharesSnapshot || l.IsNamed(t, "pg_export_snapshot")
		}
	}
	c.ContinuesAfterTxn = c.ContinuesAfterTxn || l.Ambiguous && mayEndTxnAfterSemicolon(l.text)
	return c
}

// mayHaveLockHintOrSnapshot is a quick test for an advisory lock, a routing hint or a shared snapshot. It reports whether the SQL text may
// have the word advisory, fencepost or snapshot, perhaps in a name with escapes.
func mayHaveLockHintOrSnapshot(text []byte) bool {
	return containsFourLetters(text, "dvis") || containsFourLetters(text, "epos") || containsFourLetters(text, "apsh") || bytes.Contains(text, []byte(`&"`))
}

// MayEvaluateExpression reports whether a text has a statement that may evaluate an expression, unlike SET, LOCK or SAVEPOINT.
func MayEvaluateExpression(text []byte) bool {
	l := NewLexer(text)
	for head := l.nextStatementStart(); head.Class != EndOfText; head = l.nextStatementStart() {
		if !l.Is(head, commandsWithoutQuery...) {
			return true
		}
		l.skipStatement()
	}
	return l.Ambiguous
}

var commandsWithoutQuery = []string{
	"abort", "begin", "close", "commit", "deallocate", "end", "lock", "release", "reset", "rollback", "savepoint", "set", "show", "start", "wait",
}

func isAdvisoryLockFunction(name []byte) bool {
	for _, prefix := range [...]string{"pg_advisory_lock", "pg_advisory_xact_lock", "pg_try_advisory_"} {
		if len(name) >= len(prefix) && equalsLower(name[:len(prefix)], prefix) {
			return true
		}
	}
	return false
}

// mayEndTxnAfterSemicolon reports whether any semicolon in a text may be followed by a statement that ends a transaction block. It ignores
// quoting, so the result does not depend on how a server parses string literals.
func mayEndTxnAfterSemicolon(text []byte) bool {
	l := Lexer{text: text}
	for at := 0; ; {
		n := bytes.IndexByte(text[at:], ';')
		if n < 0 {
			return false
		}
		at = skipClass(text, at+n+1, whitespace)
		word := Token{Class: Word, Start: at, End: skipClass(text, at, inWord)}
		if l.Is(word, "commit", "end", "rollback", "abort", "prepare") || bytes.HasPrefix(text[at:], []byte("--")) || bytes.HasPrefix(text[at:], []byte("/*")) {
			return true
		}
	}
}
