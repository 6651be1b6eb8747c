package arch

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"
)

// pure packages decide and do nothing else: no clock, goroutine, random, I/O or log.
var pure = []string{
	"internal/wire", "internal/role", "internal/ownsql", "internal/sqltext", "internal/queries", "internal/state", "internal/replay", "internal/catalog", "internal/auth/hba",
	"internal/request", "internal/outcome", "internal/safetext", "internal/cacheline", "internal/share",
	"internal/conversation", "actors/backend/prepared", "actors/backend/cancellease",
	"actors/lane/pool", "actors/lane/grant", "actors/lane/placement", "actors/lane/quick",
	"actors/shard/known", "actors/shard/hold", "actors/shard/trail/confirmed", "actors/shard/election", "actors/shard/health", "actors/shard/trail", "actors/shard/lost",
	"actors/barrier/catchup", "actors/barrier/visible", "actors/channels/registry", "actors/frontend/phase", "actors/frontend/ending", "cluster/evidence", "cluster/readiness",
	"cluster/roll", "cluster/standing", "cluster/quota", "cluster/drift", "actors/admin/diagnosis", "actors/admin/prose",
}

// order is who may import whom: a package may import those on earlier lines. Every package of the product has a place.
var order = [][]string{
	{"internal/seldom"},
	{"internal/guard"},
	{"internal/cacheline", "internal/mono", "internal/dns", "internal/safetext", "internal/textfile", "internal/pgerr", "internal/ownsql", "internal/share"},
	{"internal/wire", "internal/role", "internal/auth/hba", "internal/auth/pam", "internal/senterrors", "internal/logfaults"},
	{"internal/sqltext", "internal/conversation"},
	{"internal/room", "internal/state", "internal/tlsconf"},
	{"internal/catalog", "internal/config", "internal/metrics"},
	{"internal/request", "internal/outcome"},
	{"internal/queries", "internal/replay", "internal/tracing", "internal/config/connurl"},
	{"internal/reads", "internal/eventloop", "internal/catalog/watch", "internal/standstill", "internal/config/pgbouncer", "internal/auth/directory"},
	{"internal/auth"},
	{"internal/auth/tokens", "internal/side"},

	{"actors/strategy", "actors/backend/cancellease", "cluster/readiness", "cluster/evidence"},
	{"actors/backend/prepared", "cluster/roll", "cluster/standing", "cluster/quota", "cluster/drift"},
	{"actors/monitor", "actors/backend", "cluster"},
	{"actors/shard/lost"},
	{"actors/shard/known"},
	{"actors/shard/hold", "actors/shard/trail/confirmed", "actors/shard/store"},
	{"actors/shard/election", "actors/shard/health", "actors/shard/trail", "actors/shard/story"},
	{"actors/shard/source"},
	{"actors/shard"},
	{"actors/barrier/catchup", "actors/barrier/visible"},
	{"actors/barrier", "actors/lane/permits", "actors/lane/pool", "actors/lane/grant", "actors/lane/quick"},
	{"actors/lane/placement", "actors/lane/conflicts", "actors/lane/echo"},
	{"actors/lane"},
	{"actors/channels/registry"},
	{"actors/catalogs", "actors/channels", "actors/frontend/phase", "actors/frontend/ending", "actors/frontend/recovery"},
	{"actors/frontend/cancelkey"},
	{"actors/frontend/shared"},
	{"actors/frontend/client"},
	{"actors/frontend/login", "actors/frontend/relay"},
	{"actors/frontend/console", "actors/frontend/carry"},
	{features},
	{"actors/frontend"},
	{"actors/admin/locks", "actors/admin/prose", "actors/admin/ask"},
	{"actors/admin/orders", "actors/admin/survey"},
	{"actors/admin/diagnosis"},
	{"actors/admin/show", "actors/admin/patrol"},
	{"actors/admin"},
	{"actors/admin/web/page"},
	{"actors/admin/web"},

	{"supervisor/authquery"},
	{"supervisor", "supervisor/checkup"},
	{"cmd/fencepost/top"},
	{"cmd/fencepost"},
}

// features stands for all other packages in that folder. They share a line, so none of them knows another.
const features = "actors/frontend/*"

func level(pkg string) int {
	line := slices.IndexFunc(order, func(l []string) bool { return slices.Contains(l, pkg) })
	if line < 0 && path.Dir(pkg) == path.Dir(features) {
		return level(features)
	}
	return line
}

// room is the top-level folder of a package.
func room(pkg string) string {
	top, _, _ := strings.Cut(pkg, "/")
	return top
}

// mayImport is the whole rule. The soak knows the program from outside, and the command ships parts of it. What is under
// test may know everything and is known to nothing.
func mayImport(pkg, to string) bool {
	switch {
	case room(pkg) == "test":
		return true
	case room(pkg) == "soak":
		return room(to) == "soak"
	case room(to) == "soak":
		return pkg == "cmd/fencepost"
	}
	return level(to) >= 0 && level(to) < level(pkg)
}

func checkImports(s source) (problems []string) {
	if s.isTest() {
		return nil
	}
	if !s.support() && level(s.dir()) < 0 {
		return []string{fmt.Sprintf("%s: package %s has no place in the order of imports", s.name, s.dir())}
	}
	for _, p := range sortedKeys(s.imports()) {
		if pkg, ok := strings.CutPrefix(p, module+"/"); ok && !mayImport(s.dir(), pkg) {
			problems = append(problems, fmt.Sprintf("%s imports %s, which is not below %s", s.name, pkg, s.dir()))
		}
	}
	return problems
}

// Over any number of steps, a package reaches only those below it, on every system the program is built for: no actor
// knows one further up, and nothing under test is shipped.
func TestNothingReachesUpwards(t *testing.T) {
	for _, system := range []string{"linux", "darwin", "freebsd"} {
		list := exec.Command("go", "list", "-f", `{{.ImportPath}} {{join .Deps " "}}`, "./...")
		list.Env = append(os.Environ(), "GOOS="+system, "CGO_ENABLED=0")
		out, err := list.Output()
		if err != nil {
			t.Fatalf("go list for %s: %v", system, err)
		}
		seen := 0
		for line := range strings.Lines(string(out)) {
			reached := strings.Fields(line)
			pkg := strings.TrimPrefix(reached[0], module+"/")
			if level(pkg) < 0 {
				continue
			}
			seen++
			for _, to := range reached[1:] {
				if to, ok := strings.CutPrefix(to, module+"/"); ok && !mayImport(pkg, to) {
					t.Errorf("%s: %s reaches %s", system, pkg, to)
				}
			}
		}
		if want := len(slices.Concat(order...)); seen < want {
			t.Errorf("%s: %d packages of the order are there, not %d", system, seen, want)
		}
	}
}

// What the lists of this file name is there.
func TestNamedPackagesExist(t *testing.T) {
	there := make(map[string]bool)
	for _, s := range sources(t) {
		there[s.dir()] = there[s.dir()] || !s.isTest()
	}
	for _, pkg := range slices.Concat(order...) {
		if !there[pkg] && pkg != features {
			t.Errorf("%s is named here and is not there", pkg)
		}
	}
}
