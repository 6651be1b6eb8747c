package reads

import (
	"errors"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/role"
	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// stays checks that the primary serves a client's reads, until one of them was for a reason.
func (g *readers) stays(t testing.TB, c *Raw, reason string) {
	t.Helper()
	before := g.stayed(reason)
	Await(t, "a read stays for the reason "+reason, func() bool {
		c.Says(t, fmt.Sprintf(oneRow, g.row(atPrimary)), Query(readCounter))
		return g.stayed(reason) > before
	})
}

// A position that a standby has shown is not its position after a restart, nor that of the next primary's WAL.
func TestFreshReadsAcrossHistories(t *testing.T) {
	t.Parallel()
	g := newReaders(t, Front{Standbys: 2, Shard: []string{fmt.Sprintf("monitor_user = %q", AnyUser), `monitor_dbname = "refused"`}})
	old, next, stray := g.Nodes[0], g.Nodes[1], g.Nodes[2]
	c := g.warm(t, g.database("brief"))

	// The next primary lacks what the stray has.
	g.Detach(next)
	kept := g.n
	g.Fill("lost", 20000)
	g.write()
	g.diverted(t, c, oneRow, Query(readCounter))

	Must(t, stray.Configure(map[string]string{"recovery_min_apply_delay": "1h"}))
	Must(t, stray.Kill())
	Must(t, stray.Start(t.Context()))
	g.Notes(stray.Addr(), "reads=yes")
	g.write()
	g.stays(t, c, "stalled")
	Must(t, stray.Configure(map[string]string{"recovery_min_apply_delay": "0"}))
	g.diverted(t, c, oneRow, Query(readCounter))

	Must(t, old.Stop(t.Context(), pgcluster.Fast))
	Must(t, next.Configure(map[string]string{ServerSign: "on", "test.server": atPrimary, "default_transaction_read_only": "off"}))
	g.Promote(next)
	g.n = kept + 100
	g.write()
	g.Elects(next, "healthy")
	for range 20 {
		c.Says(t, fmt.Sprintf(oneRow, g.row(atPrimary)), Query(readCounter))
	}

	g.SQL("GRANT pg_read_all_stats TO " + AnyUser)
	Must(t, stray.Stop(t.Context(), pgcluster.Immediate))
	Must(t, stray.Rebuild(t.Context(), next))
	Must(t, stray.Configure(map[string]string{ServerSign: "off", "test.server": atStandby}))
	g.write()
	g.diverted(t, c, oneRow, Query(readCounter))
}

// A standby that refuses a pool's logins, or has no connection free, costs no read.
func TestFreshReadsWithoutAConnection(t *testing.T) {
	t.Parallel()
	g := newReaders(t, Front{Standbys: 1, Lines: []string{"default_pool_size = 1", `server_login_retry = "100ms"`}})
	c, holder := g.warm(t, g.Transaction()), MustLogin(t, g.Transaction())
	g.inBlock(t, holder)
	g.stays(t, c, "no_connection")
	holder.Does(t, "COMMIT")
	g.diverted(t, c, oneRow, Query(readCounter))

	// No standby runs a read at this level.
	g.SQL("ALTER DATABASE e2e SET default_transaction_isolation = serializable")
	Must(t, g.Cluster.CatchUp(t.Context()))
	g.Command("RECONNECT")
	g.stays(t, c, "serializable")
	c.Asks(t, "BEGIN READ ONLY; SHOW transaction_isolation; COMMIT", "serializable")
	g.SQL("ALTER DATABASE e2e RESET ALL")
	Must(t, g.Cluster.CatchUp(t.Context()))
	g.Command("RECONNECT") // Until then, the client keeps its level.
	g.diverted(t, c, oneRow, Query(readCounter))

	// The primary's default is not the standby's.
	Must(t, g.Node.Configure(map[string]string{"default_transaction_isolation": "repeatable read"}))
	Await(t, "transactions stay on the primary", func() bool {
		c.Does(t, "BEGIN READ ONLY", "COMMIT")
		return g.stayed("repeatable_read") > 0
	})
	Must(t, g.Node.Configure(map[string]string{"default_transaction_isolation": "serializable"}))
	before := g.stayed("serializable")
	Await(t, "reads stay on the primary", func() bool {
		_, err := c.Query(readCounter)
		Must(t, err)
		return g.stayed("serializable") > before
	})
	c.Asks(t, "BEGIN READ ONLY; SHOW transaction_isolation; COMMIT", "serializable")
}

func TestReadsOnAurora(t *testing.T) {
	t.Parallel()
	g := newReaders(t, Front{Standbys: 1}, func(g *Group) {
		g.AsAurora("orders")
		g.SQL("ALTER FUNCTION pg_last_wal_receive_lsn() STABLE") // a volatile one in a built-in's place keeps all reads on the primary
	})
	g.warm(t, g.Transaction(), "options", "-c fencepost.reads=lagging")
	g.stays(t, MustLogin(t, g.Transaction()), "no_position")
}

func TestBarrierAsksEveryVersion(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "12", "15", "18") {
		conn, err := pgconn.Connect(t.Context(), Server(t, version).URL(AnyUser, "", "postgres"))
		Must(t, err)
		withoutControl := role.StandbyPositionQueryFor(role.FallbackQuery(role.IdentityQuery, "42501", "pg_control_checkpoint"))
		results, err := conn.Exec(t.Context(), role.PrimaryPositionQuery+";"+role.StandbyPositionQuery+";"+withoutControl).ReadAll()
		Must(t, errors.Join(err, conn.Close(t.Context())), version)
		row := func(i int) *[role.PositionColumnCount][]byte {
			return (*[role.PositionColumnCount][]byte)(results[i].Rows[0])
		}
		_, err = role.ParsePrimaryPosition(row(0))
		Must(t, err, version)
		for i, timeline := range []uint32{1, 0} {
			if r, err := role.ParseStandbyPosition(row(1 + i)); err != nil || r.InRecovery || r.Xmin == 0 || r.Timeline != timeline {
				t.Errorf("PostgreSQL %s: %+v, %v", version, r, err)
			}
		}
	}
}
