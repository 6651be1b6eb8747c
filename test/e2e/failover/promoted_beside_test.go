package failover

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

// Where a standby is promoted beside the living primary, the old one gets no write for longer than it takes to ask the standbys:
// 100 ms, or, where a client reads from the standby, until the server tells that client's connection (PostgreSQL 14 and newer).
func TestTimedPromotedBesideTheLiving(t *testing.T) {
	for _, reads := range []bool{false, true} {
		t.Run(fmt.Sprintf("reads %t", reads), func(t *testing.T) {
			t.Parallel()
			l := StartFleet(t, fleet.Config{Members: 1, Alone: true, Follows: true,
				Change: Sharded(product.Section{"role_check_interval": "5s", "evidence_ttl": "10s"})})
			old, next := l.Servers[0], l.Servers[1]
			lasts := make([]time.Duration, 3)
			for i := range lasts {
				if i > 0 {
					Must(t, l.Mend(t.Context()))
					old, next = next, old
				}
				w := WriteAll(t, l, 4, old)[0]
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				read := make(chan error, 1)
				if reads { // logged in before the promotion: later there is no standby
					c, err := pgx.Connect(ctx, "postgres://"+fleet.User+"@"+l.Members[0].Addr+"/transaction?sslmode=disable&default_query_exec_mode=simple_protocol&options=-c%20fencepost.target%3Dstandby")
					Must(t, err)
					go func() { read <- readUntil(ctx, c) }()
				}
				since := Promoted(t, next.Node)
				Should(t, w.Await(t.Context(), next.Port, since))
				w.End()
				stop()
				if reads {
					Should(t, <-read)
				}
				n, last := Late(w, old, since)
				t.Logf("%d writes that began after the promotion were acknowledged by the old primary, the last begun after %s", n, last.Round(time.Millisecond))
				lasts[i] = last
			}
			Mostly(t, "writes on the old primary", time.Second, lasts) // aimed at are 100 ms; the primary itself is asked every 5 s
		})
	}
}

// readUntil reads until ctx ends, and closes the connection.
func readUntil(ctx context.Context, c *pgx.Conn) error {
	defer c.Close(context.WithoutCancel(ctx)) //nolint:errcheck // the test is over
	for ctx.Err() == nil {
		if _, err := c.Exec(ctx, "SELECT 1"); err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}
