package logins

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"fencepost/internal/auth"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

// Only one database has clients while the password is changed. Another shard's cluster still has the old password.
func TestTwoVerifiersWorkInIdleDatabases(t *testing.T) {
	t.Parallel()
	lagging := StartGroup(t, Front{})
	l := StartGroup(t, Front{Lines: []string{`auth_type = "hba"`, fmt.Sprintf("auth_hba_file = %q", scramExcept(t, "ops")), `server_lifetime = "0s"`}})
	l.Settings.Sections = fmt.Sprintf("[databases.lagging]\nhosts = [%q]\ndbname = \"e2e\"\n", lagging.Node.Addr())
	l.Pooler = StartPooler(t, l.Settings)
	a := newAccount(l.Lab, SCRAMUsers, "old")
	before := a.stored()
	now := try.Get(auth.NewVerifier("new", before))
	lagging.SQL(fmt.Sprintf("CREATE ROLE %s LOGIN PASSWORD '%s' IN ROLE %s", a.name, before, SCRAMUsers))
	setSecret(l.Lab, a.name, before)
	Check(t, "before the change", a.at(l.Transaction(), "old"), nil, a.name)

	setSecret(l.Lab, a.name, now, before)
	Check(t, "the new password before ALTER ROLE", a.at(l.Session(), "new"), nil, a.name)
	l.SQL("ALTER ROLE " + a.name + " PASSWORD '" + now + "'")
	for _, password := range []string{"old", "new", "old"} {
		for _, database := range []string{"statement", "transaction", "lagging"} {
			Check(t, password+" at "+database, a.at(l.Mode(database), password), nil, a.name)
		}
	}
}

// The file is as import writes it, so the old password in the third field does not count.
func TestIgnoredOldPasswordIsReported(t *testing.T) {
	t.Parallel()
	users := filepath.Join(t.TempDir(), "users")
	Must(t, os.WriteFile(users, []byte(`"shop" "old"`+"\n"), 0o600))
	l := NewLab(t, "15", `auth_type = "hba"`, fmt.Sprintf("auth_hba_file = %q", scramExcept(t, "ops")),
		fmt.Sprintf("auth_file = %q", users), "auth_file_old_passwords = false")
	Must(t, os.WriteFile(users, []byte(`"shop" "new" "old"`+"\n"), 0o600))
	program := func(args ...string) string {
		out, _ := exec.CommandContext(t.Context(), try.Get(Program()), append(args, "-c", l.Pooler.File)...).CombinedOutput()
		return strings.Join(strings.Fields(string(out)), " ")
	}
	const warning = "a third field in plain text is ignored"
	for _, command := range []string{"RELOAD", "RELOAD FLEET"} {
		Mentions(t, command, program("console", command), warning, users+":1")
	}
	Mentions(t, "the service's reload", program("reload", fmt.Sprint(l.Pooler.Process().PID())), warning)

	var explained string
	Await(t, "explain reports the refused logins", func() bool {
		_, err := Connect(t.Context(), l.Transaction(), "shop", "old")
		Mentions(t, "the old password", fmt.Sprint(err), "28P01")
		explained = program("explain")
		return strings.Contains(explained, "28P01")
	})
	Mentions(t, "explain", explained, "third field of this user's line", users+":1: auth_file_old_passwords is off")
}
