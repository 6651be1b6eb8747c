package operations

import (
	"crypto/md5"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"fencepost/internal/auth"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/testcert"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

// statusOfLogin requests a URL with a login, and does not follow a redirect. It waits out the limit on wrong passwords.
func statusOfLogin(t *testing.T, address, user, password string) (status int) {
	t.Helper()
	request := try.Get(http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil))
	request.SetBasicAuth(user, password)
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
	Await(t, "the login is checked", func() bool {
		answer, err := transport.RoundTrip(request)
		Must(t, err)
		Must(t, answer.Body.Close())
		status = answer.StatusCode
		return status != http.StatusTooManyRequests
	})
	return status
}

func consoleAdmits(t *testing.T, p *Pooler, sslMode, user, password string) bool {
	console := &product.Console{Addr: p.Addr, User: user, Password: password, SSLMode: sslMode}
	defer console.Close()
	_, err := console.Run(t.Context(), "SHOW VERSION")
	return err == nil
}

func TestStatusPageAdmitsNobodyWhomTheConsoleRefuses(t *testing.T) {
	t.Parallel()
	directory := try.Get(net.Listen("tcp", "127.0.0.1:0"))
	defer directory.Close()
	var binds atomic.Int32
	go func() { // The listener's end ends it.
		for c, err := directory.Accept(); err == nil; c, err = directory.Accept() {
			binds.Add(1)
			_ = c.Close()
		}
	}()
	ca := testcert.New(t)
	rules := filepath.Join(t.TempDir(), "hba.conf")
	Must(t, os.WriteFile(rules, fmt.Appendf(nil, `host pgbouncer rejected all reject
host all far 192.0.2.0/24 scram-sha-256
host all far all reject
hostnossl all secure all reject
hostssl all certified all scram-sha-256 clientcert=verify-full
host all trusted,bare all trust
host all listed all ldap ldapserver=127.0.0.1 ldapport=%d ldapprefix="cn="
host all all all scram-sha-256
`, directory.Addr().(*net.TCPAddr).Port), 0o600))
	sections := fmt.Sprintf("[users.verified]\npassword = %q\n[users.hashed]\npassword = 'md5%x'\n[users.bare]\n",
		try.Get(auth.NewVerifier("right", "")), md5.Sum([]byte("righthashed")))
	for _, user := range []string{"rejected", "far", "secure", "certified", "trusted", "listed"} {
		sections += fmt.Sprintf("[users.%s]\npassword = 'right'\n", user)
	}
	p := StartPooler(t, Settings{Host: "127.0.0.1:1", DBName: "none", Sections: sections, Lines: TLSLines("allow", ca.Issue("localhost", nil),
		`auth_type = "hba"`, fmt.Sprintf("auth_hba_file = %q\nclient_tls_ca_file = %q", rules, ca.CA),
		`stats_users = ["verified", "hashed", "bare", "rejected", "far", "secure", "certified", "trusted", "listed"]`)})

	schemes := map[string]string{"disable": "http", "require": "https"}
	for _, c := range []struct {
		sslMode, user, password string
		byConsole, byPage       bool
	}{
		{"disable", "ops", "ops", true, true},
		{"require", "ops", "ops", true, true},
		{"disable", "ops", "wrong", false, false},
		{"disable", AppUser, AppPassword, false, false},
		{"disable", "verified", "right", true, true},
		{"disable", "hashed", "right", false, false},
		{"disable", "rejected", "right", false, false},
		{"disable", "far", "right", false, false},
		{"disable", "secure", "right", false, false},
		{"require", "secure", "right", true, true},
		{"require", "certified", "right", false, false},
		{"disable", "trusted", "right", true, true},
		{"disable", "trusted", "wrong", true, false},
		{"disable", "bare", "", true, false},
	} {
		Same(t, fmt.Sprint("the console: ", c), consoleAdmits(t, p, c.sslMode, c.user, c.password), c.byConsole)
		status := statusOfLogin(t, schemes[c.sslMode]+"://"+p.HTTP+"/debug/survey", c.user, c.password)
		Same(t, fmt.Sprint("the page: ", c), status == http.StatusOK, c.byPage)
	}
	Same(t, "a user of LDAP", statusOfLogin(t, "http://"+p.HTTP+"/login", "listed", "right"), http.StatusUnauthorized)
	Same(t, "connections to the LDAP server", binds.Load(), 0)
	Await(t, "a refusal is logged", func() bool { return strings.Contains(p.Log(), "http login refused") })

	// A balancer hides the address to which the rules apply.
	p.Edit(t, func(text string) string {
		return strings.Replace(text, "[fencepost]\n", "[fencepost]\nproxy_protocol_networks = ['127.0.0.1']\n", 1)
	})
	_, err := p.Console(t.Context(), "RELOAD")
	Must(t, err)
	Same(t, "from a balancer", statusOfLogin(t, "http://"+p.HTTP+"/login", "ops", "ops"), http.StatusUnauthorized)
}

func TestStatusPageOnAWildcardAddress(t *testing.T) {
	t.Parallel()
	_, port, _ := net.SplitHostPort(FreeAddr(t))
	p := StartPooler(t, Settings{Host: "127.0.0.1:1", DBName: "none", Lines: []string{`auth_type = "any"`, `admin_http = "0.0.0.0:` + port + `"`},
		Sections: "[databases.session]\nuser = 'app'\n[databases.transaction]\nuser = 'app'\n[databases.statement]\nuser = 'app'\n[databases.missing]\nuser = 'app'"})
	Same(t, "the console", consoleAdmits(t, p, "", "ops", "wrong"), true)
	for path, want := range map[string]int{"/healthz": 200, "/readyz": 200, "/metrics": 200, "/": 401, "/pools": 401, "/debug/survey": 401} {
		Same(t, path, statusOfLogin(t, "http://127.0.0.1:"+port+path, "ops", "wrong"), want)
	}
	for path, want := range map[string]int{"/": 200, "/login": 303, "/debug/survey": 200, "/debug/pprof/heap": 404} {
		Same(t, path+" with a login", statusOfLogin(t, "http://127.0.0.1:"+port+path, "ops", "ops"), want)
	}
}

func TestInitSaysHowToLogIn(t *testing.T) {
	t.Parallel()
	certificate := testcert.New(t).Issue("localhost", nil)
	for name, flags := range map[string][]string{
		"alone":    nil,
		"with TLS": {"--tls-cert", certificate.Cert, "--tls-key", certificate.Key},
		"a member": {"--join", FreeAddr(t) + "," + FreeAddr(t)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, port, program := t.TempDir(), TwoFreePorts(t), try.Get(Program())
			file := filepath.Join(dir, "first.toml")
			args := []string{"init", file, "--hosts", "127.0.0.1:1", "--user", AppUser, "--password", AppPassword, "--port", strconv.Itoa(port)}
			printed := string(try.Get(exec.CommandContext(t.Context(), program, append(args, flags...)...).Output()))
			said := regexp.MustCompile(`open (\S+) on that machine.\nLog in as (\w+),`).FindStringSubmatch(printed)
			if said == nil {
				t.Fatalf("init does not say how to log in:\n%s", printed)
			}
			written := product.Settings{}
			Must(t, written.Add(string(try.Get(os.ReadFile(file)))))
			password := written["users"][said[2]].(product.Section)["password"].(string)
			p, err := product.Start(t.Context(), product.Config{Program: program, Dir: dir, File: file, MayFallBack: true,
				Env:      append([]string{"HOME=" + dir}, regexp.MustCompile(`MEMBER_\S+`).FindAllString(printed, -1)...),
				Settings: product.Settings{"fencepost": {"listen_port": port, "admin_http": fmt.Sprint("127.0.0.1:", port+1)}}})
			Must(t, err)
			defer func() { Must(t, p.Stop()) }()
			Same(t, "the printed login", statusOfLogin(t, said[1], said[2], password), http.StatusSeeOther)
			Same(t, "the application's login", statusOfLogin(t, said[1], AppUser, AppPassword), http.StatusUnauthorized)
			Same(t, "the password is shown", strings.Contains(printed+p.Log(), password), false)
		})
	}
}
