package logins

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
)

// Fencepost judges a client's certificate as PostgreSQL does, and a server's as libpq does. It reloads every file that PostgreSQL
// reloads, and says why it refuses a certificate.
func TestCertificateVerdicts(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{})
	a := testcert.New(t)
	own := a.Issue("localhost", nil)
	g.SQL("CREATE ROLE " + certifiedName + " LOGIN")
	hba := filepath.Join(g.Node.DataDir, "pg_hba.conf")
	Must(t, os.WriteFile(hba, []byte(certificateRules+File(t, hba)), 0o600))
	Must(t, g.Node.Configure(map[string]string{"ssl_ciphers": "DEFAULT:@SECLEVEL=2"})) // Older builds of OpenSSL have a lower default.
	OfferTLS(t, g.Node, a, own)
	Await(t, "the server's TLS", func() bool { return newSessionShows(t, g, "ssl") == "on" })

	for _, c := range certificateCases {
		t.Run(c.name, func(t *testing.T) {
			p := newPKI()
			c.change(p)
			files := p.write(t, g.Node.DataDir)
			t.Run("client", func(t *testing.T) {
				p.compareVerdicts(t, c.client, postgresJudgesClient(t, g, files, p.user), fencepostJudgesClient(t, g, own, files, p.user))
			})
			t.Run("server", func(t *testing.T) {
				// PostgreSQL would refuse to load some of these as its own certificate, so a proxy shows them.
				server := Place{Name: "proxy", Addr: lapse(t, g.Node.Addr(), files.shown), Database: g.DB}
				p.compareVerdicts(t, c.server, libpqJudgesServer(t, server, "verify-full", files), fencepostJudgesServer(t, server, "verify-full", files))
			})
		})
	}
}

// With a CA file, require verifies the chain as verify-ca does, and neither looks at the name. A cluster manager's database is verified like
// a server.
func TestServerVerdictsInEachMode(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{})
	a := testcert.New(t)
	OfferTLS(t, g.Node, a, a.Issue("localhost", nil))
	Await(t, "the server's TLS", func() bool { return newSessionShows(t, g, "ssl") == "on" })
	for name, change := range map[string]func(*pki){
		"valid":              func(*pki) {},
		"another name":       func(p *pki) { p.leaf.DNSNames = []string{"other"} },
		"another CA":         func(p *pki) { p.caFile = blocks{testcert.NewCADraft("other", nil)} },
		"intermediate alone": func(p *pki) { p.caFile = blocks{p.ca} },
		"weak root":          func(p *pki) { p.root.Key = rsaKey(1024) },
	} {
		p := newPKI()
		p.leaf.DNSNames = []string{certifiedName}
		p.crlFile = nil
		change(p)
		files := p.write(t, t.TempDir())
		server := Place{Name: "proxy", Addr: lapse(t, g.Node.Addr(), files.shown), Database: g.DB}
		for _, mode := range []string{"require", "verify-ca", "verify-full"} {
			theirs, ours := libpqJudgesServer(t, server, mode, files), fencepostJudgesServer(t, server, mode, files)
			if (theirs == admitted) != (ours == admitted) {
				t.Errorf("%s, %s:\npsql: %s\nFencepost: %s", name, mode, theirs, ours)
			}
			if ofSource := sourceJudgesServer(t, server, mode, files); (theirs == admitted) != (ofSource == admitted) {
				t.Errorf("%s, %s:\npsql: %s\na source: %s", name, mode, theirs, ofSource)
			}
		}
	}
}

// sourceJudgesServer counts a login as admitted if the server then says that it has no tables of pg_auto_failover.
func sourceJudgesServer(t *testing.T, server Place, mode string, files pkiFiles) string {
	const settings = `[shards.main]
sources = [{url = "pgautofailover://%s@%s:%d/%s?sslmode=%s&sslrootcert=%s"}]
[databases.app]
shard = "main"
[users.app]
password = "unused"
`
	file := filepath.Join(filepath.Dir(files.ca), "source.toml")
	text := fmt.Appendf(nil, settings, AnyUser, certifiedName, server.Port(), server.Database, mode, url.QueryEscape(files.ca))
	Must(t, os.WriteFile(file, text, 0o600))
	program, err := Program()
	Must(t, err)
	out, _ := exec.CommandContext(t.Context(), program, "check", "--connect", "-c", file).CombinedOutput() // It always fails.
	if strings.Contains(string(out), "42P01") {
		return admitted
	}
	Mentions(t, "the source's error", string(out), "certificate")
	return string(out)
}

const certificateRules = "hostssl all " + certifiedName + " all cert\n"

// compareVerdicts takes reasons for a refusal, or admitted.
func (p *pki) compareVerdicts(t *testing.T, want, theirs, ours string) {
	t.Helper()
	if (ours == admitted) != (want == admitted) || !strings.Contains(ours, want) {
		t.Errorf("Fencepost: %s\nwant: %s", ours, want)
	}
	if agree := (theirs == admitted) == (ours == admitted); agree == p.differs && !p.varies {
		t.Errorf("PostgreSQL: %s\nFencepost: %s\na difference is documented: %v", theirs, ours, p.differs)
	}
}

// pkiFiles are paths. crl is empty if there is no CRL file.
type pkiFiles struct {
	shown   testcert.Pair
	ca, crl string
}

func (p *pki) write(t *testing.T, under string) pkiFiles {
	dir, err := os.MkdirTemp(under, "pki")
	Must(t, err)
	Must(t, os.Chmod(dir, 0o755)) // The server may run as another user.
	put := func(name string, contents blocks) string {
		if contents == nil {
			return ""
		}
		var text []byte
		for _, block := range contents {
			text = append(text, block.PEM()...)
		}
		path := filepath.Join(dir, name)
		Must(t, os.WriteFile(path, text, 0o644))
		return path
	}
	key := filepath.Join(dir, "shown.key")
	Must(t, os.WriteFile(key, p.leaf.KeyPEM(), 0o600))
	return pkiFiles{testcert.Pair{Cert: put("shown.crt", p.shown), Key: key}, put("ca.crt", p.caFile), put("ca.crl", p.crlFile)}
}

func newSessionShows(t *testing.T, g *Group, setting string) (value string) {
	Must(t, g.Node.QueryRow(t.Context(), "SHOW "+setting, &value))
	return value
}

// showingCertificate sends the certificate whichever CAs the server asks for.
func showingCertificate(t *testing.T, pair testcert.Pair) *tls.Config {
	shown, err := tls.LoadX509KeyPair(pair.Cert, pair.Key)
	Must(t, err)
	return &tls.Config{InsecureSkipVerify: true, GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &shown, nil }}
}

func verdictOfLogin(t *testing.T, at Place, user string, client *tls.Config) string {
	cfg, err := pgconn.ParseConfig(fmt.Sprintf("postgres://%s@%s/%s?sslmode=require", user, at.Addr, at.Database))
	Must(t, err)
	cfg.TLSConfig = client
	cfg.ConnectTimeout = Patience
	c, err := pgconn.ConnectConfig(t.Context(), cfg)
	if err != nil {
		return err.Error()
	}
	c.Close(t.Context())
	return admitted
}

func postgresJudgesClient(t *testing.T, g *Group, files pkiFiles, user string) string {
	logged := len(g.Node.Log())
	Must(t, g.Node.Configure(map[string]string{"ssl_ca_file": files.ca, "ssl_crl_file": files.crl}))
	Await(t, "the server's reload", func() bool { return newSessionShows(t, g, "ssl_ca_file") == files.ca })
	if log := g.Node.Log()[logged:]; strings.Contains(log, "SSL configuration was not reloaded") {
		t.Fatal(log)
	}
	return verdictOfLogin(t, g.Direct(), user, showingCertificate(t, files.shown))
}

// fencepostJudgesClient starts a process for each case, because a process logs only one failed handshake in a second.
func fencepostJudgesClient(t *testing.T, g *Group, own testcert.Pair, files pkiFiles, user string) string {
	hba := filepath.Join(t.TempDir(), "hba")
	Must(t, os.WriteFile(hba, []byte(certificateRules+"host all all all trust\n"), 0o600))
	l := &Lab{T: t, Pooler: StartPooler(t, Settings{Host: g.Node.Addr(), DBName: g.DB, Lines: TLSLines("allow", own, `server_tls_sslmode = "disable"`),
		Sections: "[users." + certifiedName + "]\npassword = \"unused\""})}
	l.Set(fmt.Sprintf("client_tls_ca_file = %q", files.ca), fmt.Sprintf("client_tls_crl_file = %q", files.crl),
		`auth_type = "hba"`, fmt.Sprintf("auth_hba_file = %q", hba), "log_pooler_errors = true")
	verdict := verdictOfLogin(t, l.Transaction(), user, showingCertificate(t, files.shown))
	if verdict == admitted || strings.Contains(verdict, "SQLSTATE") {
		return verdict
	}
	const failed = "TLS handshake with a client failed"
	Await(t, "the reason in the log", func() bool { return len(l.Pooler.Lines(time.Time{}, failed)) > 0 })
	line := l.Pooler.Lines(time.Time{}, failed)[0].Text
	Mentions(t, "the log", line, `"subject":`)
	return line
}

func libpqJudgesServer(t *testing.T, server Place, mode string, files pkiFiles) string {
	out, err := server.Command(t, []string{"PGHOST=" + certifiedName, "PGHOSTADDR=" + server.Host(), "PGUSER=" + AnyUser, "PGSSLMODE=" + mode,
		"PGSSLROOTCERT=" + files.ca, "PGSSLCRL=" + files.crl}, "psql", "-XAtc", "SELECT 1")
	if err != nil {
		return out
	}
	return admitted
}

func fencepostJudgesServer(t *testing.T, server Place, mode string, files pkiFiles) string {
	const settings = `[fencepost]
server_tls_sslmode = %q
server_tls_ca_file = %q
server_tls_crl_file = %q
[shards.main]
hosts = [{addr = %q, role = "any"}]
[databases.%s]
shard = "main"
[users.%s]
password = "unused"
`
	addr := net.JoinHostPort(certifiedName, fmt.Sprint(server.Port()))
	file := filepath.Join(filepath.Dir(files.ca), "fencepost.toml")
	Must(t, os.WriteFile(file, fmt.Appendf(nil, settings, mode, files.ca, files.crl, addr, server.Database, AnyUser), 0o600))
	program, err := Program()
	Must(t, err)
	out, err := exec.CommandContext(t.Context(), program, "check", "--connect", "-c", file).CombinedOutput()
	if err != nil {
		return string(out)
	}
	return admitted
}

// PostgreSQL resumes no sessions, so a ticket from before a revocation must not get a client in here either.
func TestResumptionAfterRevocation(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "15", TLSLines("allow", testcert.New(t).Issue("localhost", nil))...)
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		for name, revoke := range map[string]func(*pki){
			"certificate":  func(p *pki) { p.caList.Revoke(p.leaf) },
			"intermediate": func(p *pki) { p.rootList.Revoke(p.ca) },
			"root":         func(p *pki) { p.caFile = blocks{p.ca} },
		} {
			what := tls.VersionName(version) + ", " + name
			p := newPKI()
			p.caFile = blocks{p.root, p.ca}
			apply := func() pkiFiles {
				files := p.write(t, t.TempDir())
				l.Set(fmt.Sprintf("client_tls_ca_file = %q", files.ca), fmt.Sprintf("client_tls_crl_file = %q", files.crl))
				return files
			}
			client := showingCertificate(t, apply().shown)
			client.MaxVersion = version
			client.ClientSessionCache = tls.NewLRUClientSessionCache(1)
			resumed := false
			client.VerifyConnection = func(st tls.ConnectionState) error {
				resumed = st.DidResume
				return nil
			}
			for range 2 {
				Same(t, what, verdictOfLogin(t, l.Transaction(), AnyUser, client), admitted)
			}
			Same(t, what+": resumed", resumed, true)
			revoke(p)
			apply()
			if verdictOfLogin(t, l.Transaction(), AnyUser, client) == admitted {
				t.Errorf("%s: admitted after the revocation", what)
			}
		}
	}
}

// The HTTP port takes a certificate for the same user as a login does.
func TestFirstCommonNameOverHTTP(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "15", TLSLines("allow", testcert.New(t).Issue("localhost", nil))...)
	for want, names := range map[int][]any{http.StatusOK: {"ops", "other"}, http.StatusForbidden: {"other", "ops"}} {
		p := newPKI()
		p.commonNames(names...)
		files := p.write(t, t.TempDir())
		l.Set(fmt.Sprintf("client_tls_ca_file = %q", files.ca), "admin_http_cert = true")
		client := http.Client{Transport: &http.Transport{TLSClientConfig: showingCertificate(t, files.shown), DisableKeepAlives: true}}
		answer, err := client.Get("https://" + l.Pooler.HTTP + "/metrics")
		Must(t, err)
		answer.Body.Close()
		Same(t, fmt.Sprint(names), answer.StatusCode, want)
	}
}
