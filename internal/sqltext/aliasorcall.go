package sqltext

// wordsBeforeCalls are the words of SQL and PL/pgSQL that an expression or a function in FROM can follow.
var wordsBeforeCalls = wordSet(`all and assert asymmetric array between both by call case content default distinct document else elseif elsif
	escape execute first for from function groups having if ilike in join lateral leading like limit next not offset on or passing path perform placing
	procedure range ref return returning reverse rows select similar symmetric then to trailing using value variadic version when where while zone`)

// MayBeColumnList reports whether a name that is followed by a parenthesis may be a table or an alias with its column list, as in FROM t
// x(a, b). l must be positioned after that parenthesis. lead is the token before the name, or before its schema if it has one.
// followsOperand is set if the statement has had DISTINCT ON (…) or OPERATOR(…), whose closing parenthesis is followed by an expression.
//
// A true result does not rule out a function call. The session must therefore still be inspected afterwards, but the name alone must not
// pin the client or get the statement refused.
func (l *Lexer) MayBeColumnList(lead Token, followsOperand bool) bool {
	switch {
	case lead.Class == Cast: // a type with its modifiers
		return true
	case lead.IsName():
		return !l.isInWordSet(lead, wordsBeforeCalls)
	case !l.Peek().IsName():
		return false
	case lead.Char == ')':
		return !followsOperand
	}
	return l.isCTEColumnList()
}
