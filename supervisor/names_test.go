package supervisor

import (
	"context"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"fencepost/actors/admin/introspect"
	"fencepost/actors/lane"
	"fencepost/internal/config"
)

// Lanes hear of a name's new addresses, and neither of the same ones nor of a failed lookup.
func TestResolveNames(t *testing.T) {
	t.Parallel()
	cfg := &config.Config{Shards: map[string]*config.Shard{"s": {Hosts: []config.Host{{Addr: "db:1", Role: config.RoleAny}, {Addr: "10.0.0.9:1", Role: config.RoleAny}}}}}
	var names map[string]introspect.DNSAnswer
	var told []string
	for _, answer := range []string{"10.0.0.1", "::ffff:10.0.0.1", "fails", "10.0.0.2", "10.0.0.3"} {
		if answer == "10.0.0.2" {
			cfg.Fencepost.DNSMaxTTL = time.Hour // the next answer is not asked for
		}
		var changes []*lane.Resolved
		names, changes = resolveNames(t.Context(), cfg, names, func(context.Context, string) ([]netip.Addr, error) {
			addr, err := netip.ParseAddr(answer)
			return []netip.Addr{addr}, err
		})
		for _, c := range changes {
			told = append(told, fmt.Sprint(*c))
		}
	}
	if got := fmt.Sprint(told); got != "[{db [10.0.0.1]} {db [10.0.0.2]}]" {
		t.Error(got)
	}
}
