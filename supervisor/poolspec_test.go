package supervisor

import (
	"testing"
	"time"

	"fencepost/actors/lane"
	"fencepost/internal/config"
)

// The keepalives under a fleet's limit end an idle session within 23 s of a network outage. Without a check, a write that is sent on it
// afterwards gets 08007.
func TestIdleCheckPrecedesTheKeepalives(t *testing.T) {
	for _, c := range []struct {
		hasFleetLimit bool
		delay, want   time.Duration
	}{
		{false, 30 * time.Second, 30 * time.Second},
		{true, 30 * time.Second, 15 * time.Second},
		{true, time.Second, time.Second},
	} {
		spec := lane.PoolSpec{HasFleetLimit: c.hasFleetLimit}
		careForServers(&spec, &config.Fencepost{ServerCheckIdle: true, ServerCheckDelay: c.delay}, &config.Database{}, false)
		if spec.CheckAfter != c.want {
			t.Errorf("%+v: a connection is checked after %v", c, spec.CheckAfter)
		}
	}
}
