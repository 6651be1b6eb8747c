package catalog

import (
	"slices"

	"fencepost/internal/sqltext"
)

// declaredConstant is a variable of PL/pgSQL's outermost block that keeps the constant with which it is declared.
type declaredConstant struct {
	value builtText
	start int // Before this offset, the name may mean a parameter of the function.
}

// constantVariable returns the value of a name in an expression, which is unknown unless the name is that of a declaredConstant.
func (r *source) constantVariable(name sqltext.Token) builtText {
	if r.constants == nil {
		r.findConstants()
	}
	hash, _ := r.l.Hash(name)
	declared, found := r.constants[hash]
	if !found || name.Start < declared.start {
		return unknownText()
	}
	declared.value.text = slices.Clone(declared.value.text)
	return declared.value
}

// findConstants fills r.constants. PL/pgSQL has many ways to assign or to hide a variable, so any mention that is not certainly a read
// disqualifies it. Only CALL can assign within parentheses.
func (r *source) findConstants() {
	r.constants = map[sqltext.Hash]declaredConstant{}
	l := sqltext.Lex(r.l.Text())
	var last sqltext.Token
	depth := 0
	hasBegun, inCall, inValueList := false, false, false
	for t := l.Next(); t.Class != sqltext.End; last, t = t, l.Next() {
		if t.IsName() {
			hash, _ := l.Hash(t)
			isOperand := concatenates(&l, last) || concatenates(&l, l.Peek())
			isRead := isOperand || inValueList || depth > 0 && !inCall
			if !isRead {
				delete(r.constants, hash)
			}
			if !hasBegun && (last.Sign == ';' || l.Is(last, "declare")) {
				r.declare(hash, l)
			}
		}
		switch {
		case t.Sign == '(':
			depth++
		case t.Sign == ')':
			depth--
		case depth > 0:
		case t.Sign == ';':
			inCall, inValueList = false, false
		case l.Is(t, "begin"):
			hasBegun = true
		case l.Is(t, "call"):
			inCall = true
		case l.Is(t, "using"), l.Is(t, "raise") && l.Peek().Sign == 0:
			inValueList = true
		case l.Is(t, "into", "loop", "then"):
			inValueList = false
		}
	}
}

// declare reads a declaration from after the variable's name, and notes the variable if its initial value is a constant.
func (r *source) declare(name sqltext.Hash, l sqltext.Lexer) {
	typ := l.Next()
	if l.Is(typ, "constant") {
		typ = l.Next()
	}
	t := l.Next()
	for l.Is(t, "not", "null") || t.Sign == ':' {
		t = l.Next()
	}
	if t.Sign != '=' && !l.Is(t, "default") {
		return
	}
	value, rest := r.textAt(t.End)
	value = value.castTo(&l, typ)
	if end := rest.Next(); value.certainty == constant && end.Sign == ';' {
		r.constants[name] = declaredConstant{value: value, start: end.End}
	}
}
