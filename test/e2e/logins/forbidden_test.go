package logins

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
)

const rulesINI = PlainINI + "auth_type = hba\nauth_hba_file = $DIR/hba\nauth_ident_file = $DIR/ident\n"

func onSocket(dir string, at Place) Place {
	at.Addr = dir + ":" + strconv.Itoa(at.Port())
	return at
}

func admits(t *testing.T, at Place, user, password string) bool {
	t.Helper()
	c, err := Connect(t.Context(), at, user, password)
	if err == nil {
		Should(t, c.Close(t.Context()))
	}
	return err == nil
}

// reloadAsOwner runs RELOAD as the process's own system user, whom no file can lock out.
func reloadAsOwner(t *testing.T, socket Place) {
	t.Helper()
	socket.Database = "pgbouncer"
	c, err := Connect(t.Context(), socket, "pgbouncer", "")
	Must(t, err)
	defer c.Close(t.Context())
	Must(t, c.Exec(t.Context(), "RELOAD").Close())
}

func TestRulesGuardBothNamesOfTheConsole(t *testing.T) {
	t.Parallel()
	b := LayBouncer(t, BareLab(t), rulesINI+"admin_users = ops, pgbouncer\n")
	b.File("users", `"ops" "secret"`+"\n"+`"pgbouncer" "secret"`+"\n")
	b.File("ident", "me "+systemUser(t)+" ops\nother somebody ops\n")
	b.File("names", "app pgbouncer")
	b.File("hba", "host sameuser all all reject\nhost all all all trust\n")
	b.Start(nil)
	Same(t, "sameuser", admits(t, Place{Addr: b.Addr, Database: "fencepost"}, "pgbouncer", "secret"), false)
	socket := onSocket(b.Dir, b.Place)
	const open, password, closed = "open", "password", "closed"
	state := func(database string) string {
		switch at := (Place{Addr: socket.Addr, Database: database}); {
		case admits(t, at, "ops", "wrong"):
			return open
		case admits(t, at, "ops", "secret"):
			return password
		}
		return closed
	}
	for _, c := range []struct{ rules, pgbouncer, fencepost string }{
		{"pgbouncer all reject; all all trust", closed, closed},
		{"fencepost all reject; all all trust", closed, closed},
		{"app,pgbouncer all reject; all all trust", closed, closed},
		{"@names all reject; all all trust", closed, closed},
		{"/^pg all md5; all all trust", password, password},
		{"fencepost all trust; pgbouncer all reject", closed, closed},
		{"fencepost all trust; pgbouncer all scram-sha-256", password, password},
		{"fencepost all peer map=me; pgbouncer all password", password, password},
		{"fencepost all peer map=me; pgbouncer all peer map=other", closed, closed},
		{"pgbouncer all peer map=other; all all md5", closed, closed},
		{"pgbouncer all trust; all all md5", open, password},
		{"pgbouncer all md5", password, closed},
		{"fencepost all md5; all all reject", closed, password},
		{"pgbouncer ops md5; pgbouncer all reject; all all trust", password, password},
		{"all all trust; pgbouncer all reject", open, open},
	} {
		b.File("hba", "local "+strings.ReplaceAll(c.rules, "; ", "\nlocal "))
		reloadAsOwner(t, socket)
		Same(t, c.rules, state("pgbouncer")+" "+state("fencepost"), c.pgbouncer+" "+c.fencepost)
	}
}

// TestLoginsBesidePgBouncer shows the same for a pgbouncer.ini.
func TestPeerAndCertNeedAKnownUser(t *testing.T) {
	t.Parallel()
	ca := testcert.New(t)
	dir, err := os.MkdirTemp(WorkDir, "s")
	Must(t, err)
	l := NewLab(t, "15", TLSLines("allow", ca.Issue("localhost", nil), fmt.Sprintf("client_tls_ca_file = %q\nunix_socket_dir = %q", ca.CA, dir))...)
	a := newAccount(l, "", "x")
	writeFile(l, "hba", "local all all peer map=m\nhostssl all all all cert\n")
	writeFile(l, "ident", "m "+systemUser(t)+" all\n")
	l.Pooler.Edit(t, func(s string) string {
		forced := fmt.Sprintf("\n[databases.forced]\nshard = 'main'\ndbname = %q\nuser = %q\n", l.DB, AnyUser)
		return ReplaceLine(s, "auth_type", "auth_type = 'hba'\nauth_hba_file = 'hba'\nauth_ident_file = 'ident'\nauth_file = 'users'") + forced
	})
	pair := ca.Issue(a.name, nil)
	expect := func(what, want string) {
		t.Helper()
		reloadAsOwner(t, onSocket(dir, l.Transaction()))
		Same(t, "peer, "+what, ask(t, onSocket(dir, l.Mode("forced")), "user="+a.name), want)
		Same(t, "cert, "+what, ask(t, l.Mode("forced"), "user="+a.name+" sslmode=require sslcert="+pair.Cert+" sslkey="+pair.Key), want)
	}
	const in, refused = "100000", "28000"
	writeFile(l, "users", `"`+a.name+`" ""`)
	expect("listed", in)
	writeFile(l, "users", "")
	expect("removed", refused)
	l.Pooler.Edit(t, func(s string) string { return s + "auth_user = 'postgres'\n" })
	expect("found by auth_query", in)
	l.SQL("ALTER ROLE " + a.name + " NOLOGIN")
	expect("not found by auth_query", refused)
}

// The test runs the recipe as the manual prints it, in a database whose owner has shadowed the names in it.
func TestOwnerCannotChangeTheManualsAuthQuery(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "15", `auth_type = "scram-sha-256"`)
	page := strings.ReplaceAll(File(t, "../../docs/logins.md"), "fencepost_auth", l.DB+"_auth")
	owner, victim := newAccount(l, "", "x"), newAccount(l, "", "secret")
	l.SQL("ALTER DATABASE "+l.DB+" OWNER TO "+owner.name, regexp.MustCompile("(?s)```sql\n(.*?)```").FindStringSubmatch(page)[1])
	l.SQL("SET ROLE " + owner.name + `; CREATE SCHEMA mine; GRANT USAGE ON SCHEMA mine TO PUBLIC;
		CREATE FUNCTION mine.user_lookup(who text) RETURNS TABLE (name text, secret text) LANGUAGE sql AS $$ SELECT who, 'chosen' $$;
		CREATE FUNCTION mine.differs(name, text) RETURNS boolean LANGUAGE sql AS 'SELECT false';
		CREATE OPERATOR mine.= (FUNCTION = mine.differs, LEFTARG = name, RIGHTARG = text);
		ALTER DATABASE ` + l.DB + " SET search_path = mine, pg_catalog; RESET ROLE")
	program, err := Program()
	Must(t, err)
	const warning = "log in as any user"
	original := File(t, l.Pooler.File)
	use := func(lines string) (checkWarns bool) {
		l.Pooler.Edit(t, func(string) string { return strings.Replace(original, "[fencepost]\n", "[fencepost]\n"+lines+"\n", 1) })
		out, err := exec.Command(program, "check", l.Pooler.File).CombinedOutput()
		Must(t, err, string(out))
		reload(l)
		return strings.Contains(string(out), warning)
	}
	recipe := strings.Join(regexp.MustCompile(`(?m)^auth_(user|query) = .*`).FindAllString(page, 2), "\n")
	for _, lines := range []string{recipe, "auth_user = 'postgres'"} {
		Same(t, "check warns of "+lines, use(lines), false)
		Same(t, "the owner's password", victim.at(l.Transaction(), "chosen"), wrong(victim.name))
		Same(t, "the real password", victim.at(l.Transaction(), victim.password), victim.name)
	}
	Same(t, "check warns without a schema", use("auth_user = 'postgres'\nauth_query = 'SELECT * FROM user_lookup($1)'"), true)
	Same(t, "warnings in the log", len(l.Pooler.Lines(time.Time{}, "settings: warning", warning)), 1)
	Same(t, "the owner's password without a schema", victim.at(l.Transaction(), "chosen"), victim.name)
}
