package failover

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/writer"
	. "fencepost/test/e2e"
)

// startReadWriteClient starts a writer that begins each transaction with BEGIN READ WRITE, as lib/pq does.
func startReadWriteClient(t *testing.T, p *Pooler) *writer.Group {
	address := fmt.Sprintf("postgres://%s@%s/e2e?sslmode=disable", url.UserPassword(AppUser, AppPassword), p.Addr)
	insert := func(ctx context.Context, conn *pgx.Conn, name string, n int) (port int, err error) {
		err = pgx.BeginTxFunc(ctx, conn, pgx.TxOptions{AccessMode: pgx.ReadWrite}, func(pgx.Tx) error {
			port, err = writer.Insert(ctx, conn, name, n)
			return err
		})
		return port, err
	}
	w := &writer.Group{}
	t.Cleanup(w.End)
	w.Start(writer.Client{Name: p.Name, Connect: writer.To(address), Transaction: insert, Pause: writer.Every(20 * time.Millisecond), Limit: Patience})
	return w
}

// serveReadOnlyPrimary makes the group's primary read-only, and returns when a client of each process has written to it all the same. A URL
// is left out, because it cannot shorten the two minutes that this takes by default.
func serveReadOnlyPrimary(t *testing.T, g *Group) (poolers []*Pooler, writers []*writer.Group) {
	setReadOnly(g, g.Node, "on")
	for _, way := range []WayIn{BySmallestTOML, ByInit, ByINI} {
		p := way.Start(t, g.Nodes[0].Addr(), g.Nodes[1].Addr())
		p.Edit(t, strings.NewReplacer("[fencepost]\n", "[fencepost]\nquery_wait_timeout = '2s'\n", "[pgbouncer]\n", "[pgbouncer]\nquery_wait_timeout = 2\n").Replace)
		Must(t, p.Signal(syscall.SIGHUP))
		poolers = append(poolers, p)
		writers = append(writers, startReadWriteClient(t, p))
	}
	for i, w := range writers {
		Must(t, w.Await(t.Context(), g.Node.Port, time.Time{}), poolers[i].Name)
	}
	return poolers, writers
}

// awaitDecisions returns when each process holds the writes or has elected the promoted server.
func awaitDecisions(t *testing.T, poolers []*Pooler) {
	for _, p := range poolers {
		Await(t, p.Name+" has seen the promotion", func() bool {
			return strings.Contains(p.Log(), "writes wait: it") || strings.Contains(p.Log(), "is writable on timeline 2")
		})
	}
}

// staysOff reports whether no client writes to a server for a second.
func staysOff(writers []*writer.Group, n *pgcluster.Node) bool {
	return poll.Stays(time.Second, func() bool {
		for _, w := range writers {
			if acks := w.Acks(); acks[len(acks)-1].Port == n.Port {
				return false
			}
		}
		return true
	})
}

// Somebody takes the errors of a full disk for a failure, promotes the standby, and thinks better of it.
func TestPromotionBesideAServedReadOnlyPrimaryLosesNoRow(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1})
	primary, standby := g.Nodes[0], g.Nodes[1]
	poolers, writers := serveReadOnlyPrimary(t, g)
	Promoted(t, standby)
	awaitDecisions(t, poolers)
	Same(t, "the promotion is held", staysOff(writers, standby), true)
	for i, w := range writers {
		Same(t, "rows lost by "+poolers[i].Name, LostRows(t, w, primary), 0)
	}
}

// A switchover takes so long that clients are sent to the read-only primary again. The promoted server lacks their last rows, so it does
// not take over even when the old primary stops.
func TestSlowSwitchoverFromAReadOnlyPrimaryLosesNoRow(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1})
	primary, standby := g.Nodes[0], g.Nodes[1]
	poolers, writers := serveReadOnlyPrimary(t, g)
	g.Detach(standby)
	detached := time.Now()
	for _, w := range writers {
		Must(t, w.Await(t.Context(), primary.Port, detached))
	}
	Promoted(t, standby)
	awaitDecisions(t, poolers)
	Same(t, "the promotion is held", staysOff(writers, standby), true)
	Must(t, primary.Stop(t.Context(), pgcluster.Fast))
	Same(t, "it is held without the old primary", staysOff(writers, standby), true)
	Must(t, primary.Start(t.Context()))
	for i, w := range writers {
		Same(t, "rows lost by "+poolers[i].Name, LostRows(t, w, primary), 0)
	}
}

// A switchover that is over before query_wait_timeout needs no operator, although the old primary runs on.
func TestSwitchoverFromAReadOnlyPrimaryIsNotHeld(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1})
	old, next := g.Nodes[0], g.Nodes[1]
	var poolers []*Pooler
	var writers []*writer.Group
	for _, way := range WaysIn {
		p := way.Start(t, old.Addr(), next.Addr())
		w := startReadWriteClient(t, p)
		Must(t, w.Await(t.Context(), old.Port, time.Time{}), way)
		poolers = append(poolers, p)
		writers = append(writers, w)
	}
	setReadOnly(g, old, "on")
	for _, p := range poolers {
		Await(t, p.Name+" has seen the setting", func() bool { return strings.Contains(p.Log(), "it is read-only by its own settings") })
	}
	// The server cannot show a transaction that Fencepost has let through just before, and that has not reached it yet.
	for i, w := range writers {
		Await(t, "the client of "+poolers[i].Name+" waits", func() bool {
			acks := w.Acks()
			return time.Since(acks[len(acks)-1].At) > time.Second
		})
	}
	g.Until(old, "SELECT count(*) = 0 FROM pg_stat_activity WHERE usename = '"+AppUser+"' AND xact_start IS NOT NULL AND application_name NOT LIKE 'fencepost%'")
	Must(t, g.Cluster.CatchUp(t.Context()))
	g.Promote(next)
	for i, w := range writers {
		Should(t, w.Await(t.Context(), next.Port, time.Time{}), poolers[i].Name)
		Same(t, "rows lost by "+poolers[i].Name, LostRows(t, w, next), 0)
	}
}
