package catalog

import (
	"slices"

	"fencepost/internal/sqltext"
)

// declaredConstant is a variable of the outermost PL/pgSQL block that is initialized with a constant and never changed.
type declaredConstant struct {
	value evaluatedString
	start int // Before this offset, the name may mean a parameter of the function.
}

// constantValueOf returns the value of a name in an expression, which is unknown unless the name is that of a declaredConstant.
func (r *sourceText) constantValueOf(name sqltext.Token) evaluatedString {
	if r.constants == nil {
		r.findConstants()
	}
	hash, _ := r.l.Hash(name)
	declared, found := r.constants[hash]
	if !found || name.Start < declared.start {
		return unknownString()
	}
	declared.value.text = slices.Clone(declared.value.text)
	return declared.value
}

// findConstants fills r.constants. PL/pgSQL has many ways to assign or to shadow a variable, so any mention of a variable that is not
// certainly a read disqualifies it. A mention inside parentheses is a read, except in a CALL, which can assign to its arguments.
func (r *sourceText) findConstants() {
	r.constants = map[sqltext.Hash]declaredConstant{}
	l := sqltext.NewLexer(r.l.Text())
	var last sqltext.Token
	depth := 0
	hasBegun, inCall, inValueList := false, false, false
	for t := l.Next(); t.Class != sqltext.EndOfText; last, t = t, l.Next() {
		if t.IsName() {
			hash, _ := l.Hash(t)
			isOperand := isConcatOperator(&l, last) || isConcatOperator(&l, l.Peek())
			isRead := isOperand || inValueList || depth > 0 && !inCall
			if !isRead {
				delete(r.constants, hash)
			}
			if !hasBegun && (last.Char == ';' || l.Is(last, "declare")) {
				r.parseDeclaration(hash, l)
			}
		}
		switch {
		case t.Char == '(':
			depth++
		case t.Char == ')':
			depth--
		case depth > 0:
		case t.Char == ';':
			inCall, inValueList = false, false
		case l.Is(t, "begin"):
			hasBegun = true
		case l.Is(t, "call"):
			inCall = true
		case l.Is(t, "using"), l.Is(t, "raise") && l.Peek().Char == 0:
			inValueList = true
		case l.Is(t, "into", "loop", "then"):
			inValueList = false
		}
	}
}

// parseDeclaration parses a variable's declaration, and adds the variable to r.constants if its initial value is a constant. l must be
// positioned after the variable's name.
func (r *sourceText) parseDeclaration(name sqltext.Hash, l sqltext.Lexer) {
	typ := l.Next()
	if l.Is(typ, "constant") {
		typ = l.Next()
	}
	t := l.Next()
	for l.Is(t, "not", "null") || t.Char == ':' {
		t = l.Next()
	}
	if t.Char != '=' && !l.Is(t, "default") {
		return
	}
	value, rest := r.evalStringAt(t.End)
	value = value.castTo(&l, typ)
	if end := rest.Next(); value.certainty == exactText && end.Char == ';' {
		r.constants[name] = declaredConstant{value: value, start: end.End}
	}
}
