package catalog

import (
	"bytes"
	"strings"

	"fencepost/internal/sqltext"
)

// PostgreSQL has other ways to call a function than f(x), such as (x).f, $1.f, alias.f and TREAT(x AS f). Only the server can distinguish
// them from a column named f. This file therefore treats such a name as a possible call, which neither pins the client nor gets the
// statement refused. The exception is a name after a constant, as in (0.5).f, which is certainly a call.

// pinOrRefuseEffects are the effects for which a client is pinned without a check of its session, or for which a statement can be refused.
const pinOrRefuseEffects = LeavesHiddenState | LeavesPrivateState | SetsComputedName | ReadsCurrval | callsAdvisoryLock

// asPossibleCall converts the effects of a function call into the effects of a name that may not be a call at all, such as a column's. The
// effects that would pin the client or refuse the statement outright (pinOrRefuseEffects) become weaker ones, which protect the
// connection's next client just as well.
func (e EffectFlags) asPossibleCall() EffectFlags {
	if e&LeavesHiddenState != 0 {
		e |= MayLeaveHiddenState
	}
	if e&(SetsComputedName|ReadsCurrval) != 0 {
		e |= RunsOpaqueCode
	}
	if e&callsAdvisoryLock != 0 { // A standby is then checked for locks after the statement.
		e |= callsVolatile
	}
	return e &^ pinOrRefuseEffects
}

func (c *Catalog) mayPinOrRefuse() bool {
	return c != nil && (c.allEffects.Flags&pinOrRefuseEffects != 0 || c.allEffects.ResetSettings != nil)
}

// unaryStatefulBuiltins are the stateful functions that touch the session when they are called with one argument.
const unaryStatefulBuiltins = `currval nextval setseed ts_stat pg_backup_start pg_start_backup pg_replication_origin_session_setup
	pg_advisory_lock pg_advisory_lock_shared pg_try_advisory_lock pg_try_advisory_lock_shared pg_advisory_unlock pg_advisory_unlock_shared`

func (w *builtinWord) isStateful() bool { return w != nil && w.flags&^sessionDependent != 0 }

// addPossibleBuiltinCall records the effects of w, the name of a stateful built-in function, where the name may equally be a column, an
// alias or a table.
func (r *sqlAnalyzer) addPossibleBuiltinCall(w *builtinWord) {
	does := w.flags.asPossibleCall()
	if w.keyword == "setseed" {
		does = RunsOpaqueCode // The next client then gets a new seed, which is cheaper than a new connection.
	}
	r.addDisguisedCall(does)
}

// addDisguisedCall records the effects of a call that package sqltext does not recognize as a call.
func (r *sqlAnalyzer) addDisguisedCall(does EffectFlags) {
	if r.body != nil {
		r.body.addEffect(does, "the name of a built-in function that touches the session")
	} else {
		r.Flags |= does
	}
}

// analyzeBareName records the effects of a name that is not followed by a parenthesis, if the name may call a function nevertheless.
func (r *sqlAnalyzer) analyzeBareName(n hashedName, w *builtinWord) {
	followsDot := r.last.Char == '.'
	switch {
	case followsDot && r.parenConstant == beforeField:
		r.addNameUse(n, useAttribute.asSet())
		if w != nil && w.isUnary {
			r.addDisguisedCall(w.flags)
		}
	case followsDot, r.sawTreat:
		r.addPossibleCall(n, useAttribute)
		if w != nil && w.isUnary {
			r.addPossibleBuiltinCall(w)
		}
	}
	if r.kind == ddlCommand && w.isStateful() { // The name may be the function of a temporary operator or aggregate.
		r.addPossibleBuiltinCall(w)
	}
}

// addPossibleCall is like addNameUse, for a name that may not be a call at all. It weakens the name's effects with asPossibleCall, and
// ignores the settings that the function would reset.
func (r *sqlAnalyzer) addPossibleCall(n hashedName, as useKind) {
	before, resets := r.Flags, r.ResetSettings
	r.addNameUse(n, as.asSet())
	r.Flags = before | (r.Flags &^ before).asPossibleCall()
	r.ResetSettings = resets
}

// parenConstantState is the progress through a constant in parentheses, such as (0.5) or ('s'::regclass). A constant has no fields, so a
// name that follows it after a dot is certainly a call.
type parenConstantState uint8

const (
	noConstant parenConstantState = iota
	inConstant
	afterConstant
	beforeField
)

// trackParenConstant advances parenConstant by one token. Call it after the analyzer has processed the token.
func (r *sqlAnalyzer) trackParenConstant(t sqltext.Token) {
	switch {
	case t.Char == '(' && (!r.last.IsName() || r.l.Is(r.last, "select", "perform", "return")):
		r.parenConstant = inConstant
	case r.parenConstant == inConstant && t.Char == ')':
		r.parenConstant = afterConstant
	case r.parenConstant == afterConstant && t.Char == '.':
		r.parenConstant = beforeField
	case r.parenConstant != inConstant || !r.isPartOfConstant(t):
		r.parenConstant = noConstant
	}
}

func (r *sqlAnalyzer) isPartOfConstant(t sqltext.Token) bool {
	if r.last.Class == sqltext.Cast {
		return r.l.Is(t, "regclass", "text", "float", "float8", "real", "numeric", "int", "bigint")
	}
	return t.Class == sqltext.Number || t.Class == sqltext.String || t.Class == sqltext.Cast || t.Char == '-'
}

// unaryBuiltinPrefixes indexes the names in unaryStatefulBuiltins by their first letter. Each name is cut to the length of the shortest
// name.
var unaryBuiltinPrefixes = func() (all [256][][]byte) {
	for name := range strings.FieldsSeq(unaryStatefulBuiltins) {
		all[name[0]] = append(all[name[0]], []byte(name[:len("currval")]))
	}
	return all
}()

// mayCallAfterDot reports whether the name of one of unaryStatefulBuiltins may follow a dot in text. It scans raw bytes instead of tokens,
// so it also looks inside strings.
func mayCallAfterDot(text []byte) bool {
	for {
		dot := bytes.IndexByte(text, '.')
		if dot < 0 {
			return false
		}
		text = text[dot+1:]
		for len(text) > 0 && (text[0] <= ' ' || text[0] == '"') {
			text = text[1:]
		}
		if len(text) < len("currval") {
			return false
		}
		if start := string(text[:2]); start == "/*" || start == "--" || text[1] == '&' { // a comment, or a name with escapes
			return true
		}
		for _, beginning := range unaryBuiltinPrefixes[text[0]|0x20] {
			if text[1]|0x20 == beginning[1] && bytes.EqualFold(text[:len(beginning)], beginning) {
				return true
			}
		}
	}
}
