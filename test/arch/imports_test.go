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
	"internal/wire", "internal/role", "internal/ownsql", "internal/sqltext", "internal/querystats", "internal/state", "internal/replay", "internal/catalog", "internal/auth/hba",
	"internal/request", "internal/commitoutcome", "internal/safetext", "internal/cacheline", "internal/fairshare",
	"internal/conversation", "actors/backend/cleanup", "actors/backend/prepared", "actors/backend/receipt", "actors/backend/cancellease", "actors/backend/serversession", "actors/backend/codeguard",
	"actors/lane/pool", "actors/lane/grant", "actors/lane/placement", "actors/lane/priority",
	"actors/shard/shardstate", "actors/shard/promotionhold", "actors/shard/walhistory/synccommit", "actors/shard/election", "actors/shard/health", "actors/shard/walhistory", "actors/shard/lostcommits",
	"actors/barrier/catchup", "actors/barrier/commitvisibility", "actors/channels/registry", "actors/frontend/phase", "actors/frontend/endpolicy", "cluster/evidence", "cluster/readiness",
	"cluster/membership", "cluster/fleetorders", "cluster/connquota", "cluster/configdrift", "actors/admin/diagnosis", "actors/admin/humanize",
}

// order is who may import whom: a package may import those on earlier lines. Every package of the product has a place.
var order = [][]string{
	{"internal/loglimit"},
	{"internal/guard"},
	{"internal/cacheline", "internal/monotime", "internal/dns", "internal/safetext", "internal/textfile", "internal/pgerr", "internal/ownsql", "internal/fairshare"},
	{"internal/wire", "internal/role", "internal/auth/hba", "internal/auth/pam", "internal/senterrors", "internal/logfaults"},
	{"internal/sqltext", "internal/conversation"},
	{"internal/connreserve", "internal/state", "internal/tlsconf"},
	{"internal/catalog", "internal/config", "internal/metrics"},
	{"internal/request", "internal/commitoutcome"},
	{"internal/querystats", "internal/replay", "internal/tracing", "internal/config/connurl"},
	{"internal/reads", "internal/eventloop", "internal/catalog/catalogcache", "internal/standstill", "internal/config/pgbouncer", "internal/auth/ldapauth"},
	{"internal/auth"},
	{"internal/auth/tokens", "internal/sideconn", "internal/supervision"},

	{"actors/backend/cancellease", "actors/backend/codeguard", "actors/backend/receipt", "actors/backend/reportedpid", "actors/backend/serversession", "cluster/readiness", "cluster/evidence"},
	{"actors/backend/prepared", "actors/backend/cleanup", "cluster/membership", "cluster/fleetorders", "cluster/connquota", "cluster/configdrift"},
	{"actors/monitor", "actors/backend", "cluster"},
	{"actors/shard/lostcommits"},
	{"actors/shard/shardstate"},
	{"actors/shard/promotionhold", "actors/shard/walhistory/synccommit", "actors/shard/statefile"},
	{"actors/shard/election", "actors/shard/health", "actors/shard/walhistory", "actors/shard/story"},
	{"actors/shard/source"},
	{"actors/shard"},
	{"actors/barrier/catchup", "actors/barrier/commitvisibility"},
	{"actors/barrier", "actors/lane/permits", "actors/lane/pool", "actors/lane/grant", "actors/lane/priority"},
	{"actors/lane/placement", "actors/lane/recoveryconflict", "actors/lane/pingcheck", "actors/lane/logincheck"},
	{"actors/lane"},
	{"actors/channels/registry"},
	{"actors/catalogs", "actors/channels", "actors/frontend/phase", "actors/frontend/endpolicy", "actors/frontend/recovery"},
	{"actors/frontend/cancelkey"},
	{"actors/frontend/shared"},
	{"actors/frontend/client"},
	{"actors/frontend/login", "actors/frontend/relay"},
	{"actors/frontend/console", "actors/frontend/settingsync"},
	{features},
	{"actors/frontend/failover"},
	{"actors/frontend"},
	{"actors/admin/lockgraph", "actors/admin/humanize", "actors/admin/ask"},
	{"actors/admin/orders", "actors/admin/introspect"},
	{"actors/admin/diagnosis"},
	{"actors/admin/show", "actors/admin/selfcheck"},
	{"actors/admin"},
	{"actors/admin/web/page"},
	{"actors/admin/web"},

	{"supervisor/authquery"},
	{"supervisor", "supervisor/connectcheck"},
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
