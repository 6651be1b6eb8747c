package operations

import (
	"os/exec"
	"strings"
	"testing"

	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

func TestExplainSaysWhyItCannotLogIn(t *testing.T) {
	t.Parallel()
	path := try.Get(Program())
	f, err := product.Start(t.Context(), product.Config{Program: path, Dir: t.TempDir(), Settings: product.Settings{
		"fencepost": {"auth_type": "scram-sha-256", "admin_users": []string{"ops"}},
		"databases": {"app": product.Section{"hosts": product.AnyRole(FreeAddr(t))}},
		"users":     {"ops": product.Section{"password": "secret"}, "app": product.Section{"password": "secret"}},
	}})
	Must(t, err)
	defer f.Kill()

	failsWith := func(want, flag, value string) {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), path, "explain", flag, value).CombinedOutput()
		firstLine, _, _ := strings.Cut(string(out), "\n")
		if err == nil || !strings.Contains(firstLine, want) {
			t.Errorf("want %q, got %v: %s", want, err, out)
		}
	}
	failsWith("the password is missing or wrong", "-d", "postgres://ops:wrong@"+f.Addr)
	failsWith("admin_users or stats_users", "-d", "postgres://app:secret@"+f.Addr)
	f.Kill()
	failsWith("cannot reach Fencepost at the address in "+f.File, "-c", f.File)
}
