package cancelrace

import (
	"context"
	"errors"
	"fmt"
	"time"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
)

// The two arms.
const (
	fencepost = "fencepost"
	control   = "control"
)

// The one database and its user.
const (
	database = "race"
	user     = "racer"
)

// stopLimit bounds the end of the program.
const stopLimit = 20 * time.Second

// launch starts the program in front of a server and waits until it accepts.
func launch(ctx context.Context, path, arm, dir string, s setting, loops int, server string) (*product.Fencepost, error) {
	own := product.Section{"auth_type": "trust", "pool_mode": "transaction", "default_pool_size": s.pool, "query_wait_timeout": "5m",
		"event_loops": loops, "log_connections": false, "log_disconnections": false, "log_format": "json"}
	if s.late {
		own["cancel_ack_timeout"] = lateAckTimeout.String()
	}
	c := product.Config{Name: arm, Program: path, Dir: dir, Settings: product.Settings{"fencepost": own,
		"shards":    {"main": product.Section{"hosts": product.AnyRole(server)}},
		"databases": {database: product.Section{"shard": "main"}},
		"users":     {user: product.Section{"password": "any"}}}}
	if arm == control {
		c.Args = []string{"-without", "leases", "-c"}
	}
	return product.Start(ctx, c)
}

// settled puts Fencepost's own counts into the report, once no cancel is on its way and the relay has seen as many as were sent.
// The last cancel for a backend that is given up is counted when it ends, and shows in no gauge until then.
func (c *cell) settled(ctx context.Context, report *Cell) (sent, seen int64, err error) {
	defer try.Catch(&err)
	var running float64
	poll.Within(ctx, stopLimit, 50*time.Millisecond, func() (bool, error) { //nolint:errcheck // the last reading is judged
		m := try.Get(c.product.Metrics(ctx))
		if !m.Has("fencepost_pool_cancels_total") {
			try.To(errors.New("/metrics has no cancels by outcome"))
		}
		by := m.By("fencepost_pool_cancels_total", "outcome")
		report.Outcomes, running = by, m.Sum("fencepost_pool_cancels_in_flight")
		report.LeaseMean = 1000 * m.Sum("fencepost_pool_cancel_lease_seconds_sum") / max(m.Sum("fencepost_pool_cancel_lease_seconds_count"), 1)
		sent = int64(by["delivered"] + by["timed_out"] + by["uncertain"])
		seen = c.relay.Seen.Load() // with each reading: cleaning sends cancels after the last client has left
		// Fencepost counts a cancel that has timed out even if the relay has not read it yet. The control's count is not judged.
		countsAgree := sent == seen || c.o.Control && sent > seen
		return running == 0 && countsAgree, nil
	})
	if running > 0 {
		err = fmt.Errorf("%.0f cancels are still on their way %v after the last client has left", running, stopLimit)
	}
	return sent, seen, err
}
