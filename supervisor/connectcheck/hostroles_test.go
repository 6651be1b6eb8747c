package connectcheck

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"fencepost/internal/config"
	"fencepost/internal/role"
)

func TestCheckupComparesTheHostsOfAShard(t *testing.T) {
	t.Parallel()
	var (
		primary  = role.Identity{SystemID: 1, Started: time.Unix(1, 0)}
		promoted = role.Identity{SystemID: 1, Started: time.Unix(2, 0)}
		standby  = role.Identity{SystemID: 1, InRecovery: true}
		foreign  = role.Identity{SystemID: 2, InRecovery: true}
		readOnly = role.Identity{SystemID: 1, ReadOnly: true}
	)
	for name, c := range map[string]struct {
		first, second role.Identity
		secondRole    config.Role
		want          string
	}{
		"a primary and a standby":      {primary, standby, config.RoleAuto, ""},
		"one server under two names":   {primary, primary, config.RoleAuto, ""},
		"a rehearsed promotion":        {primary, promoted, config.RoleReplica, ""},
		"a standby that hides its ID":  {primary, role.Identity{InRecovery: true}, config.RoleAuto, ""},
		"two primaries":                {primary, promoted, config.RoleAuto, "h0:5432 and h1:5432 accept writes"},
		"a standby of another cluster": {primary, foreign, config.RoleAuto, "h0:5432 and h1:5432 belong to different clusters"},
		"a standby left behind":        {role.Identity{Timeline: 2}, role.Identity{Timeline: 1, InRecovery: true}, config.RoleAuto, "h1:5432 is not streaming"},
		"a later timeline":             {role.Identity{Timeline: 2}, role.Identity{Timeline: 3, InRecovery: true, Receiver: 9}, config.RoleAuto, "h1:5432 is on timeline 3"},
		"a hidden timeline":            {role.Identity{Timeline: 2}, standby, config.RoleAuto, ""},
		"a read-only primary":          {readOnly, standby, config.RoleAuto, "h0:5432 is read-only"},
	} {
		s := &config.Shard{Name: "main", Hosts: []config.Host{{Addr: "h0:5432", Role: config.RoleAuto}, {Addr: "h1:5432", Role: c.secondRole}}}
		var visits []*loginAttempt
		for i, id := range []role.Identity{c.first, c.second} {
			visits = append(visits, &loginAttempt{host: fmt.Sprintf("h%d:5432", i), shard: s, monitoredShard: s, identity: id})
		}
		got := hostRolesWarning(s, visits)
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestCheckupDoesNotTrustTheControlFileOfAStreamingStandby(t *testing.T) {
	t.Parallel()
	primary := &loginAttempt{identity: role.Identity{Timeline: 2}}
	for _, isBlind := range []bool{false, true} {
		standby := &loginAttempt{identity: role.Identity{Timeline: 1, InRecovery: true, Receiver: 9}, settings: serverSettings{lacksStatsPrivilege: isBlind}}
		if warning := timelineWarning(primary, []*loginAttempt{standby}); (warning == "") != isBlind {
			t.Errorf("blind %t: got the warning %q", isBlind, warning)
		}
	}
}

func TestCheckupWarnsOfAnUntestedShardThatSharesAHost(t *testing.T) {
	t.Parallel()
	cfg, err := config.Parse("fencepost.toml", []byte(`
[users.app]
password = "md5a3556571e93b0d20722ba62be61e8c2d"
[shards.tested]
hosts = [{ addr = "shared:5432", role = "any" }]
[shards.untested]
hosts = [{ addr = "shared:5432", role = "any" }, { addr = "other:5432", role = "any" }]
[databases.app]
shard = "tested"
user = "app"
password = "secret"
`))
	if err != nil {
		t.Fatal(err)
	}
	visits := newLoginPlan(cfg).requiredAttempts()
	if got := hostRolesWarning(cfg.Shards["tested"], visits); got != "" {
		t.Errorf("the shard with a password: got %q, want no warning", got)
	}
	if got := hostRolesWarning(cfg.Shards["untested"], visits); !strings.Contains(got, "no server was tested") {
		t.Errorf("the shard without a password: got %q, want a warning", got)
	}
}

func TestCheckupResolvesJoin(t *testing.T) {
	t.Parallel()
	// The resolver refuses a name with an empty label without asking a server.
	for entry, resolves := range map[string]bool{"127.0.0.1:7946": true, "fleet..test:7946": false} {
		var out strings.Builder
		isSound, err := Run(t.Context(), &config.Config{Fleet: &config.Fleet{Size: 1, Join: []string{entry}}}, &out)
		hasWarned := strings.Contains(out.String(), "a name in join has no address")
		if err != nil || isSound != resolves || hasWarned == resolves {
			t.Errorf("%s: sound %v, %v, %q", entry, isSound, err, out.String())
		}
	}
}
