package operations

import (
	"os/exec"
	"strings"
	"testing"

	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

// An imported userlist often has hashes for the applications and one plaintext password for the console. PostgreSQL need not know that user.
func TestCheckWithOnlyAConsolePassword(t *testing.T) {
	t.Parallel()
	node, db := NewDatabase(t, "18")
	for name, c := range map[string]struct {
		hosts  any
		passes bool
	}{
		"without monitors": {product.AnyRole(node.Addr()), true},
		"with monitors":    {[]string{node.Addr()}, false},
	} {
		f, err := product.Lay(product.Config{Dir: t.TempDir(), Settings: product.Settings{
			"fencepost": {"admin_users": []string{"console_only"}},
			"databases": {db: product.Section{"hosts": c.hosts}},
			"users":     {"console_only": product.Section{"password": "secret"}},
		}})
		Must(t, err)
		out, err := exec.Command(try.Get(Program()), "check", "--connect", "-c", f.File).CombinedOutput()
		if (err == nil) != c.passes || !strings.Contains(string(out), `as "console_only"`) {
			t.Errorf("%s: %v: %s", name, err, out)
		}
	}
}
