//go:build pam

package logins

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	. "fencepost/test/e2e"
)

func TestPAMLogins(t *testing.T) {
	t.Parallel()
	t.Run("clients", pamChecksClients)
	t.Run("connection probes", pamCountsNoConnectionProbe)
	t.Run("spare connections", pamCountsOneSpareConnection)
	t.Run("monitor", pamCountsOnlyTheTriesOfAMonitor)
	t.Run("monitor in another database", pamLeavesTheMonitorAnotherDatabase)
}

// PAM checks password, account and address, and the password that it took logs in to the server (make test-pam). pam_wrapper points the
// system's library to the test's services.
func pamChecksClients(t *testing.T) {
	t.Parallel()
	dir, passwords := t.TempDir(), filepath.Join(t.TempDir(), "passwords")
	for _, service := range []string{"pgbouncer", "own", "other"} {
		Must(t, os.WriteFile(filepath.Join(dir, service), fmt.Appendf(nil,
			"auth required pam_succeed_if.so quiet rhost = 127.0.0.1\nauth required %s passdb=%s\naccount required %[1]s passdb=%[2]s\n", matrixModule(t), passwords), 0o600))
	}
	n, db := NewDatabase(t, "15")
	l := &Lab{T: t, Node: n, DB: db, Pooler: StartPooler(t, Settings{Host: n.Addr(), DBName: db, Lines: []string{`auth_type = "pam"`},
		Env: []string{"LD_PRELOAD=libpam_wrapper.so", "PAM_WRAPPER=1", "PAM_WRAPPER_SERVICE_DIR=" + dir}})}
	a, b := newAccount(l, SCRAMUsers, "first"), newAccount(l, SCRAMUsers, "second")
	Must(t, os.WriteFile(passwords, fmt.Appendf(nil, "%s:first:pgbouncer\n%s:second:own\n", a.name, b.name), 0o600))
	only := func(in, out *account) {
		const refused = "28000 PAM authentication failed for user %q"
		Same(t, "the password", in.at(l.Transaction(), in.password), in.name)
		Same(t, "a wrong one", in.at(l.Transaction(), "wrong"), fmt.Sprintf(refused, in.name))
		Same(t, "none", in.at(l.Transaction(), ""), fmt.Sprintf(refused, in.name))
		Same(t, "an account of another service", out.at(l.Transaction(), out.password), fmt.Sprintf(refused, out.name))
	}
	only(a, b)
	writeFile(l, "hba", "host all all all pam pamservice=own\n")
	l.Pooler.Edit(t, func(s string) string {
		return ReplaceLine(s, "auth_type", "auth_type = \"hba\"\nauth_hba_file = \"hba\"")
	})
	reload(l)
	only(b, a)
}

// matrixModule is the PAM module that reads passwords from a file.
func matrixModule(t *testing.T) string {
	modules, _ := filepath.Glob("/usr/lib/*/pam_wrapper/pam_matrix.so")
	if len(modules) == 0 {
		t.Fatal("pam_wrapper is missing: scripts/install.sh pam-wrapper")
	}
	return modules[0]
}
