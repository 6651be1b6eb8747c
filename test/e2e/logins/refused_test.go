package logins

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
)

func TestRefusedLoginsAreCountedAndLogged(t *testing.T) {
	t.Parallel()
	own := testcert.New(t).Issue("localhost", nil)
	l := NewLab(t, "15", TLSLines("require", own)...)
	a := newAccount(l, "", "secret")
	setSecret(l, a.name, a.password)
	writeFile(l, "hba", "host all rejected all reject\nhostssl all bare all cert\nhost all "+a.name+",unknown all md5\nhost all ops,norole,"+AnyUser+" all trust\n")
	l.Pooler.Edit(t, func(s string) string {
		s = ReplaceLine(s, "log_pooler_errors", "")
		return ReplaceLine(s, "auth_type", "auth_type = 'hba'\nauth_hba_file = 'hba'")
	})
	try := func(user, more string) error {
		const dsn = "host=127.0.0.1 port=%d dbname=transaction sslmode=require password=wrong user=%s %s"
		c, err := pgconn.Connect(t.Context(), fmt.Sprintf(dsn, l.Transaction().Port(), user, more))
		if err != nil {
			return err
		}
		defer c.Close(t.Context())
		return c.Exec(t.Context(), "RELOAD").Close()
	}
	Must(t, try("ops", "dbname=fencepost"))
	counts := map[string]int{}
	for _, c := range []struct {
		user, more, code string
		isLogged         bool
	}{
		{a.name, "", "28P01", true},
		{"unknown", "", "28P01", true},
		{"rejected", "", "28000", true},
		{"norule", "", "28000", true},
		{"bare", "", "28000", true},
		{"unencrypted", "sslmode=disable", "28000", true},
		{"norole", "", "28000", false},
		{AnyUser, "dbname=fencepost", "28000", false},
		{AnyUser, "dbname=nowhere", "3D000", false},
		{AnyUser, "seed=1", "0A000", false},
		{AnyUser, "work_mem=much", "22023", false},
	} {
		Mentions(t, "the error", fmt.Sprint(try(c.user, c.more)), c.code)
		counts[c.code]++
		page, err := l.Pooler.Get(t.Context(), "/metrics")
		Must(t, err)
		Mentions(t, "the metrics", page, fmt.Sprintf("fencepost_logins_refused_total{sqlstate=%q} %d\n", c.code, counts[c.code]))
		if c.isLogged && !t.Failed() {
			Await(t, "the log has the address of "+c.user, func() bool { return len(l.Pooler.Lines(time.Time{}, "login refused", c.user, "127.0.0.1:")) == 1 })
		}
	}
	before := l.Measured("logins_refused_total")
	Mentions(t, "the error after a login", fmt.Sprint(try(AnyUser, "")), "42601")
	Same(t, "refused logins", l.Measured("logins_refused_total"), before)
}

func TestCheckFailsForLockedOutClients(t *testing.T) {
	t.Parallel()
	l := BareLab(t)
	own := testcert.New(t).Issue("localhost", nil)
	root, otherRoot := testcert.NewCADraft("root", nil), testcert.NewCADraft("other", nil)
	issuing := testcert.NewCADraft("issuing", root)
	files := map[string][]byte{
		"issuing": issuing.PEM(), "chain": slices.Concat(root.PEM(), issuing.PEM()), "mixed": slices.Concat(otherRoot.PEM(), issuing.PEM()),
		"bundle":  slices.Concat(otherRoot.PEM(), root.PEM(), issuing.PEM()),
		"onelist": issuing.NewList().PEM(), "lists": slices.Concat(root.NewList().PEM(), issuing.NewList().PEM()),
	}
	ini := PlainINI + fmt.Sprintf("auth_type = hba\nauth_hba_file = $DIR/hba\nclient_tls_sslmode = allow\n"+
		"client_tls_cert_file = %s\nclient_tls_key_file = %s\nclient_tls_ca_file = $DIR/chain\n", own.Cert, own.Key)
	const peer, lookup, refused = "local all all peer", "\nauth_user = postgres\nauth_dbname = app", `console: FAILED: "dba"`
	const cert, password, ldap = "hostssl app all all cert", "hostssl app all all md5", "ldap ldapserver=127.0.0.1 ldapprefix=cn="
	for _, c := range []struct{ rules, more, failure string }{
		{peer, "admin_users = ops, pgbouncer", ""},
		{peer, "admin_users = dba", refused},
		{peer, "stats_users = dba\n[users]\ndba = pool_mode=session", refused},
		{peer, "admin_users = dba" + lookup, refused},
		{peer, "admin_users = " + newAccount(l, "", "secret").name + lookup, ""},
		{peer, "admin_users = dba\nauth_type = cert", refused},
		{"local pgbouncer dba peer", "admin_users = dba", refused},
		{"hostssl fencepost all 10.0.0.0/8 cert", "admin_users = dba", refused},
		{"local app all peer\nlocal all ops peer", "admin_users = dba", ""},
		{"local all dba reject\n" + peer, "admin_users = dba", ""},
		{peer + "\nhost all all 10.0.0.0/8 " + ldap, "admin_users = dba", ""},
		{peer + "\nhost app all 10.0.0.0/8 " + ldap, "admin_users = dba", refused},
		{peer + "\nhost all dba 127.0.0.1/32 trust", "admin_users = dba", refused},
		{peer + "\nhost all dba 127.0.0.1/32 trust", "admin_users = dba\ntrust_listed_only = 0", ""},
		{cert, "client_tls_ca_file = $DIR/issuing", "client_tls_ca_file: FAILED"},
		{cert, "client_tls_ca_file = $DIR/mixed", "client_tls_ca_file: FAILED"},
		{password + " clientcert=verify-ca", "client_tls_ca_file = $DIR/issuing", "client_tls_ca_file: FAILED"},
		{password, "client_tls_ca_file = $DIR/issuing\nclient_tls_sslmode = verify-ca", "client_tls_ca_file: FAILED"},
		{password, "client_tls_ca_file = $DIR/issuing\nauth_type = cert\nadmin_users = ops", "client_tls_ca_file: FAILED"},
		{password, "client_tls_ca_file = $DIR/issuing", ""},
		{password, "client_tls_ca_file = $DIR/mixed", ""},
		{password, "client_tls_crl_file = $DIR/onelist", ""},
		{peer, "client_tls_ca_file = $DIR/issuing\nclient_tls_sslmode = disable", ""},
		{cert, "client_tls_crl_file = $DIR/onelist", "client_tls_crl_file: FAILED"},
		{cert, "client_tls_crl_file = $DIR/lists\nclient_tls_ca_file = $DIR/bundle", ""},
	} {
		b := LayBouncer(t, l, ini+c.more+"\n")
		b.File("hba", c.rules+"\n")
		for name, text := range files {
			b.File(name, string(text))
		}
		out, err := exec.Command(b.Program, "check", "--connect", b.Dir+"/pgbouncer.ini").CombinedOutput()
		if (err != nil) != (c.failure != "") || !strings.Contains(string(out), c.failure) {
			t.Errorf("%q: %v\n%s", c, err, out)
		}
	}
}
