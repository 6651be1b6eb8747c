package logins

import (
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	ber "github.com/go-asn1-ber/asn1-ber"
	"github.com/go-ldap/ldap/v3"

	processes "fencepost/soak/rig/program"
	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
	"fencepost/test/kit/tcpproxy"
)

// tree is a directory with the users of a test: uid=NAME,ou=people,dc=test with a password each, and cn=reader,dc=test, who may search.
type tree struct {
	t          testing.TB
	passwords  map[string]string // by distinguished name
	cert       testcert.Pair
	plain, tls string // ports
}

const people = ",ou=people,dc=test"

// plant starts the directory: slapd if FENCEPOST_LDAP names it, else a few lines that answer what is asked here.
func plant(t testing.TB, a *testcert.Authority, users map[string]string) *tree {
	d := &tree{t: t, passwords: map[string]string{"cn=reader,dc=test": "reads"}, cert: a.Issue("localhost", nil)}
	for name, password := range users {
		d.passwords["uid="+name+people] = password
	}
	if slapd := os.Getenv("FENCEPOST_LDAP"); slapd != "" {
		d.slapd(slapd, a)
		return d
	}
	pair, err := tls.LoadX509KeyPair(d.cert.Cert, d.cert.Key)
	Must(t, err)
	cfg := &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}
	for _, port := range []*string{&d.plain, &d.tls} {
		addr := tcpproxy.Listen(t, tcpproxy.AnyPort, func(c net.Conn) {
			if port == &d.tls {
				c = tls.Server(c, cfg)
			}
			d.serve(c, cfg)
		})
		_, *port, _ = net.SplitHostPort(addr)
	}
	return d
}

// serve answers binds, StartTLS, and searches for an equality such as (uid=app).
func (d *tree) serve(c net.Conn, secure *tls.Config) {
	defer func() { c.Close() }()
	reader := false
	for {
		p, err := ber.ReadPacket(c)
		if err != nil || len(p.Children) < 2 {
			return
		}
		id, op := p.Children[0].Value.(int64), p.Children[1]
		answer := func(tag ber.Tag, code int64, dn string) {
			m := ber.Encode(ber.ClassUniversal, ber.TypeConstructed, ber.TagSequence, nil, "")
			m.AppendChild(ber.NewInteger(ber.ClassUniversal, ber.TypePrimitive, ber.TagInteger, id, ""))
			body := ber.Encode(ber.ClassApplication, ber.TypeConstructed, tag, nil, "")
			text := func(s string) *ber.Packet {
				return ber.NewString(ber.ClassUniversal, ber.TypePrimitive, ber.TagOctetString, s, "")
			}
			if tag == ldap.ApplicationSearchResultEntry {
				body.AppendChild(text(dn))
				body.AppendChild(ber.Encode(ber.ClassUniversal, ber.TypeConstructed, ber.TagSequence, nil, ""))
			} else {
				body.AppendChild(ber.NewInteger(ber.ClassUniversal, ber.TypePrimitive, ber.TagEnumerated, code, ""))
				body.AppendChild(text(""))
				body.AppendChild(text(""))
			}
			m.AppendChild(body)
			_, _ = c.Write(m.Bytes()) // the next read tells
		}
		switch op.Tag {
		case ldap.ApplicationBindRequest:
			dn, password := op.Children[1].Data.String(), op.Children[2].Data.String()
			right := password != "" && d.passwords[dn] == password || dn == "" && password == ""
			reader = right && strings.HasPrefix(dn, "cn=reader")
			code := int64(ldap.LDAPResultInvalidCredentials)
			if right {
				code = ldap.LDAPResultSuccess
			}
			answer(ldap.ApplicationBindResponse, code, "")
		case ldap.ApplicationSearchRequest:
			filter, err := ldap.DecompileFilter(op.Children[6])
			for dn := range d.passwords {
				if first, _, _ := strings.Cut(dn, ","); err == nil && reader && strings.HasSuffix(dn, op.Children[0].Data.String()) && filter == "("+first+")" {
					answer(ldap.ApplicationSearchResultEntry, 0, dn)
				}
			}
			answer(ldap.ApplicationSearchResultDone, ldap.LDAPResultSuccess, "")
		case ldap.ApplicationExtendedRequest:
			answer(ldap.ApplicationExtendedResponse, ldap.LDAPResultSuccess, "")
			c = tls.Server(c, secure)
		default:
			return
		}
	}
}

// slapd runs OpenLDAP's server with the same entries.
func (d *tree) slapd(program string, a *testcert.Authority) {
	dir := d.t.TempDir()
	_, d.plain, _ = net.SplitHostPort(FreeAddr(d.t))
	_, d.tls, _ = net.SplitHostPort(FreeAddr(d.t))
	conf := fmt.Sprintf(`include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/inetorgperson.schema
modulepath /usr/lib/ldap
moduleload back_mdb
TLSCACertificateFile %s
TLSCertificateFile %s
TLSCertificateKeyFile %s
database mdb
suffix "dc=test"
rootdn "cn=admin,dc=test"
rootpw admin
directory %s
access to attrs=userPassword by anonymous auth by * none
access to * by dn="cn=reader,dc=test" read by * none
`, a.CA, d.cert.Cert, d.cert.Key, dir)
	entries := "dn: dc=test\nobjectClass: domain\ndc: test\n\ndn: ou=people,dc=test\nobjectClass: organizationalUnit\nou: people\n\n"
	for dn, password := range d.passwords {
		name := strings.TrimSuffix(strings.TrimPrefix(dn, "uid="), people)
		entries += fmt.Sprintf("dn: %s\nobjectClass: inetOrgPerson\ncn: %s\nsn: x\nuserPassword: %s\n", dn, strings.TrimSuffix(strings.TrimPrefix(name, "cn="), ",dc=test"), password)
		if strings.HasPrefix(dn, "uid=") {
			entries += "uid: " + name + "\n"
		}
		entries += "\n"
	}
	file := filepath.Join(dir, "slapd.conf")
	Must(d.t, os.WriteFile(file, []byte(conf), 0o600))
	Must(d.t, os.WriteFile(filepath.Join(dir, "entries"), []byte(entries), 0o600))
	add := exec.Command("slapadd", "-f", file, "-l", filepath.Join(dir, "entries"))
	out, err := add.CombinedOutput()
	Must(d.t, err, string(out))
	argv := []string{program, "-d", "0", "-f", file, "-h", "ldap://127.0.0.1:" + d.plain + " ldaps://127.0.0.1:" + d.tls}
	slapd, err := processes.Start(processes.Command{Name: "slapd", Argv: argv, Log: filepath.Join(dir, "log")})
	Must(d.t, err)
	d.t.Cleanup(func() { Should(d.t, slapd.Kill()) })
	Must(d.t, slapd.Listening(d.t.Context(), Patience, "127.0.0.1:"+d.tls))
}

// A directory says who a client is, however it is asked, and the password that it took logs in to the server.
func TestDirectoryLogins(t *testing.T) {
	t.Parallel()
	a := testcert.New(t)
	n, db := NewDatabase(t, "15")
	lines := []string{`auth_type = "ldap"`, `auth_ldap_options = "ldapserver=localhost ldapprefix=cn="`}
	l := &Lab{T: t, Node: n, DB: db, Pooler: StartPooler(t, Settings{Host: n.Addr(), DBName: db, Lines: lines, Env: []string{"LDAPTLS_CACERT=" + a.CA}})}
	user, hostile := newAccount(l, SCRAMUsers, "in the tree"), newAccount(l, SCRAMUsers, "x")
	d := plant(t, a, map[string]string{user.name: user.password})
	search := `ldapbasedn="dc=test" ldapbinddn="cn=reader,dc=test" ldapbindpasswd=reads `
	for how, options := range map[string]string{
		"simple":    `ldapprefix="uid=" ldapsuffix="` + people + `" ldapserver=localhost ldapport=` + d.plain,
		"StartTLS":  `ldaptls=1 ldapprefix="uid=" ldapsuffix="` + people + `" ldapserver=localhost ldapport=` + d.plain,
		"search":    search + `ldapserver=localhost ldapport=` + d.plain,
		"ldaps":     search + `ldapsearchfilter="(uid=$username)" ldapscheme=ldaps ldapserver=localhost ldapport=` + d.tls,
		"URL":       `ldapurl="ldaps://localhost:` + d.tls + `/dc=test?uid?sub" ldapbinddn="cn=reader,dc=test" ldapbindpasswd=reads`,
		"two hosts": search + `ldapserver="127.0.0.9 localhost" ldapport=` + d.plain,
	} {
		l.Pooler.Edit(t, func(s string) string {
			return ReplaceLine(s, "auth_ldap_options", fmt.Sprintf("auth_ldap_options = %q", options))
		})
		reload(l)
		refused := fmt.Sprintf("28000 LDAP authentication failed for user %q", user.name)
		Check(t, how, user.at(l.Transaction(), user.password), nil, user.name)
		Check(t, how+", wrong password", user.at(l.Transaction(), "wrong"), nil, refused)
		Check(t, how+", no password", user.at(l.Transaction(), ""), nil, refused)
		Check(t, how+", not in the tree", hostile.at(l.Transaction(), "x"), nil, fmt.Sprintf("28000 LDAP authentication failed for user %q", hostile.name))
		for _, name := range []string{"*", user.name + people + ",x=", "*)(uid=*"} {
			if who, err := whoIs(t.Context(), l.Transaction(), name, user.password); err == nil {
				t.Errorf("%s: %q is let in as %s", how, name, who)
			}
		}
	}

	// By rules, beside other methods; and a directory that does not answer holds up nobody else.
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	Must(t, err)
	defer silent.Close()
	_, port, _ := net.SplitHostPort(silent.Addr().String())
	writeFile(l, "hba", fmt.Sprintf("host all %s all ldap ldapserver=127.0.0.1 ldapport=%s ldapprefix=\"uid=\"\nhost all all all trust\n", user.name, port))
	l.Pooler.Edit(t, func(s string) string {
		return ReplaceLine(s, "auth_type", "auth_type = \"hba\"\nauth_hba_file = \"hba\"")
	})
	reload(l)
	slow := make(chan string, 1)
	go func() { slow <- user.at(l.Transaction(), user.password) }()
	asked, err := silent.Accept()
	Must(t, err)
	who, err := whoIs(t.Context(), l.Transaction(), AnyUser, "")
	Check(t, "somebody else", who, err, AnyUser)
	asked.Close()
	Check(t, "a silent directory", <-slow, nil, fmt.Sprintf("28000 LDAP authentication failed for user %q", user.name))
}
