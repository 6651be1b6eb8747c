package logins

import (
	"fmt"
	"strings"
	"testing"

	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
)

// Rules that go by TLS: hostssl and hostnossl, certificates instead of passwords, by a map of names, and certificates beside them.
func TestRulesKnowTLS(t *testing.T) {
	t.Parallel()
	a := testcert.New(t)
	l := NewLab(t, "18", TLSLines("allow", a.Issue("localhost", nil), fmt.Sprintf("client_tls_ca_file = %q", a.CA))...)
	secured, plain, shown, both := newAccount(l, "", "x"), newAccount(l, "", "x"), newAccount(l, "", "x"), newAccount(l, SCRAMUsers, "secret")
	setSecret(l, both.name, both.stored())
	writeFile(l, "hba", strings.NewReplacer("SECURED", secured.name, "PLAIN", plain.name, "SHOWN", shown.name, "BOTH", both.name).Replace(`
hostssl    all  SECURED  all  trust
hostnossl  all  PLAIN    all  trust
hostssl    all  SHOWN    all  cert map=people
hostssl    all  BOTH     all  scram-sha-256 clientcert=verify-full
host       all  ops      all  trust
`))
	writeFile(l, "ident", fmt.Sprintf("people /^(.*)@example$ %s\n", shown.name))
	l.Pooler.Edit(t, func(s string) string {
		return strings.Replace(s, `auth_type = "trust"`, "auth_type = \"hba\"\nauth_hba_file = \"hba\"\nauth_ident_file = \"ident\"", 1) + "\n[users." + shown.name + "]\n"
	})
	reload(l)
	with := func(name string) string {
		p := a.Issue(name, nil)
		return " sslmode=require sslcert=" + p.Cert + " sslkey=" + p.Key
	}
	const in, refused = "100000", "28000"
	type login struct {
		who        *account
		more, want string
	}
	try := func(all ...login) {
		t.Helper()
		for _, c := range all {
			if got := ask(t, l.Transaction(), "user="+c.who.name+" "+c.more); got != c.want {
				t.Errorf("%s %s: %s, want %s", c.who.name, c.more, got, c.want)
			}
		}
	}
	try([]login{
		{secured, "sslmode=require", in}, {secured, "sslmode=disable", refused},
		{plain, "sslmode=disable", in}, {plain, "sslmode=require", refused}, {plain, "sslmode=prefer", in},
		{shown, with("ann@example"), in}, {shown, with("ann@elsewhere"), refused}, {shown, with(shown.name), refused}, {shown, "sslmode=require", refused}, {shown, "sslmode=disable", refused},
		{both, "password=secret" + with(both.name), in}, {both, "password=wrong" + with(both.name), "28P01"},
		{both, "password=secret" + with("ann@example"), refused}, {both, "password=secret sslmode=require", refused},
	}...)
	l.Pooler.Edit(t, func(s string) string {
		return ReplaceLine(s, "auth_type", `auth_type = "cert"`)
	})
	reload(l)
	try(login{plain, with(plain.name), refused}) // who is not listed
	try(login{shown, with(shown.name), in}, login{shown, with("ann@example"), refused}, login{shown, "sslmode=require", refused}, login{shown, "sslmode=disable", refused})
}
