package sqltext

// wordsBeforeCalls are the words of SQL and PL/pgSQL that an expression or a function in FROM can follow.
var wordsBeforeCalls = keywords(`all and assert asymmetric array between both by call case content default distinct document else elseif elsif
	escape execute first for from function groups having if ilike in join lateral leading like limit next not offset on or passing path perform placing
	procedure range ref return returning reverse rows select similar symmetric then to trailing using value variadic version when where while zone`)

// MayNameColumns reports whether a name with a parenthesis after it may be a table or an alias with its columns, as in FROM t x(a, b).
// l is after that parenthesis, and lead is the token before the name and its schema. followsOperand says that the statement has had
// DISTINCT ON (…) or OPERATOR(…), whose closing parenthesis an expression follows.
//
// It does not rule out a call. A caller must still check the session afterwards, but must not pin the client or refuse the statement.
func (l *Lexer) MayNameColumns(lead Token, followsOperand bool) bool {
	switch {
	case lead.Class == Cast: // a type with its modifiers
		return true
	case lead.IsName():
		return !l.among(lead, wordsBeforeCalls)
	case !l.Peek().IsName():
		return false
	case lead.Sign == ')':
		return !followsOperand
	}
	return l.namesQuery()
}
