package operations

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
)

func TestRefusedReloadIsAFinding(t *testing.T) {
	t.Parallel()
	const refused = "A reload was refused"
	for name, c := range map[string]struct{ file, mistake, want string }{
		"typo":        {"settings", "[users.x]\npasword = 'sesame'\n", "did you mean password?"},
		"syntax":      {"settings", "[users.x]\n\n\n\nx = [sesame\n", "fencepost.toml:"},
		"auth_file":   {"users", `"x" sesame` + "\n", "users:2: "},
		"hba":         {"hba", "host all all all ldap ldapbindpasswd=open sesame\n", "hba:3: "},
		"certificate": {"certificate", "", "client_tls_cert_file"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pair := testcert.New(t).Issue("localhost", nil)
			files := map[string]string{"users": t.TempDir() + "/users", "hba": t.TempDir() + "/hba", "certificate": pair.Cert}
			write := func(file, text string) { Must(t, os.WriteFile(files[file], []byte(text), 0o600)) }
			write("users", `"a" "b"`+"\n")
			write("hba", "local all all trust\nhost all all all trust\n")
			l := NewLab(t, "18", TLSLines("allow", pair, `auth_type = "hba"`, `log_level = "info"`,
				fmt.Sprintf("auth_file = %q", files["users"]), fmt.Sprintf("auth_hba_file = %q", files["hba"]))...)
			p := l.Pooler.Fencepost
			p.Tolerate("reload failed", "a changed TLS file")
			awaitNoFinding(t, l) // The ports open before the process has read all its files.
			files["settings"] = p.File
			sound := File(t, files[c.file])
			switch c.file {
			case "certificate":
				write(c.file, "sesame")
			case "settings":
				write(c.file, sound+c.mistake)
				Must(t, p.Signal(syscall.SIGHUP))
				write("users", `"a" "another"`+"\n") // That this file is taken must not end the finding.
				Await(t, "the users are read", func() bool { return strings.Contains(p.Log(), "were read again") })
			default:
				write(c.file, sound+c.mistake)
			}
			page := LeadsWith(t, p, refused)
			explained, _ := runProgram("explain", p.File)
			for _, text := range []string{page, explained} {
				Mentions(t, "the finding", strings.Join(strings.Fields(text), " "), refused, c.want, "a restart would fail")
				Same(t, "it has the secret", strings.Contains(text, "sesame"), false)
			}
			Same(t, "the log has the secret", strings.Contains(p.Log(), "sesame"), false)
			write(c.file, sound)
			if c.file == "settings" || c.file == "certificate" {
				l.Command("RELOAD")
			}
			awaitNoFinding(t, l)
		})
	}
}

func TestSettingThatNeedsARestartIsAFinding(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "listen_backlog = 100")
	l.Set("listen_backlog = 200")
	LeadsWith(t, l.Pooler.Fencepost, "Changed settings need a restart: listen_backlog")
	l.Set("listen_backlog = 100")
	awaitNoFinding(t, l)
}

func TestRemovalThatStopsAStartIsAFinding(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18")
	p := l.Pooler.Fencepost
	secret := t.TempDir() + "/secret"
	Must(t, os.WriteFile(p.File, fmt.Appendf(nil, "%s[users.x]\npassword = 'file:%s'\n", File(t, p.File), secret), 0o600))
	setPassword := func(password string) {
		Must(t, os.WriteFile(secret, []byte(password), 0o600))
		l.Command("RELOAD")
	}
	setPassword("sesame")
	setPassword("")
	Mentions(t, "the finding", LeadsWith(t, p, "Fencepost could not start with its present settings"), "users.x.password", "do not restart")
	setPassword("sesame")
	awaitNoFinding(t, l)
}

func awaitNoFinding(t *testing.T, l *Lab) {
	t.Helper()
	Await(t, "the finding ends", func() bool { return l.Rows("SHOW FINDINGS")[0]["severity"] == "ok" })
}
