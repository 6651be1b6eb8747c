package catalog

import (
	"bytes"
	"strings"

	"fencepost/internal/sqltext"
)

// PostgreSQL has other ways to call a function than f(x), such as (x).f, $1.f, alias.f and TREAT(x AS f). Only the server can tell
// them from a column named f. So such a name counts as a call, but one that neither pins the client nor has its statement refused.

// harsh are the effects for which a client is pinned without a check of its session, or for which a statement can be refused.
const harsh = Sticks | SetsComputed | ReadsSequences | callsLock

// ifCalled returns the effects of a name that may be no call at all. They protect the next client as well as those of the call do.
func (e Effects) ifCalled() Effects {
	if e&Sticks != 0 {
		e |= MayStick
	}
	if e&(SetsComputed|ReadsSequences) != 0 {
		e |= Opaque
	}
	if e&callsLock != 0 { // A standby is then checked for locks after the statement.
		e |= callsVolatile
	}
	return e &^ harsh
}

func (c *Catalog) mayBeHarsh() bool {
	return c != nil && (c.all.Does&harsh != 0 || c.all.Resets != nil)
}

// unaryStateful are the stateful functions that touch the session when they are called with one argument.
const unaryStateful = `currval nextval setseed ts_stat pg_backup_start pg_start_backup pg_replication_origin_session_setup
	pg_advisory_lock pg_advisory_lock_shared pg_try_advisory_lock pg_try_advisory_lock_shared pg_advisory_unlock pg_advisory_unlock_shared`

func (w *word) isStateful() bool { return w != nil && w.does&^depends != 0 }

// possibleCall notes the name of a stateful built-in function that may as well be that of a column, an alias or a table.
func (r *reader) possibleCall(w *word) {
	does := w.does.ifCalled()
	if w.text == "setseed" {
		does = Opaque // The next client gets a new seed after that, which is cheaper than a new connection.
	}
	r.unseenCall(does)
}

// unseenCall notes the effects of a call that package sqltext does not take for one.
func (r *reader) unseenCall(does Effects) {
	if r.code != nil {
		r.code.note(does, "the name of a built-in function that touches the session")
	} else {
		r.Does |= does
	}
}

// withoutParenthesis notes a name that no parenthesis follows, as far as it may call a function.
func (r *reader) withoutParenthesis(n name, w *word) {
	followsDot := r.last.Sign == '.'
	switch {
	case followsDot && r.constant == beforeField:
		r.use(n, attribute.set())
		if w != nil && w.isUnary {
			r.unseenCall(w.does)
		}
	case followsDot, r.treats:
		r.mayCall(n, attribute)
		if w != nil && w.isUnary {
			r.possibleCall(w)
		}
	}
	if r.kind == defining && w.isStateful() { // It may be the function of a temporary operator or aggregate.
		r.possibleCall(w)
	}
}

// mayCall is use for a name that may be no call at all.
func (r *reader) mayCall(n name, as role) {
	before, resets := r.Does, r.Resets
	r.use(n, as.set())
	r.Does = before | (r.Does &^ before).ifCalled()
	r.Resets = resets
}

// constantState follows a constant in parentheses, such as (0.5) or ('s'::regclass). That has no fields, so a name after its dot is a call.
type constantState uint8

const (
	noConstant constantState = iota
	inConstant
	afterConstant
	beforeField
)

// followConstant takes a token after the reader has dealt with it.
func (r *reader) followConstant(t sqltext.Token) {
	switch {
	case t.Sign == '(' && (!r.last.IsName() || r.l.Is(r.last, "select", "perform", "return")):
		r.constant = inConstant
	case r.constant == inConstant && t.Sign == ')':
		r.constant = afterConstant
	case r.constant == afterConstant && t.Sign == '.':
		r.constant = beforeField
	case r.constant != inConstant || !r.isPartOfConstant(t):
		r.constant = noConstant
	}
}

func (r *reader) isPartOfConstant(t sqltext.Token) bool {
	if r.last.Class == sqltext.Cast {
		return r.l.Is(t, "regclass", "text", "float", "float8", "real", "numeric", "int", "bigint")
	}
	return t.Class == sqltext.Number || t.Class == sqltext.String || t.Class == sqltext.Cast || t.Sign == '-'
}

// unaryBeginnings has the names of unaryStateful by their first letter, cut to the length of the shortest.
var unaryBeginnings = func() (all [256][][]byte) {
	for name := range strings.FieldsSeq(unaryStateful) {
		all[name[0]] = append(all[name[0]], []byte(name[:len("currval")]))
	}
	return all
}()

// mayCallAfterDot reports whether one of unaryStateful may follow a dot in a text. It needs no tokens, and also looks into strings.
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
		for _, beginning := range unaryBeginnings[text[0]|0x20] {
			if text[1]|0x20 == beginning[1] && bytes.EqualFold(text[:len(beginning)], beginning) {
				return true
			}
		}
	}
}
