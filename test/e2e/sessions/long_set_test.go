package sessions

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

// Only a SET for the session that is itself part of a long text pins the client, because the name of its setting is unknown.
func TestSetBesideALongText(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 1")
	const local, lasting = "SET LOCAL app.tenant = 3", "SET app.tenant = 2"
	do := "DO $$BEGIN /*" + strings.Repeat("x", 300<<10) + "*/ NULL; END$$"
	for name, c := range map[string]struct {
		messages []pgproto3.FrontendMessage
		requests int
		tenant   string
		pins     bool
	}{
		"one batch":              {Script(Run(local), Run(do), Run(local), Sync), 1, ".", false},
		"a pipeline":             {Script(Query("BEGIN"), Query(do), Query(local), Query("COMMIT")), 4, ".", false},
		"one Query":              {Script(Query(local + ";" + do + ";" + local)), 1, ".", false},
		"a short SET":            {Script(Run(do), Run(lasting), Sync), 1, "2.", false},
		"a SET in a long Query":  {Script(Query(do + ";" + lasting)), 1, "2.", true},
		"a SET in a long Parse":  {Script(Run(tooLongToRead(lasting)), Sync), 1, "2.", true},
		"a long SET LOCAL alone": {Script(Run(tooLongToRead(local)), Sync), 1, ".", false},
	} {
		client := MustLogin(t, l.Transaction())
		_, err := client.Exchange(c.requests, c.messages...)
		Must(t, err)
		client.Asks(t, ShowTenant, c.tenant)
		Same(t, name+" pins", isPinned(l, client, "session"), c.pins)
		client.Terminate()
	}
}

func TestSetConfigInALongText(t *testing.T) {
	t.Parallel()
	_, a, b := newSharedConnection(t, "")
	setting := func(value string) string {
		return strings.Repeat(" ", 300<<10) + "SELECT set_config('app.tenant', '" + value + "', false)"
	}
	for value, request := range map[string][]pgproto3.FrontendMessage{
		"query":   Script(Query(setting("query"))),
		"unnamed": Script(Run(setting("unnamed")), Sync),
		"named":   Script(Parse("s", setting("named")), Bind("", "s"), Execute("", 0), Sync),
	} {
		a.Does(t, "RESET ALL")
		_, err := a.Exchange(1, request...)
		Must(t, err)
		b.Asks(t, "SELECT coalesce(current_setting('app.tenant', true), '') = ''", "t")
		a.Asks(t, "SHOW app.tenant", value)
	}
}

func TestSpellingsOfASettingInALongText(t *testing.T) {
	t.Parallel()
	_, a, b := newSharedConnection(t, "")
	for _, call := range []string{
		`set_config(E'app.tenant'`, `set_config(E'app\x2etenant'`, `set_config(U&'app.tenant'`, `set_config($$app.tenant$$`, `set_config($x$app.tenant$x$`,
		`set_config(CAST('app.tenant' AS text)`, `set_config(text 'app.tenant'`, "set_config('app.'\n'tenant'", `"set_config"('app.tenant'`,
		`E'it\'s', set_config(E'app.tenant'`, `E'it\'s', "set_config"($$app.tenant$$`,
	} {
		sql := tooLongToRead("SELECT " + call + ", '7', false)")
		for _, request := range [][]pgproto3.FrontendMessage{{Query(sql)}, Script(Run(sql), Sync)} {
			a.Does(t, "RESET ALL")
			succeeds(t, a, 1, request...)
			b.Asks(t, ShowTenant, ".")
			got, err := a.Query(ShowTenant)
			Check(t, call, got, err, "7.")
		}
	}
}
