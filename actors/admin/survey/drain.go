package survey

import (
	"cmp"
	"context"
	"slices"
	"time"

	"fencepost/actors/frontend"
)

// SlowDrain is how long a shutdown waits for its last clients before they are listed.
const SlowDrain = 5 * time.Second

// Drain is a shutdown that still has clients.
type Drain struct {
	Since   time.Time
	Linger  time.Duration // with drain_grace; it can be cut short
	Timeout time.Duration // 0 means none
	Clients int
	// Oldest has the oldest last request, of those with a server connection if there are any.
	Oldest frontend.ClientRow
}

func (s *Survey) addDrain(ctx context.Context, ops Process) {
	since, linger := ops.DrainBegan()
	if since.IsZero() || s.At.Sub(since) < SlowDrain {
		return
	}
	clients, _ := Clients(ctx, ops) // A silent loop shows in LoopsError.
	clients = slices.DeleteFunc(clients, func(c frontend.ClientRow) bool { return c.Console || s.ServesAlone && !c.IsAtWork })
	if len(clients) == 0 {
		return
	}
	oldest := slices.MinFunc(clients, func(a, b frontend.ClientRow) int {
		return cmp.Or(cmp.Compare(min(b.Backend, 1), min(a.Backend, 1)), a.Requested.Compare(b.Requested))
	})
	s.Drain = &Drain{Since: since, Linger: linger, Timeout: ops.Config().Fencepost.DrainTimeout, Clients: len(clients), Oldest: oldest}
}
