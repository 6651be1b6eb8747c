package monitor

import (
	"context"
	"time"

	"fencepost/internal/role"
)

// CompareServers finds out whether two logins at one address, which differ in their TLS server name, lead to different servers. It probes
// with the first Config, with the second, and with the first again, so that a restart is not mistaken for another server. If one login
// fails while the other works, they count as different for the time being. isConclusive is true only if all three probes were answered, and
// both with the first Config found the same server. CompareServers blocks for three connection attempts and probes, or until ctx ends.
func CompareServers(ctx context.Context, first, second Config) (areDifferent, isConclusive bool) {
	before, other, after := probeOnce(ctx, first), probeOnce(ctx, second), probeOnce(ctx, first)
	alike := func(a, b role.Observation) bool { return a.SameServer(b) || a.Started.IsZero() && b.Started.IsZero() }
	if !alike(before, after) {
		return false, false
	}
	return !alike(before, other), !before.Started.IsZero() && !other.Started.IsZero()
}

// probeOnce connects to a host with whatever login a monitor would use, and probes it once. It returns the zero Observation if that fails.
func probeOnce(ctx context.Context, c Config) role.Observation {
	a := newConnectAttempt(ctx)
	defer a.cancel()
	a.run(*c.withDefaults(), "")
	if a.link == nil {
		return role.Observation{}
	}
	id, _, _ := a.link.ask()
	return id.Observation(c.Host, role.Probe, time.Time{}, time.Time{})
}
