package e2e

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
)

// write puts a file beside the settings.
func (l *lab) write(name, text string) {
	l.t.Helper()
	must(l.t, os.WriteFile(filepath.Join(filepath.Dir(l.pooler.File), name), []byte(text), 0o600))
}

func wrong(user string) string {
	return fmt.Sprintf("28P01 password authentication failed for user %q", user)
}

// soon waits until a login has the wanted outcome.
func (a *account) soon(what string, where place, want string) {
	a.l.t.Helper()
	got := ""
	if err := poll.Eventually(func() (bool, error) { got = a.at(where, a.password); return got == want, nil }); err != nil {
		a.l.t.Errorf("%s: %s, want %s", what, got, want)
	}
}

// Users from a userlist.txt with what pg_authid has of them: they log in, a change of the file is taken over without a reload, and a file with
// a mistake is not.
func TestUserlistLogins(t *testing.T) {
	t.Parallel()
	l := newLab(t, "15", `auth_type = "md5"`)
	a, b := l.account(scramUsers, "first"), l.account(md5Users, "second")
	l.write("userlist.txt", fmt.Sprintf("%q %q\n", a.name, a.stored()))
	l.pooler.rewrite(t, func(s string) string {
		return strings.Replace(s, "[fencepost]\n", "[fencepost]\nauth_file = \"userlist.txt\"\n", 1)
	})
	l.reload()
	check(t, "listed", a.at(l.transaction(), a.password), nil, a.name)
	check(t, "not listed", b.at(l.transaction(), b.password), nil, wrong(b.name))
	l.pooler.Tolerate("reload failed")
	l.write("userlist.txt", fmt.Sprintf("%q %q\nnonsense\n", b.name, b.stored()))
	began := time.Now().Add(-time.Second)
	must(t, poll.Eventually(func() (bool, error) { return len(l.pooler.Lines(began, "reload failed", "userlist.txt:2")) > 0, nil }))
	check(t, "after a mistake", a.at(l.transaction(), a.password), nil, a.name)
	l.write("userlist.txt", fmt.Sprintf("%q %q\n", b.name, b.stored()))
	b.soon("changed", l.transaction(), b.name)
	check(t, "not listed any more", a.at(l.transaction(), a.password), nil, wrong(a.name))
}

// Rules as in pg_hba.conf: by user and address, and peer on the Unix socket.
func TestRulesOfLogins(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp(workDir, "s")
	must(t, err)
	l := newLab(t, "15", fmt.Sprintf("unix_socket_dir = %q", dir))
	a, b, c := l.account(scramUsers, "first"), l.account("", "second"), l.account("", "third")
	l.write("hba", fmt.Sprintf("local all %s,%s peer map=os\nlocal all all trust\nhost all %s samehost scram-sha-256\nhost all %s all reject\nhost all ops all md5\n",
		a.name, b.name, a.name, b.name))
	l.write("ident", "os root "+b.name+"\n")
	l.setSecret(a.name, a.stored())
	l.pooler.rewrite(t, func(s string) string {
		return strings.Replace(s, `auth_type = "trust"`, "auth_type = \"hba\"\nauth_hba_file = \"hba\"\nauth_ident_file = \"ident\"", 1)
	})
	l.reload()
	local := l.transaction()
	local.addr = dir + ":" + strconv.Itoa(local.port())
	check(t, "scram", a.at(l.transaction(), a.password), nil, a.name)
	check(t, "scram, wrong", a.at(l.transaction(), "x"), nil, wrong(a.name))
	no := func(what, user string) string {
		return fmt.Sprintf(`28000 %s host "127.0.0.1", user %q, database "transaction", no encryption`, what, user)
	}
	check(t, "reject", b.at(l.transaction(), b.password), nil, no("the rules reject", b.name))
	check(t, "no rule", c.at(l.transaction(), c.password), nil, no("no rule for", c.name))
	check(t, "peer", b.at(local, ""), nil, b.name)
	check(t, "peer, another user", a.at(local, ""), nil, fmt.Sprintf("28000 peer authentication failed for user %q", a.name))
	check(t, "trust", c.at(local, ""), nil, c.name)
}

// auth_query: users who are in no file. What the server says is believed and no more: expired passwords, users without one and unknown ones are
// refused alike; an answer that makes no sense is an error and admits no client.
func TestAuthQuery(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", `auth_type = "scram-sha-256"`, `auth_user = "`+anyUser+`"`, `auth_query = "SELECT * FROM user_lookup($1)"`, `default_pool_size = 1`,
		`track_extra_parameters = ["search_path"]`)
	const lookup = `CREATE OR REPLACE FUNCTION %s(who text) RETURNS TABLE (name text, secret text) LANGUAGE sql SECURITY DEFINER AS $$ %s $$`
	normal := `SELECT rolname::text, CASE WHEN rolvaliduntil < now() THEN NULL ELSE rolpassword END FROM pg_catalog.pg_authid WHERE rolname = who`
	l.sql(fmt.Sprintf(lookup, "user_lookup", normal))
	a, b, none := l.account(scramUsers, "first"), l.account(scramUsers, "it's \" second"), l.account(scramUsers, "x")
	l.sql("ALTER ROLE " + none.name + " PASSWORD NULL")
	check(t, "login", a.at(l.transaction(), a.password), nil, a.name)
	check(t, "wrong password", a.at(l.transaction(), "x"), nil, wrong(a.name))
	check(t, "another user", b.at(l.transaction(), b.password), nil, b.name)
	check(t, "no password", none.at(l.transaction(), "x"), nil, wrong(none.name))
	for _, hostile := range []string{"nobody", "'; DROP TABLE x; --", `"`, "$1", `\`} {
		who, err := whoIs(t.Context(), l.transaction(), hostile, "x")
		if err == nil || err.Error() != wrong(hostile) {
			t.Errorf("%s: %s, %v", hostile, who, err)
		}
	}
	who, err := whoIs(t.Context(), l.mode("no such database"), a.name, a.password)
	if err == nil || err.Error() != wrong(a.name) {
		t.Errorf("a database that is none: %s, %v", who, err)
	}

	// The client's settings are not those of the query (CVE-2025-12819).
	l.sql("CREATE SCHEMA evil", "GRANT USAGE ON SCHEMA evil TO PUBLIC", fmt.Sprintf(lookup, "evil.user_lookup", "SELECT who, 'evil'::text"))
	check(t, "search_path", a.at(l.transaction(), "evil", "search_path", "evil, public"), nil, wrong(a.name))

	// A new password counts at once, an expired one does not (CVE-2025-2291).
	a.change("new", false)
	check(t, "old password", a.at(l.transaction(), "first"), nil, wrong(a.name))
	check(t, "new password", a.at(l.transaction(), a.password), nil, a.name)
	l.sql("ALTER ROLE " + a.name + " VALID UNTIL 'yesterday'")
	check(t, "expired", a.at(l.transaction(), a.password), nil, wrong(a.name))

	// What makes no sense.
	const failed = "57P03 the user could not be looked up"
	for what, body := range map[string]string{
		"more than one row": "SELECT who, 'x' UNION ALL SELECT who, 'y'", "another user's row": "SELECT 'x', 'x'", "division by zero": "SELECT who, (1/length(''))::text",
		"no answer to auth_query": "SELECT who, pg_sleep(60)::text",
	} {
		l.sql(fmt.Sprintf(lookup, "user_lookup", body))
		check(t, what, b.at(l.transaction(), b.password), nil, failed)
		if poll.Eventually(func() (bool, error) { return len(l.pooler.Lines(time.Time{}, "login refused", what)) > 0, nil }) != nil {
			t.Errorf("the log does not say %q", what)
		}
	}
	l.sql(fmt.Sprintf(lookup, "user_lookup", "SELECT NULL::text, NULL::text"))
	check(t, "a row of nulls", b.at(l.transaction(), b.password), nil, wrong(b.name))
	l.sql(fmt.Sprintf(lookup, "user_lookup", normal))

	// The pool of one connection is busy: that holds up no login.
	held, err := connect(t.Context(), l.transaction(), b.name, b.password)
	must(t, err)
	defer held.Close(t.Context())
	_, err = held.Exec(t.Context(), "BEGIN").ReadAll()
	must(t, err)
	also, err := connect(t.Context(), l.transaction(), b.name, b.password)
	must(t, err)
	should(t, also.Close(t.Context()))
}

// check --connect logs in to each host as the monitors do, and as the users of databases, and names what fails.
func TestCheckConnects(t *testing.T) {
	t.Parallel()
	l := newLab(t, "15")
	path, err := program()
	must(t, err)
	out, err := exec.Command(path, "check", "--connect", "-c", l.pooler.File).CombinedOutput()
	if want := fmt.Sprintf("shard main, %s as %q: primary, timeline 1, system identifier ", l.node.Addr(), appUser); err != nil || !strings.Contains(string(out), want) {
		t.Errorf("%v: %s\nwant %s", err, out, want)
	}
	must(t, os.WriteFile(l.pooler.File, append([]byte(file(t, l.pooler.File)), "[databases.x]\nshard = \"main\"\nuser = \""+appUser+"\"\npassword = \"wrong\"\n"...), 0o600))
	out, err = exec.Command(path, "check", "--connect", "-c", l.pooler.File).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "database x, ") || !strings.Contains(string(out), "password authentication failed") || !strings.Contains(string(out), "2 of 2 logins failed") {
		t.Errorf("%v: %s", err, out)
	}
}

// A flood of connections that begin to log in and never end takes no place of max_client_conn, and nobody else's chance to log in.
func TestFloodOfHalfLogins(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", `auth_type = "scram-sha-256"`, "max_client_conn = 5", "log_pooler_errors = false")
	flood := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	packet := startupPacket(version30, "user", appUser, "database", "transaction")
	for i := range 2200 {
		c, err := flood.DialContext(t.Context(), "tcp", l.pooler.addr)
		must(t, err)
		defer c.Close()
		if i%2 == 0 {
			_, err = c.Write(packet)
			must(t, err)
		}
		if i%700 == 699 {
			who, err := whoIs(t.Context(), l.transaction(), appUser, appPassword)
			check(t, fmt.Sprintf("a login beside %d", i), who, err, appUser)
		}
	}
}
