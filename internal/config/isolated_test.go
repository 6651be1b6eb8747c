package config

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"fencepost/soak/rig/try"
)

func TestFencingWithoutAFleetSizeWarns(t *testing.T) {
	t.Parallel()
	const settings = `
shards.main.hosts = ["127.0.0.1:5432"]
databases.app.shard = "main"
users.app.password = "secret"
[fleet]
secret_key = "c2l4dGVlbiBieXRlcyBvaw=="
name = "prod"
peer_id = 1
bind = "127.0.0.1:7946"
isolated = "fence"
fleet_size = %d
`
	for size, wantsWarning := range map[int]bool{1: true, 2: false} {
		path := filepath.Join(t.TempDir(), "fencepost.toml")
		try.To(os.WriteFile(path, fmt.Appendf(nil, settings, size), 0o600))
		warnings := try.Get(Load(path)).Warnings()
		hasWarning := slices.ContainsFunc(warnings, func(p Problem) bool { return p.Key == "fleet.isolated" })
		if hasWarning != wantsWarning {
			t.Errorf("fleet_size = %d: the warnings are %v", size, warnings)
		}
	}
}
