//go:build pam

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// PAM checks password, account and address, and the password that it took logs in to the server (make test-pam). pam_wrapper points the
// system's library to the test's services.
func TestPAMLogins(t *testing.T) {
	t.Parallel()
	modules, _ := filepath.Glob("/usr/lib/*/pam_wrapper/pam_matrix.so")
	if len(modules) == 0 {
		t.Fatal("pam_wrapper is missing: scripts/install.sh pam-wrapper")
	}
	dir, passwords := t.TempDir(), filepath.Join(t.TempDir(), "passwords")
	for _, service := range []string{"pgbouncer", "own", "other"} {
		must(t, os.WriteFile(filepath.Join(dir, service), fmt.Appendf(nil,
			"auth required pam_succeed_if.so quiet rhost = 127.0.0.1\nauth required %s passdb=%s\naccount required %[1]s passdb=%[2]s\n", modules[0], passwords), 0o600))
	}
	n, db := newDatabase(t, "15")
	l := &lab{t: t, node: n, db: db, pooler: startPooler(t, settings{host: n.Addr(), dbname: db, lines: []string{`auth_type = "pam"`},
		env: []string{"LD_PRELOAD=libpam_wrapper.so", "PAM_WRAPPER=1", "PAM_WRAPPER_SERVICE_DIR=" + dir}})}
	a, b := l.account(scramUsers, "first"), l.account(scramUsers, "second")
	must(t, os.WriteFile(passwords, fmt.Appendf(nil, "%s:first:pgbouncer\n%s:second:own\n", a.name, b.name), 0o600))
	only := func(in, out *account) {
		const refused = "28000 PAM authentication failed for user %q"
		same(t, "the password", in.at(l.transaction(), in.password), in.name)
		same(t, "a wrong one", in.at(l.transaction(), "wrong"), fmt.Sprintf(refused, in.name))
		same(t, "none", in.at(l.transaction(), ""), fmt.Sprintf(refused, in.name))
		same(t, "an account of another service", out.at(l.transaction(), out.password), fmt.Sprintf(refused, out.name))
	}
	only(a, b)
	l.write("hba", "host all all all pam pamservice=own\n")
	l.pooler.rewrite(t, func(s string) string {
		return replaceLine(s, "auth_type", "auth_type = \"hba\"\nauth_hba_file = \"hba\"")
	})
	l.reload()
	only(b, a)
}
