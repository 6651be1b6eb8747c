package logins

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/testcert"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

// The outcomes of a connection. A client certificate adds withCertificate.
const (
	notConnected    = "refused"
	inPlainText     = "plain text"
	overTLS12       = "TLSv1.2"
	overTLS13       = "TLSv1.3"
	withCertificate = " with a certificate"
)

// certificateUser needs a client certificate and a password.
const certificateUser = "holder"

// urlCase is a URL with its surroundings. The commands run in a directory with the files of urlLab.writeFiles.
type urlCase struct {
	// query follows the question mark. In it, SOCKETS stands for the server's socket directory.
	query, env string
	// home lists the files of the home directory, each as NAME=SOURCE.
	home string
	// psql is the outcome with psql. It is written down so that a case cannot pass because of a mistake in its files.
	psql string
	// advice is a part of Fencepost's error. If it is set, Fencepost must refuse even if psql connects.
	advice string
	// instead is Fencepost's outcome where it gives more protection than psql.
	instead string
	// console is the outcome of the console's commands, where they support more than the servers' URL does.
	console string
}

const (
	homeCA       = ".postgresql/root.crt=ca.crt "
	homeOtherCA  = ".postgresql/root.crt=other.crt "
	homeRevoking = ".postgresql/root.crl=revoking.crl "
	homePair     = ".postgresql/postgresql.crt=holder.crt .postgresql/postgresql.key=holder.key "
	verifiedByCA = "sslmode=verify-full&sslrootcert=ca.crt"
	asHolder     = "user=holder&sslmode=require"
)

var urlCases = map[string][]urlCase{
	"modes": {
		{psql: overTLS13},
		{query: "sslmode=allow", psql: inPlainText},
		{query: "sslmode=disable&sslrootcert=holder.key", env: "PGSSLMODE=verify-full", psql: inPlainText},
		{query: "sslmode=", env: "PGSSLMODE=verify-full", psql: notConnected, advice: "sslmode must be one of"},
		{query: "sslmode=require&sslmode=", psql: notConnected},
		{env: "PGSSLMODE=", psql: notConnected, advice: "PGSSLMODE"},
		{query: "sslmode=require", env: "PGSSLMODE=", psql: overTLS13},
		{query: "sslmode=disable&sslmode=require&", psql: overTLS13},
		{query: "sslmode=disable&ssl=true", psql: overTLS13},
		{query: "ssl=true&sslmode=disable", psql: inPlainText},
		{query: "ssl=false", psql: notConnected},
		{query: "sslmode=disable&requiressl=1", psql: overTLS13},
		{query: "requiressl=0", env: "PGSSLMODE=verify-full", psql: overTLS13},
		{env: "PGREQUIRESSL=1", home: homeOtherCA, psql: notConnected},
		{env: "PGREQUIRESSL=1", psql: overTLS13},
		{env: "PGREQUIRESSL=1 PGSSLMODE=disable", psql: inPlainText},
		{query: "host=SOCKETS&sslmode=verify-full", psql: inPlainText},
	},
	"root certificates": {
		{query: verifiedByCA, psql: overTLS13},
		{query: "sslmode=verify-ca", psql: notConnected, advice: "add sslrootcert=FILE"},
		{query: "sslmode=verify-ca&sslrootcert=missing.crt", home: homeCA, psql: notConnected, advice: "missing.crt"},
		{query: "sslmode=verify-full&sslrootcert=", env: "PGSSLROOTCERT=other.crt", home: homeCA, psql: overTLS13},
		{query: "sslmode=require", env: "PGSSLROOTCERT=other.crt", psql: notConnected},
		{query: "sslmode=require", env: "PGSSLROOTCERT=", home: homeOtherCA, psql: notConnected},
		{query: "sslmode=require&sslrootcert=missing.crt", home: homeOtherCA, psql: overTLS13, advice: "missing.crt"},
		{env: "PGSSLROOTCERT=missing.crt", psql: overTLS13, advice: "PGSSLROOTCERT"},
		{query: "sslmode=require&sslrootcert=hashed", psql: notConnected},
		{query: "sslmode=require&sslrootcert=link/../ca.crt", psql: notConnected, advice: "unknown authority"},
		{home: homeCA, psql: overTLS13},
		{home: homeOtherCA, psql: inPlainText, instead: overTLS13},
		{query: "channel_binding=require", home: homeOtherCA, psql: notConnected},
		{query: "channel_binding=require", home: homeCA + homeRevoking, psql: notConnected},
		{query: "channel_binding=require", home: homeCA, psql: overTLS13},
	},
	"system": {
		{query: "sslrootcert=system", psql: notConnected},
		{query: "sslrootcert=system", env: "SSL_CERT_FILE=ca.crt", psql: overTLS13},
		{query: "sslrootcert=system", env: "SSL_CERT_FILE=ca.crt SSL_CERT_DIR=", home: homeRevoking, psql: overTLS13},
		{env: "PGSSLROOTCERT=system SSL_CERT_FILE=other.crt SSL_CERT_DIR=missing:unhashed:hashed", psql: overTLS13},
		{query: "sslrootcert=system", env: "SSL_CERT_FILE=other.crt SSL_CERT_DIR=unhashed", psql: notConnected},
		{query: "sslrootcert=system", env: "SSL_CERT_FILE=missing SSL_CERT_DIR=missing", psql: notConnected, advice: "SSL_CERT_FILE"},
		{query: "sslrootcert=system&sslmode=require", env: "SSL_CERT_FILE=ca.crt", psql: notConnected, advice: "verify-full"},
		{query: "sslrootcert=system", env: "SSL_CERT_FILE=ca.crt PGREQUIRESSL=1", psql: notConnected, advice: "verify-full"},
	},
	"revocation": {
		{query: verifiedByCA + "&sslcrl=empty.crl", home: homeRevoking, psql: overTLS13},
		{query: verifiedByCA + "&sslcrl=", env: "PGSSLCRL=empty.crl", home: homeRevoking, psql: notConnected},
		{query: verifiedByCA + "&sslcrl=missing.crl", home: homeRevoking, psql: overTLS13, advice: "missing.crl"},
		{query: "sslmode=require", home: homeCA + homeRevoking, psql: notConnected},
		{query: "sslmode=require&sslcrl=revoking.crl", psql: overTLS13},
		{query: verifiedByCA + "&sslcrldir=hashed", home: homeRevoking, psql: overTLS13},
		{query: verifiedByCA, env: "PGSSLCRLDIR=revoking", psql: notConnected, advice: "revoked"},
		{query: verifiedByCA + "&sslcrldir=unhashed", psql: notConnected, advice: "openssl rehash"},
		{query: verifiedByCA + "&sslcrldir=missing", psql: notConnected},
		{query: verifiedByCA, env: "PGSSLCRLDIR=:", psql: notConnected, advice: "PGSSLCRLDIR"},
		{query: verifiedByCA + "&sslcrldir=link/../hashed", psql: notConnected, advice: "revoked"},
		{query: verifiedByCA + "&sslcrldir=hashed&sslcrl=revoking.crl", psql: notConnected},
	},
	"client certificates": {
		{query: asHolder, home: homePair, psql: overTLS13 + withCertificate},
		{query: asHolder + "&sslcert=holder.crt", home: ".postgresql/postgresql.key=holder.key", psql: overTLS13 + withCertificate},
		{query: asHolder + "&sslcert=holder.crt&sslkey=open.key", psql: notConnected, advice: "chmod 600"},
		{query: asHolder + "&sslcertmode=disable", home: homePair, psql: notConnected},
		{query: "sslmode=require&sslcert=holder.crt", psql: notConnected, advice: "sslkey"},
		{query: "sslmode=require", home: ".postgresql/postgresql.crt=holder.crt", psql: notConnected, advice: "sslkey"},
		{query: "sslmode=require&sslcert=missing.crt&sslkey=missing.key", psql: overTLS13, advice: "missing.crt"},
		{query: "sslmode=require&sslcert=holder.crt&sslkey=open.key", env: "PGSSLCERTMODE=disable", psql: overTLS13},
		{query: "sslcertmode=require", psql: notConnected},
	},
	"login": {
		{query: "channel_binding=require&require_auth=scram-sha-256", psql: overTLS13},
		{query: "channel_binding=&user=" + AnyUser, env: "PGCHANNELBINDING=require", psql: notConnected},
		{query: "user=" + AnyUser, env: "PGCHANNELBINDING=require", psql: notConnected},
		{env: "PGCHANNELBINDING=", psql: notConnected},
		{query: "channel_binding=require&sslmode=allow", psql: notConnected, console: overTLS13},
		{env: "PGREQUIREAUTH=scram-sha-256", psql: overTLS13, advice: "channel_binding=require", console: overTLS13},
		{env: "PGREQUIREAUTH=", psql: notConnected},
		{query: "hostaddr=&sslcrldir=", env: "PGSSLCRLDIR=revoking", psql: overTLS13},
		{env: "PGREQUIREPEER=nobody", psql: overTLS13},
		{query: "host=SOCKETS", env: "PGREQUIREPEER=nobody", psql: notConnected, advice: "PGREQUIREPEER"},
		{env: "PGHOSTADDR=127.0.0.1", psql: overTLS13, advice: "as the host"},
		{env: "PGSERVICE=shop", home: ".pg_service.conf=services", psql: notConnected, advice: "into the URL"},
		{env: "PGSERVICE=", psql: notConnected},
		{env: "PGTARGETSESSIONATTRS=read-write", psql: overTLS13},
		{env: "PGTARGETSESSIONATTRS=read-only", psql: notConnected, advice: "PGTARGETSESSIONATTRS", console: notConnected},
	},
	"handshake": {
		{query: "ssl_max_protocol_version=TLSv1.2", psql: overTLS12},
		{env: "PGSSLMAXPROTOCOLVERSION=tlsv1.2 PGSSLMINPROTOCOLVERSION=TLSv1", psql: overTLS12},
		{env: "PGSSLMINPROTOCOLVERSION=TLSv1.3", psql: overTLS13},
		{query: "ssl_min_protocol_version=TLSv1.3", env: "PGSSLMAXPROTOCOLVERSION=TLSv1.2", psql: notConnected},
		{env: "PGSSLMAXPROTOCOLVERSION=TLSv1.1", psql: notConnected},
		{env: "PGGSSENCMODE=require", psql: notConnected},
		{env: "PGGSSENCMODE=", psql: notConnected},
		{env: "PGSSLNEGOTIATION=direct", psql: notConnected},
		{query: "sslmode=require&sslnegotiation=", psql: notConnected},
		{query: "sslsni=0", psql: overTLS13},
		{query: "host=localhost", env: "PGSSLSNI=0", psql: overTLS13, advice: "PGSSLSNI"},
	},
	"password file": {
		{query: "password=", home: ".pgpass=passwords", psql: overTLS13},
		{query: "password=&passfile=open-passwords", psql: notConnected, advice: "chmod 600"},
		{env: "PGPASSWORD= PGPASSFILE=open-passwords", psql: notConnected, advice: "chmod 600"},
		{query: "password=&passfile=", env: "PGPASSFILE=passwords", psql: notConnected},
	},
}

// keywordCases have the end of a keyword/value string as their query. Only the commands that act as a client take such a string.
var keywordCases = []urlCase{
	{psql: overTLS13},
	{query: "sslmode = 'verify-full'\tsslrootcert=c\\a.crt keepalives=1 options='-c work_mem=5MB'", psql: overTLS13},
	{query: "sslmode=", env: "PGSSLMODE=verify-full", psql: notConnected, advice: "sslmode must be one of"},
	{query: "sslmode= user=app", psql: notConnected, advice: "sslmode must be one of"},
	{query: "sslmod=verify-full", psql: notConnected, advice: "sslmod"},
	{query: "sslmode='verify-full", psql: notConnected, advice: "single quotes"},
	{query: `application_name='a\' sslmode=disable&b=+%'`, psql: overTLS13},
	{query: "sslmode=verify-full sslrootcert=ca.crt sslcrl=revoking.crl", psql: notConnected, advice: "revoked"},
	{query: "password=", home: ".pgpass=passwords", psql: overTLS13},
	{query: "require_auth=md5", psql: notConnected, advice: "require_auth"},
	{query: "sslnegotiation=direct", psql: notConnected, advice: "needs sslmode"},
	{query: "host=SOCKETS", env: "PGSERVICE=shop PGPASSFILE=open-passwords", home: ".pg_service.conf=services", psql: inPlainText},
}

// With the same URL and environment, check --connect ends as psql does, and so do the file that init writes and the
// console's commands.
func TestURLMeansWhatItMeansToPsql(t *testing.T) {
	t.Parallel()
	l := newURLLab(t)
	for subject, cases := range urlCases {
		t.Run(subject, func(t *testing.T) {
			for _, c := range cases {
				l.compare(t, c, nil)
			}
		})
	}
	t.Run("without HOME", func(t *testing.T) {
		// The commands get a password database that names the case's home directory.
		const script = `echo "root:x:0:0::$HOME:/bin/sh" > passwd && mount --bind passwd /etc/passwd && exec env "$@"`
		inNamespace := []string{"unshare", "--map-root-user", "--mount", "sh", "-c", script, "sh"}
		if out, err := l.run(t, nil, append(inNamespace, "true")...); err != nil {
			t.Skipf("no mount namespace: %v: %s", err, out)
		}
		for _, change := range []string{"--unset=HOME", "HOME="} {
			prefix := slices.Concat(inNamespace, []string{change})
			l.compare(t, urlCase{query: "sslmode=require", home: homeOtherCA, psql: notConnected}, prefix)
			l.compare(t, urlCase{query: verifiedByCA, home: homeRevoking, psql: notConnected}, prefix)
			l.compare(t, urlCase{query: "password=", home: ".pgpass=passwords", psql: overTLS13}, prefix)
		}
	})
	t.Run("keyword strings", func(t *testing.T) {
		for _, c := range keywordCases {
			l.compareKeywords(t, c)
		}
	})
	t.Run("other commands", func(t *testing.T) {
		env, location := l.environment(t, urlCase{home: homeRevoking}), l.url(verifiedByCA)
		for _, args := range []string{"explain -d", "top -d", "switchover main -d", "soak --for 1s"} {
			out, _ := l.run(t, env, slices.Concat([]string{try.Get(Program())}, strings.Fields(args), []string{location})...)
			Mentions(t, args, out, "was revoked")
		}
	})
	t.Run("--server-ca keeps the CRL", func(t *testing.T) {
		location := l.url("sslcrl=revoking.crl")
		outcome, out := l.connect(t, l.environment(t, urlCase{}), try.Get(Program()), "check", "--connect", "--server-ca", "ca.crt", location)
		Same(t, "the outcome", outcome, notConnected)
		Mentions(t, "the check", out, "revoked")
	})
}

// urlLab is a server with TLS, and a directory with certificates.
type urlLab struct {
	server    *pgcluster.Node
	dir, psql string
}

func newURLLab(t *testing.T) *urlLab {
	const version = "18" // Older versions of psql lack some parameters.
	pgcluster.Need(t, version)
	g := StartGroup(t, Front{Conf: map[string]string{"log_connections": "on"}})
	g.SQL("CREATE ROLE " + certificateUser + " LOGIN PASSWORD $$" + AppPassword + "$$")
	g.SQL("CREATE DATABASE fencepost") // The console's commands log in to it.
	hba := filepath.Join(g.Node.DataDir, "pg_hba.conf")
	rules := fmt.Sprintf("hostssl all %s all scram-sha-256 clientcert=verify-ca\nhost all %[1]s all reject\n", certificateUser)
	Must(t, os.WriteFile(hba, []byte(rules+File(t, hba)), 0o600))
	ca := testcert.New(t)
	shown := ca.Issue("localhost", nil)
	OfferTLS(t, g.Node, ca, shown)
	Await(t, "the server's TLS", func() bool { return newSessionShows(t, g, "ssl") == "on" })
	l := &urlLab{server: g.Node, dir: t.TempDir(), psql: filepath.Join(try.Get(pgcluster.Find(version)), "psql")}
	l.writeFiles(t, ca, shown)
	return l
}

func writeWithParents(t *testing.T, path, text string, mode os.FileMode) {
	Must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	Must(t, os.WriteFile(path, []byte(text), mode))
	Must(t, os.Chmod(path, mode))
}

func (l *urlLab) writeFiles(t *testing.T, ca *testcert.Authority, shown testcert.Pair) {
	const caNameHash = "f20e0b1e" // What openssl x509 -hash prints for the subject of every testcert.Authority.
	tomorrow := time.Now().AddDate(0, 0, 1)
	root, holder := File(t, ca.CA), ca.Issue(certificateUser, nil)
	empty := File(t, ca.Revoke(tomorrow))
	revoking := File(t, ca.Revoke(tomorrow, shown))
	passwords := "*:*:*:*:" + strings.ReplaceAll(AppPassword, ":", `\:`)
	for name, text := range map[string]string{
		"ca.crt":                           root,
		"other.crt":                        string(testcert.NewCADraft("other", nil).PEM()),
		"holder.crt":                       File(t, holder.Cert),
		"holder.key":                       File(t, holder.Key),
		"empty.crl":                        empty,
		"revoking.crl":                     revoking,
		"hashed/" + caNameHash + ".0":      root,
		"hashed/" + caNameHash + ".r0":     empty,
		"revoking/" + caNameHash + ".r0":   revoking,
		"unhashed/ca.crt":                  root,
		"unhashed/empty.crl":               empty,
		"far/ca.crt":                       string(testcert.NewCADraft("far", nil).PEM()),
		"far/hashed/" + caNameHash + ".r0": revoking,
		"passwords":                        passwords,
		"services":                         "[shop]\nsslmode=verify-full\n",
	} {
		writeWithParents(t, filepath.Join(l.dir, name), text, 0o600)
	}
	Must(t, os.Symlink("far/hashed", filepath.Join(l.dir, "link")))
	writeWithParents(t, filepath.Join(l.dir, "open.key"), File(t, holder.Key), 0o644)
	writeWithParents(t, filepath.Join(l.dir, "open-passwords"), passwords, 0o640)
}

func (l *urlLab) url(query string) string {
	query = strings.ReplaceAll(query, "SOCKETS", url.PathEscape(l.server.SocketDir))
	return fmt.Sprintf("postgres://%s@%s/e2e?%s", AppUser, l.server.Addr(), query)
}

// environment makes the case's home directory, and returns the variables.
func (l *urlLab) environment(t *testing.T, c urlCase) []string {
	home := t.TempDir()
	for file := range strings.FieldsSeq(c.home) {
		name, source, _ := strings.Cut(file, "=")
		writeWithParents(t, filepath.Join(home, name), File(t, filepath.Join(l.dir, source)), 0o600)
	}
	return append([]string{"HOME=" + home, "XDG_STATE_HOME=" + home, "PGPASSWORD=" + AppPassword}, strings.Fields(c.env)...)
}

func (l *urlLab) run(t *testing.T, env []string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), Patience)
	defer cancel()
	command := exec.CommandContext(ctx, args[0], args[1:]...)
	command.Dir = l.dir
	command.Env = append([]string{"PATH=" + os.Getenv("PATH"), "GOCOVERDIR=" + os.Getenv("GOCOVERDIR")}, env...)
	out, err := command.CombinedOutput()
	Must(t, ctx.Err(), string(out))
	return string(out), err
}

var (
	authorizedLogin = regexp.MustCompile(`connection authorized: user=(\w+).*`)
	tlsVersionInLog = regexp.MustCompile(`TLSv1\.\d`)
)

// notAConsole is PostgreSQL's answer to the first command of a console's client. It shows that the login has succeeded.
const notAConsole = `unrecognized configuration parameter "version"`

// connect runs a command that logs in, and reads the outcome from the server's log. If the logins differ, it lists their outcomes.
func (l *urlLab) connect(t *testing.T, env []string, args ...string) (outcome, output string) {
	logged := len(l.server.Log())
	output, err := l.run(t, env, args...)
	if err != nil && !strings.Contains(output, notAConsole) {
		return notConnected, output
	}
	var outcomes []string
	for _, login := range authorizedLogin.FindAllStringSubmatch(l.server.Log()[logged:], -1) {
		outcome := cmp.Or(tlsVersionInLog.FindString(login[0]), inPlainText)
		if login[1] == certificateUser {
			outcome += withCertificate
		}
		outcomes = append(outcomes, outcome)
	}
	return strings.Join(slices.Compact(outcomes), ", "), output
}

func (c urlCase) expect(t *testing.T, who, want, advice, outcome, output string) {
	if outcome != want || !strings.Contains(output, advice) {
		t.Errorf("?%s, variables %q, files %q: %s: got %s, want %s %q\n%s", c.query, c.env, c.home, who, outcome, want, advice, output)
	}
}

// compareKeywords runs psql and console for one of keywordCases.
func (l *urlLab) compareKeywords(t *testing.T, c urlCase) {
	env := l.environment(t, c)
	rest := strings.ReplaceAll(c.query, "SOCKETS", l.server.SocketDir)
	text := fmt.Sprintf("host=127.0.0.1 port=%d user=%s dbname=e2e %s", l.server.Port, AppUser, rest)
	want, output := l.connect(t, env, l.psql, "-Xwc", "", text)
	c.expect(t, "psql", c.psql, "", want, output)
	outcome, output := l.connect(t, env, try.Get(Program()), "console", "-d", text, "")
	c.expect(t, "console", want, c.advice, outcome, output)
}

// compare runs psql, check, console and init for a case. Each command line begins with prefix.
func (l *urlLab) compare(t *testing.T, c urlCase, prefix []string) {
	env, location, program := l.environment(t, c), l.url(c.query), try.Get(Program())
	command := func(args ...string) []string { return slices.Concat(prefix, args) }
	want, output := l.connect(t, env, command(l.psql, "-Xwc", "", location)...)
	c.expect(t, "psql", c.psql, "", want, output)
	want = cmp.Or(c.instead, want)
	if c.advice != "" {
		want = notConnected
	}
	outcome, output := l.connect(t, env, command(program, "check", "--connect", location)...)
	c.expect(t, "check", want, c.advice, outcome, output)

	outcome, output = l.connect(t, env, command(program, "console", "-d", location, "")...)
	if c.console != "" {
		c.expect(t, "console", c.console, "", outcome, output)
	} else {
		c.expect(t, "console", want, c.advice, outcome, output)
	}

	// The file is in another directory, and is checked without the case's variables and home directory.
	file := filepath.Join(t.TempDir(), "fencepost.toml")
	outcome = notConnected
	output, err := l.run(t, env, command(program, "init", location, file)...)
	if err == nil {
		outcome, output = l.connect(t, nil, program, "check", "--connect", file)
	}
	c.expect(t, "init", want, c.advice, outcome, output)
}
