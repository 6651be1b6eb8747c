package e2e

import (
	"errors"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/role"
	"fencepost/soak/rig/pgcluster"
)

// stays checks that the primary serves a client's reads, until one of them was for a reason.
func (g *readers) stays(t testing.TB, c *raw, reason string) {
	t.Helper()
	before := g.stayed(reason)
	await(t, "a read stays for the reason "+reason, func() bool {
		c.says(t, fmt.Sprintf(oneRow, g.row(atPrimary)), query(readCounter))
		return g.stayed(reason) > before
	})
}

// A position that a standby has shown is not its position after a restart, nor that of the next primary's WAL.
func TestFreshReadsAcrossHistories(t *testing.T) {
	t.Parallel()
	g := newReaders(t, front{standbys: 2, shard: []string{fmt.Sprintf("monitor_user = %q", anyUser), `monitor_dbname = "refused"`}})
	old, next, stray := g.nodes[0], g.nodes[1], g.nodes[2]
	c := g.warm(t, g.database("brief"))

	// The next primary lacks what the stray has.
	g.detach(next)
	kept := g.n
	g.fill("lost", 20000)
	g.write()
	g.diverted(t, c, oneRow, query(readCounter))

	must(t, stray.Configure(map[string]string{"recovery_min_apply_delay": "1h"}))
	must(t, stray.Kill())
	must(t, stray.Start(t.Context()))
	g.notes(stray.Addr(), "reads=yes")
	g.write()
	g.stays(t, c, "stalled")
	must(t, stray.Configure(map[string]string{"recovery_min_apply_delay": "0"}))
	g.diverted(t, c, oneRow, query(readCounter))

	must(t, old.Stop(t.Context(), pgcluster.Fast))
	must(t, next.Configure(map[string]string{"bytea_output": "hex", "default_transaction_read_only": "off"}))
	g.promote(next)
	g.n = kept + 100
	g.write()
	g.elects(next, "healthy")
	for range 20 {
		c.says(t, fmt.Sprintf(oneRow, g.row(atPrimary)), query(readCounter))
	}

	g.sql("GRANT pg_read_all_stats TO " + anyUser)
	must(t, stray.Stop(t.Context(), pgcluster.Immediate))
	must(t, stray.Rebuild(t.Context(), next))
	must(t, stray.Configure(map[string]string{"bytea_output": "escape"}))
	g.write()
	g.diverted(t, c, oneRow, query(readCounter))
}

// A standby that refuses a pool's logins, or has no connection free, costs no read.
func TestFreshReadsWithoutAConnection(t *testing.T) {
	t.Parallel()
	g := newReaders(t, front{standbys: 1, lines: []string{"default_pool_size = 1", `server_login_retry = "100ms"`}})
	c, holder := g.warm(t, g.transaction()), mustLogin(t, g.transaction())
	g.inBlock(t, holder)
	g.stays(t, c, "no_connection")
	holder.does(t, "COMMIT")
	g.diverted(t, c, oneRow, query(readCounter))

	// No standby runs a read at this level.
	g.sql("ALTER DATABASE e2e SET default_transaction_isolation = serializable")
	must(t, g.cluster.CatchUp(t.Context()))
	g.command("RECONNECT")
	g.stays(t, c, "serializable")
	c.asks(t, "BEGIN READ ONLY; SHOW transaction_isolation; COMMIT", "serializable")
	g.sql("ALTER DATABASE e2e RESET ALL")
	g.diverted(t, c, oneRow, query(readCounter))

	// The primary's default is not the standby's.
	must(t, g.node.Configure(map[string]string{"default_transaction_isolation": "repeatable read"}))
	await(t, "transactions stay on the primary", func() bool {
		c.does(t, "BEGIN READ ONLY", "COMMIT")
		return g.stayed("repeatable_read") > 0
	})
	must(t, g.node.Configure(map[string]string{"default_transaction_isolation": "serializable"}))
	before := g.stayed("serializable")
	await(t, "reads stay on the primary", func() bool {
		_, err := c.query(readCounter)
		must(t, err)
		return g.stayed("serializable") > before
	})
	c.asks(t, "BEGIN READ ONLY; SHOW transaction_isolation; COMMIT", "serializable")
}

func TestReadsOnAurora(t *testing.T) {
	t.Parallel()
	g := newReaders(t, front{standbys: 1}, func(g *group) {
		g.asAurora("orders")
		g.sql("ALTER FUNCTION pg_last_wal_receive_lsn() STABLE") // a volatile one in a built-in's place keeps all reads on the primary
	})
	g.warm(t, g.transaction(), "options", "-c fencepost.reads=lagging")
	g.stays(t, mustLogin(t, g.transaction()), "no_position")
}

func TestBarrierAsksEveryVersion(t *testing.T) {
	t.Parallel()
	for _, version := range versions(t, "12", "15", "18") {
		conn, err := pgconn.Connect(t.Context(), server(t, version).URL(anyUser, "", "postgres"))
		must(t, err)
		results, err := conn.Exec(t.Context(), role.PositionQuery+";"+role.ReplayQuery+";"+role.ReplayQueryNoControl).ReadAll()
		must(t, errors.Join(err, conn.Close(t.Context())), version)
		row := func(i int) *[role.PositionColumns][]byte { return (*[role.PositionColumns][]byte)(results[i].Rows[0]) }
		_, err = role.ParsePosition(row(0))
		must(t, err, version)
		for i, timeline := range []uint32{1, 0} {
			if r, err := role.ParseReplay(row(1 + i)); err != nil || r.InRecovery || r.Xmin == 0 || r.Timeline != timeline {
				t.Errorf("PostgreSQL %s: %+v, %v", version, r, err)
			}
		}
	}
}
