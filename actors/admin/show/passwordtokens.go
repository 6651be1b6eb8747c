package show

import "fencepost/internal/auth/tokens"

var tokenColumns = Columns[tokens.Status]{
	{"user", Text, func(s *tokens.Status) any { return s.User }},
	{"program", Text, func(s *tokens.Status) any { return s.Program }},
	{"host", Text, func(s *tokens.Status) any { return NullIfEmpty(s.Host) }},
	{"printed", Text, func(s *tokens.Status) any { return NullIfEmpty(formatTimestamp(s.Printed)) }},
	{"expires", Text, func(s *tokens.Status) any { return NullIfEmpty(formatTimestamp(s.Expires)) }},
	{"failures", Int4, func(s *tokens.Status) any { return s.Failures }},
	{"error", Text, tokenError},
}

// showTokens is SHOW TOKENS. It lists each password_command, which prints a password for server logins, with its latest result.
func showTokens(x *Request) *Table {
	t := tokenColumns.BuildTable(x.Process.AuthStatus().PasswordCommands)
	t.sortByFirstTwoColumns()
	return t
}

func tokenError(s *tokens.Status) any {
	if s.Err == nil {
		return null{}
	}
	return s.Err.Error()
}
