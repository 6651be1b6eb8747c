package monitor

import (
	"context"
	"time"

	"fencepost/internal/role"
)

// Compare finds out whether two ways to log in at one address, which differ in their TLS server name, lead to different servers. It asks
// by the first, the second, and the first again, so that a restart is not taken for another server. A way that fails while the other
// works leads elsewhere, for the time being: sure is true only if all three were answered. It blocks for three logins and probes at
// most, or until ctx ends.
func Compare(ctx context.Context, first, second Config) (apart, sure bool) {
	before, other, after := look(ctx, first), look(ctx, second), look(ctx, first)
	alike := func(a, b role.Observation) bool { return a.SameServer(b) || a.Started.IsZero() && b.Started.IsZero() }
	if !alike(before, after) {
		return false, false
	}
	return !alike(before, other), !before.Started.IsZero() && !other.Started.IsZero()
}

// look asks a host once, with whatever login a monitor would use; zero if that fails.
func look(ctx context.Context, c Config) role.Observation {
	a := newAttempt(ctx)
	defer a.end()
	a.run(*c.withDefaults(), "")
	if a.link == nil {
		return role.Observation{}
	}
	id, _, _ := a.link.ask()
	return id.Observation(c.Host, role.Probe, time.Time{}, time.Time{})
}
