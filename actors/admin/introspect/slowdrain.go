package introspect

import (
	"cmp"
	"context"
	"slices"
	"time"

	"fencepost/actors/frontend"
)

// SlowDrainThreshold is how long a shutdown waits for its last clients before they are listed.
const SlowDrainThreshold = 5 * time.Second

// DrainProgress describes a shutdown that is still waiting for clients.
type DrainProgress struct {
	Since   time.Time
	Linger  time.Duration // includes drain_grace; it can be cut short
	Timeout time.Duration // 0 means none
	Clients int
	// Oldest is the client whose last request is the oldest. Clients that hold a server connection take precedence.
	Oldest frontend.ClientRow
}

func (s *Snapshot) addDrain(ctx context.Context, ops Process) {
	since, linger := ops.DrainBegan()
	if since.IsZero() || s.At.Sub(since) < SlowDrainThreshold {
		return
	}
	clients, _ := ClientRows(ctx, ops) // An event loop that does not answer is reported in LoopsError.
	clients = slices.DeleteFunc(clients, func(c frontend.ClientRow) bool { return c.Console || s.ServesAlone && !c.IsAtWork })
	if len(clients) == 0 {
		return
	}
	oldest := slices.MinFunc(clients, func(a, b frontend.ClientRow) int {
		return cmp.Or(cmp.Compare(min(b.Backend, 1), min(a.Backend, 1)), a.Requested.Compare(b.Requested))
	})
	s.Drain = &DrainProgress{Since: since, Linger: linger, Timeout: ops.Config().Fencepost.DrainTimeout, Clients: len(clients), Oldest: oldest}
}
