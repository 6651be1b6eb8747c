package logins

import (
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	. "fencepost/test/e2e"
)

// The pool of a role whose password has changed cannot open connections, so its clients need those that it has.
func TestRevokedConnectSparesOtherRoles(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{})
	for _, user := range []string{"bystander", "leaver"} {
		g.SQL(fmt.Sprintf("SET password_encryption = 'scram-sha-256'; CREATE ROLE %s LOGIN PASSWORD 'old' IN ROLE %s", user, SCRAMUsers))
		g.Settings.Sections += fmt.Sprintf("[users.%s]\npassword = \"old\"\n", user)
	}
	g.SQL("CREATE ROLE team ROLE leaver", "CREATE ROLE stayers ROLE bystander, "+AnyUser, "ALTER DATABASE e2e OWNER TO "+AnyUser,
		"REVOKE ALL ON DATABASE e2e FROM PUBLIC", "GRANT CONNECT ON DATABASE e2e TO team, stayers, bystander, "+AppUser)
	g.Pooler = StartPooler(t, g.Settings)
	connect := func(at Place, user string) *pgconn.PgConn {
		conn, err := Connect(t.Context(), at, user, "old")
		Must(t, err)
		t.Cleanup(func() { conn.Conn().Close() })
		Must(t, conn.Exec(t.Context(), "SELECT 1").Close())
		return conn
	}
	bystanders := []*pgconn.PgConn{connect(g.Direct(), "bystander"), connect(g.Transaction(), "bystander")}
	leaver := connect(g.Transaction(), "leaver")
	g.SQL("ALTER ROLE bystander PASSWORD 'new'")

	owner := MustLogin(t, g.Transaction())
	for _, sql := range []string{
		"REVOKE CONNECT ON DATABASE e2e FROM team", "REVOKE ALL ON DATABASE e2e FROM bystander", "GRANT CONNECT ON DATABASE e2e TO stayers, bystander",
	} {
		owner.Does(t, sql)
		g.Eventually(0, "usename = 'leaver'")
		for _, conn := range bystanders {
			Should(t, conn.Exec(t.Context(), "SELECT 1").Close(), "after", sql)
		}
	}
	Mentions(t, "the client that has lost its access", fmt.Sprint(leaver.Exec(t.Context(), "SELECT 1").Close()), "42501")
	Same(t, "its next login", psqlAs(t, g.Transaction(), "leaver", "old"), psqlAs(t, g.Direct(), "leaver", "old"))

	owner.Does(t, "GRANT CONNECT ON DATABASE e2e TO PUBLIC")
	Await(t, "the role is back", func() bool { return psqlAs(t, g.Transaction(), "leaver", "old") == "leaver" })
	Should(t, bystanders[1].Exec(t.Context(), "SELECT 1").Close(), "after a grant to all")
}
