package show

// showTokens is SHOW TOKENS: the commands that print passwords for servers, and what became of them.
func showTokens(x *Request) *Table {
	t := &Table{Columns: "sssssis", Names: []string{"user", "program", "host", "printed", "expires", "failures", "error"}}
	for _, s := range x.Process.Logins().Tokens {
		var failure any = null{}
		if s.Err != nil {
			failure = s.Err.Error()
		}
		t.Add(s.User, s.Program, OrNull(s.Host), OrNull(timestamp(s.Printed)), OrNull(timestamp(s.Expires)), s.Failures, failure)
	}
	t.sort()
	return t
}
