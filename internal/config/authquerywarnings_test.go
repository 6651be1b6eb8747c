package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestWarningsOfAuthQuery(t *testing.T) {
	const (
		asker     = "auth_user = 'app'\n"
		bare      = "auth_query = 'SELECT * FROM f($1)'\n"
		qualified = "auth_query = 'SELECT * FROM s.f($1)'\n"
		wildcard  = "[databases.'*']\nshard = 'main'\n"
	)
	for _, c := range []struct{ general, database, want string }{
		{asker, wildcard, ""},
		{bare, "", ""},
		{asker + qualified, "", ""},
		{asker + qualified + "auth_dbname = 'app'\n", wildcard, ""},
		{asker + qualified, wildcard, "Set auth_dbname"},
		{bare, asker, `fencepost.auth_query: uses "f" without a schema`},
		{asker, bare, `databases.app.auth_query: uses "f" without a schema`},
		{asker + "auth_query = 'SELECT * FROM public.f($1)'\n", "", "in the schema public"},
	} {
		got := load(t, "[fencepost]\n"+c.general+unasked+databases+c.database+users).Warnings()
		if (len(got) == 0) != (c.want == "") || !strings.Contains(fmt.Sprint(got), c.want) {
			t.Errorf("%q, %q: got %v, want %q", c.general, c.database, got, c.want)
		}
	}
}
