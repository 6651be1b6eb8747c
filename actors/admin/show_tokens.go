package admin

// showTokens is SHOW TOKENS: the commands that print passwords for servers, and what became of them.
func showTokens(x *execution) *table {
	t := &table{columns: "sssssis", names: []string{"user", "program", "host", "printed", "expires", "failures", "error"}}
	for _, s := range x.ops.Logins().Tokens {
		var failure any = null{}
		if s.Err != nil {
			failure = s.Err.Error()
		}
		t.row(s.User, s.Program, orNull(s.Host), orNull(timestamp(s.Printed)), orNull(timestamp(s.Expires)), s.Failures, failure)
	}
	t.sort()
	return t
}
