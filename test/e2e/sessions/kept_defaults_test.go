package sessions

import (
	"fmt"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// showDefaults returns the settings that the tests change. The server's configuration file has a value for default_text_search_config.
const showDefaults = `SELECT string_agg(concat(name, '=', current_setting(name, true)), ' ') FROM unnest('{transaction_isolation, work_mem,
	statement_timeout, search_path, TimeZone, IntervalStyle, default_text_search_config, enable_seqscan, app.old, app.new}'::text[]) AS name`

// defaultsLab has a user of its own, whose defaults a test changes.
type defaultsLab struct {
	*Lab
	t    *testing.T
	user string
	// onServer sends the changes past Fencepost.
	onServer bool
}

func newDefaultsLab(t *testing.T, version string, onServer bool) defaultsLab {
	interval := `catalog_interval = "1h"`
	if onServer {
		interval = `catalog_interval = "200ms"`
	}
	l := NewLab(t, version, "default_pool_size = 1", interval)
	user := l.DB + "_user"
	l.SQL("CREATE ROLE " + user + " LOGIN")
	return defaultsLab{l, t, user, onServer}
}

func (l defaultsLab) login(at Place, params ...string) *Raw {
	return MustLogin(l.t, at, append(params, "user", l.user)...)
}

// alter runs statements in which ROLE and DB stand for an ALTER of the user and of the database. It returns when new clients see them.
func (l defaultsLab) alter(statements ...string) {
	l.t.Helper()
	sql := strings.NewReplacer("ROLE", "ALTER ROLE "+l.user, "DB", "ALTER DATABASE "+l.DB).Replace(strings.Join(statements, ";"))
	newcomer := func(at Place) string {
		c := l.login(at)
		defer c.Terminate()
		return outcomeOf(c, l.t, showDefaults+"; SHOW default_transaction_read_only")
	}
	if l.onServer {
		l.SQL(sql)
		want := newcomer(l.Direct())
		Await(l.t, "a new client gets "+want, func() bool { return newcomer(l.Transaction()) == want })
		return
	}
	boss := superuserAt(l.t, l.Pooler.Addr, "transaction")
	defer boss.Terminate()
	boss.Does(l.t, "SET default_transaction_read_only = off", sql)
	Same(l.t, "a new client", newcomer(l.Transaction()), newcomer(l.Direct()))
}

// twinClients are a client of Fencepost and a direct one that have logged in at the same time.
type twinClients struct{ through, direct *Raw }

func (l defaultsLab) loginTwins(at Place, params ...string) twinClients {
	return twinClients{l.login(at, params...), l.login(l.Direct(), params...)}
}

// agreeAfter checks that both clients have the same settings after each of the statements.
func (c twinClients) agreeAfter(t *testing.T, statements ...string) {
	t.Helper()
	for _, sql := range statements {
		c.through.Does(t, sql)
		c.direct.Does(t, sql)
		got, err := c.through.Query(showDefaults)
		want, directErr := c.direct.Query(showDefaults)
		Must(t, directErr)
		Check(t, "after "+sql, got, err, want)
	}
}

func TestConnectedClientsKeepTheirDefaults(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "12", "15", "18", "19") {
		for _, onServer := range []bool{false, true} {
			t.Run(fmt.Sprint(version, "/onServer=", onServer), func(t *testing.T) {
				t.Parallel()
				l := newDefaultsLab(t, version, onServer)
				l.alter("ROLE SET default_transaction_isolation = serializable", "DB SET work_mem = '5MB'", "ROLE SET work_mem = '6MB'",
					"DB SET app.old = 'é'", `DB SET search_path = "A b", public`)
				first := l.loginTwins(l.Transaction(), "options", "-c enable_seqscan=on")
				first.agreeAfter(t, "SELECT 1")

				l.alter("ROLE RESET ALL", "DB RESET app.old", "DB SET app.new = 1", "DB SET search_path = public", "DB SET TimeZone = 'Asia/Tokyo'",
					"DB SET IntervalStyle = iso_8601", "DB SET default_text_search_config = simple", "ROLE SET statement_timeout = '1h'",
					"DB SET enable_seqscan = off")
				second := l.loginTwins(l.Transaction())
				for _, sql := range []string{"SELECT 1", "SET work_mem = '9MB'", "RESET work_mem", "RESET TimeZone", "RESET ALL", "DISCARD ALL"} {
					first.agreeAfter(t, sql)
					second.agreeAfter(t, sql)
				}

				l.alter("DB RESET ALL", "ROLE SET default_transaction_isolation = 'repeatable read'")
				first.agreeAfter(t, "SELECT 1", "BEGIN", "COMMIT")
				second.agreeAfter(t, "SELECT 1")
			})
		}
	}
}

func TestClientKeepsItsDefaultsBeforeItsFirstStatement(t *testing.T) {
	t.Parallel()
	l := newDefaultsLab(t, "", false)
	l.alter("ROLE SET default_transaction_isolation = serializable")
	clients := []twinClients{l.loginTwins(l.Transaction()), l.loginTwins(l.Session())}
	l.alter("ROLE RESET ALL", "DB SET TimeZone = 'Asia/Tokyo'")
	for _, c := range clients {
		c.agreeAfter(t, "SELECT 1", "DISCARD ALL")
	}
}

func TestReconnectGivesConnectedClientsNewDefaults(t *testing.T) {
	t.Parallel()
	const show = "SELECT concat_ws(' ', current_setting('transaction_isolation'), current_setting('work_mem'))"
	l := newDefaultsLab(t, "", false)
	l.alter("ROLE SET default_transaction_isolation = serializable", "ROLE SET work_mem = '5MB'")
	plain, resets, chooses := l.login(l.Transaction()), l.login(l.Transaction()), l.login(l.Transaction())
	l.alter("ROLE RESET default_transaction_isolation", "ROLE SET work_mem = '6MB'")
	resets.Does(t, "SET work_mem = '7MB'", "DISCARD ALL")
	chooses.Does(t, "SET default_transaction_isolation = serializable")
	for _, c := range []*Raw{plain, resets, chooses} {
		c.Asks(t, show, "serializable 5MB")
	}

	l.Command("RECONNECT")
	plain.Asks(t, show, "read committed 6MB")
	resets.Asks(t, show, "read committed 6MB")
	chooses.Asks(t, show, "serializable 6MB")

	l.alter("ROLE SET work_mem = '8MB'")
	plain.Does(t, "RESET ALL")
	plain.Asks(t, show, "read committed 6MB")
}

func TestDefaultsThatFollowTheServer(t *testing.T) {
	t.Parallel()
	l := newDefaultsLab(t, "", false)
	l.SQL("CREATE TEXT SEARCH CONFIGURATION doomed (COPY = simple)")
	l.alter("ROLE SET default_transaction_isolation = serializable", "DB SET default_text_search_config = 'public.doomed'")
	c := l.login(l.Transaction())
	c.Does(t, "SELECT 1")
	for _, value := range []string{"on", "off"} {
		l.alter("DB SET default_transaction_read_only = " + value)
		c.Asks(t, "SHOW transaction_read_only", value)
	}

	// The client's user may not set the first of these settings, and the server refuses the old value of the second.
	l.alter("ROLE SET log_duration = on", "DB RESET default_text_search_config", "DROP TEXT SEARCH CONFIGURATION doomed", "ROLE RESET default_transaction_isolation")
	c.Asks(t, "SHOW log_duration", "on")
	c.Asks(t, "SHOW default_text_search_config", l.Value("SHOW default_text_search_config"))
	c.Asks(t, "SHOW transaction_isolation", "serializable")
}

// The function makes the client's connections log in with the defaults that it keeps.
func TestReconnectEndsDefaultsThatAConnectionHasLoggedInWith(t *testing.T) {
	t.Parallel()
	const show = "SELECT current_setting('search_path') FROM resets()"
	l := newDefaultsLab(t, "", false)
	l.SQL("CREATE FUNCTION resets() RETURNS void LANGUAGE plpgsql AS 'BEGIN RESET ALL; END'")
	l.alter("ROLE SET search_path = old, public")
	c := l.login(l.Transaction())
	l.alter("ROLE SET search_path = new, public")
	l.KnowsCatalog(c)
	c.Asks(t, show, "old, public")
	l.Command("RECONNECT")
	c.Asks(t, show, "new, public")
}
