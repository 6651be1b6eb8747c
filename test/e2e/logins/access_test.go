package logins

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

// writeFile puts a file beside the settings.
func writeFile(l *Lab, name, text string) {
	l.T.Helper()
	Must(l.T, os.WriteFile(filepath.Join(filepath.Dir(l.Pooler.File), name), []byte(text), 0o600))
}

func wrong(user string) string {
	return fmt.Sprintf("28P01 password authentication failed for user %q", user)
}

// soon waits until a login has the wanted outcome.
func (a *account) soon(what string, where Place, want string) {
	a.l.T.Helper()
	got := ""
	if err := poll.Eventually(func() (bool, error) { got = a.at(where, a.password); return got == want, nil }); err != nil {
		a.l.T.Errorf("%s: %s, want %s", what, got, want)
	}
}

// Users from a userlist.txt with what pg_authid has of them: they log in, a change of the file is taken over without a reload, and a file with
// a mistake is not.
func TestUserlistLogins(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "15", `auth_type = "md5"`)
	a, b := newAccount(l, SCRAMUsers, "first"), newAccount(l, MD5Users, "second")
	writeFile(l, "userlist.txt", fmt.Sprintf("%q %q\n", a.name, a.stored()))
	l.Pooler.Edit(t, func(s string) string {
		return strings.Replace(s, "[fencepost]\n", "[fencepost]\nauth_file = \"userlist.txt\"\n", 1)
	})
	reload(l)
	Check(t, "listed", a.at(l.Transaction(), a.password), nil, a.name)
	Check(t, "not listed", b.at(l.Transaction(), b.password), nil, wrong(b.name))
	l.Pooler.Tolerate("reload failed")
	writeFile(l, "userlist.txt", fmt.Sprintf("%q %q\n\"a user without a secret\"\n", b.name, b.stored()))
	began := time.Now().Add(-time.Second)
	Must(t, poll.Eventually(func() (bool, error) { return len(l.Pooler.Lines(began, "reload failed", "userlist.txt:2")) > 0, nil }))
	Check(t, "after a mistake", a.at(l.Transaction(), a.password), nil, a.name)
	writeFile(l, "userlist.txt", fmt.Sprintf("%q %q\n", b.name, b.stored()))
	b.soon("changed", l.Transaction(), b.name)
	Check(t, "not listed any more", a.at(l.Transaction(), a.password), nil, wrong(a.name))
}

// Rules as in pg_hba.conf: by user and address, and peer on the Unix socket.
func TestRulesOfLogins(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp(WorkDir, "s")
	Must(t, err)
	l := NewLab(t, "15", fmt.Sprintf("unix_socket_dir = %q", dir))
	a, b, c := newAccount(l, SCRAMUsers, "first"), newAccount(l, "", "second"), newAccount(l, "", "third")
	writeFile(l, "hba", fmt.Sprintf("local all %s,%s peer map=os\nlocal all all trust\nhost all %s samehost scram-sha-256\nhost all %s all reject\nhost all ops all md5\n",
		a.name, b.name, a.name, b.name))
	writeFile(l, "ident", "os root "+b.name+"\n")
	setSecret(l, a.name, a.stored())
	setSecret(l, b.name, b.password)
	l.Pooler.Edit(t, func(s string) string {
		return strings.Replace(s, `auth_type = "trust"`, "auth_type = \"hba\"\nauth_hba_file = \"hba\"\nauth_ident_file = \"ident\"", 1)
	})
	reload(l)
	local := l.Transaction()
	local.Addr = dir + ":" + strconv.Itoa(local.Port())
	Check(t, "scram", a.at(l.Transaction(), a.password), nil, a.name)
	Check(t, "scram, wrong", a.at(l.Transaction(), "x"), nil, wrong(a.name))
	no := func(what, user string) string {
		return fmt.Sprintf(`28000 %s host "127.0.0.1", user %q, database "transaction", no encryption`, what, user)
	}
	Check(t, "reject", b.at(l.Transaction(), b.password), nil, no("the rules reject", b.name))
	Check(t, "no rule", c.at(l.Transaction(), c.password), nil, no("no rule for", c.name))
	Check(t, "peer", b.at(local, ""), nil, b.name)
	Check(t, "peer, another user", a.at(local, ""), nil, fmt.Sprintf("28000 peer authentication failed for user %q", a.name))
	Check(t, "trust", c.at(local, ""), nil, c.name)
}

// auth_query: users who are in no file. What the server says is believed and no more: expired passwords, users without one and unknown ones are
// refused alike; an answer that makes no sense is an error and admits no client.
func TestAuthQuery(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", `auth_type = "scram-sha-256"`, `auth_user = "`+AnyUser+`"`, `auth_query = "SELECT * FROM user_lookup($1)"`, `default_pool_size = 1`,
		`track_extra_parameters = ["search_path"]`, `client_login_timeout = "15s"`)
	const lookup = `CREATE OR REPLACE FUNCTION %s(who text) RETURNS TABLE (name text, secret text) LANGUAGE sql SECURITY DEFINER AS $$ %s $$`
	normal := `SELECT rolname::text, CASE WHEN rolvaliduntil < now() THEN NULL ELSE rolpassword END FROM pg_catalog.pg_authid WHERE rolname = who`
	l.SQL(fmt.Sprintf(lookup, "user_lookup", normal))
	a, b, none := newAccount(l, SCRAMUsers, "first"), newAccount(l, SCRAMUsers, "it's \" second"), newAccount(l, SCRAMUsers, "x")
	l.SQL("ALTER ROLE " + none.name + " PASSWORD NULL")
	Check(t, "login", a.at(l.Transaction(), a.password), nil, a.name)
	Check(t, "wrong password", a.at(l.Transaction(), "x"), nil, wrong(a.name))
	Check(t, "another user", b.at(l.Transaction(), b.password), nil, b.name)
	Check(t, "no password", none.at(l.Transaction(), "x"), nil, wrong(none.name))
	for _, hostile := range []string{"nobody", "'; DROP TABLE x; --", `"`, "$1", `\`} {
		who, err := whoIs(t.Context(), l.Transaction(), hostile, "x")
		if err == nil || err.Error() != wrong(hostile) {
			t.Errorf("%s: %s, %v", hostile, who, err)
		}
	}
	who, err := whoIs(t.Context(), l.Mode("no such database"), a.name, a.password)
	if err == nil || err.Error() != wrong(a.name) {
		t.Errorf("a database that is none: %s, %v", who, err)
	}

	// The client's settings are not those of the query (CVE-2025-12819).
	l.SQL("CREATE SCHEMA evil", "GRANT USAGE ON SCHEMA evil TO PUBLIC", fmt.Sprintf(lookup, "evil.user_lookup", "SELECT who, 'evil'::text"))
	Check(t, "search_path", a.at(l.Transaction(), "evil", "search_path", "evil, public"), nil, wrong(a.name))

	// A new password counts at once, an expired one does not (CVE-2025-2291).
	a.change("new", false)
	Check(t, "old password", a.at(l.Transaction(), "first"), nil, wrong(a.name))
	Check(t, "new password", a.at(l.Transaction(), a.password), nil, a.name)
	l.SQL("ALTER ROLE " + a.name + " VALID UNTIL 'yesterday'")
	Check(t, "expired", a.at(l.Transaction(), a.password), nil, wrong(a.name))

	// What makes no sense.
	const failed = "57P03 the user could not be looked up"
	for what, body := range map[string]string{
		"more than one row": "SELECT who, 'x' UNION ALL SELECT who, 'y'", "another user's row": "SELECT 'x', 'x'", "division by zero": "SELECT who, (1/length(''))::text",
		"no answer to auth_query": "SELECT who, pg_sleep(60)::text",
	} {
		l.SQL(fmt.Sprintf(lookup, "user_lookup", body))
		Check(t, what, b.at(l.Transaction(), b.password), nil, failed)
		if poll.Eventually(func() (bool, error) { return len(l.Pooler.Lines(time.Time{}, "login refused", what)) > 0, nil }) != nil {
			t.Errorf("the log does not say %q", what)
		}
	}
	l.SQL(fmt.Sprintf(lookup, "user_lookup", "SELECT NULL::text, NULL::text"))
	Check(t, "a row of nulls", b.at(l.Transaction(), b.password), nil, wrong(b.name))
	l.SQL(fmt.Sprintf(lookup, "user_lookup", normal))

	// The pool of one connection is busy: that holds up no login.
	held, err := Connect(t.Context(), l.Transaction(), b.name, b.password)
	Must(t, err)
	defer held.Close(t.Context())
	_, err = held.Exec(t.Context(), "BEGIN").ReadAll()
	Must(t, err)
	also, err := Connect(t.Context(), l.Transaction(), b.name, b.password)
	Must(t, err)
	Should(t, also.Close(t.Context()))
}

// check --connect logs in to each host as the monitors do, and as the users of databases, and names what fails.
func TestCheckConnects(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "15")
	path, err := Program()
	Must(t, err)
	out, err := exec.Command(path, "check", "--connect", "-c", l.Pooler.File).CombinedOutput()
	if want := fmt.Sprintf("shard main, %s as %q: primary, timeline 1, system identifier ", l.Node.Addr(), AppUser); err != nil || !strings.Contains(string(out), want) {
		t.Errorf("%v: %s\nwant %s", err, out, want)
	}
	Must(t, os.WriteFile(l.Pooler.File, append([]byte(File(t, l.Pooler.File)), "[databases.x]\nshard = \"main\"\nuser = \""+AppUser+"\"\npassword = \"wrong\"\n"...), 0o600))
	out, err = exec.Command(path, "check", "--connect", "-c", l.Pooler.File).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "only one refused login") || !strings.Contains(string(out), "password authentication failed") || !strings.Contains(string(out), "1 of 1 logins failed") {
		t.Errorf("%v: %s", err, out)
	}
}

// A flood of connections that begin to log in and never end takes no place of max_client_conn, and nobody else's chance to log in.
func TestFloodOfHalfLogins(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", `auth_type = "scram-sha-256"`, "max_client_conn = 5", "log_pooler_errors = false")
	flood := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	packet := StartupPacket(Version30, "user", AppUser, "database", "transaction")
	for i := range 2200 {
		c, err := flood.DialContext(t.Context(), "tcp", l.Pooler.Addr)
		Must(t, err)
		defer c.Close()
		if i%2 == 0 {
			_, err = c.Write(packet)
			Must(t, err)
		}
		if i%700 == 699 {
			who, err := whoIs(t.Context(), l.Transaction(), AppUser, AppPassword)
			Check(t, fmt.Sprintf("a login beside %d", i), who, err, AppUser)
		}
	}
}
