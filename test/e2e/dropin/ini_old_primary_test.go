package dropin

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// lineWithoutKey returns a line for the database app whose hosts, all on loopback, take turns.
func lineWithoutKey(addrs ...string) string {
	var ports []string
	for _, addr := range addrs {
		ports = append(ports, strings.TrimPrefix(addr, "127.0.0.1:"))
	}
	return fmt.Sprintf("app = host=127.0.0.1%s port=%s dbname=$DB", strings.Repeat(",127.0.0.1", len(addrs)-1), strings.Join(ports, ","))
}

// serversOfNewConnections opens four server connections at once, runs a transaction on each, and counts these by the servers' ports.
func serversOfNewConnections(t *testing.T, b *Bouncer, writes bool) map[string]int {
	t.Helper()
	order(b, "RECONNECT")
	var holders []*Raw
	for range 4 {
		holders = append(holders, b.Holder())
	}
	served := map[string]int{}
	for _, c := range holders {
		port, err := c.Where(writes)
		Must(t, err)
		c.Does(t, "COMMIT")
		c.Terminate()
		served[port]++
	}
	return served
}

func rowsAt(t *testing.T, n *pgcluster.Node) (rows int) {
	t.Helper()
	conn, err := n.Connect(t.Context(), "e2e")
	Must(t, err)
	defer conn.Close(t.Context())
	Must(t, conn.QueryRow(t.Context(), "SELECT count(*) FROM written").Scan(&rows))
	return rows
}

func TestLineWithoutKeySkipsAnOldPrimary(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1})
	old, next := g.Nodes[0], g.Nodes[1]
	line := lineWithoutKey(old.Addr(), next.Addr())
	inTurn := LayBouncer(t, g.Lab, withDatabases(line, ""))
	inTurn.Start(nil)
	Same(t, "servers before the failover", len(serversOfNewConnections(t, inTurn, false)), 2)

	Must(t, old.Kill())
	g.Promote(next)
	Must(t, old.Start(t.Context()))
	startedLate := LayBouncer(t, g.Lab, withDatabases(line+" load_balance_hosts=disable", ""))
	startedLate.Start(nil)
	serversOfNewConnections(t, inTurn, true)
	serversOfNewConnections(t, startedLate, true)
	Same(t, "rows on the old primary", rowsAt(t, old), 0)
	Same(t, "rows on the new primary", rowsAt(t, next), 8)

	// This pooler knows only a SCRAM verifier, so it can check the other host only with the keys of its client.
	withVerifier := LayBouncer(t, g.Lab, withDatabases(line, "auth_type = scram-sha-256\nadmin_users ="))
	withVerifier.File("users", fmt.Sprintf("%q %q\n", AppUser, g.Value("SELECT rolpassword FROM pg_authid WHERE rolname = '"+AppUser+"'")))
	withVerifier.Start(nil)
	writers := startWriters(t, withVerifier, "client")
	Must(t, writers.Await(t.Context(), next.Port, time.Time{}))
	Same(t, "lost rows", LostRows(t, writers, next), 0)

	// No operator could tell such a line to forget the failover, so it serves the only server that is left.
	Must(t, next.Kill())
	Await(t, "the last server gets clients", func() bool {
		port, err := Served(inTurn.Place, false)
		return err == nil && port == fmt.Sprint(old.Port)
	})
}

// The old primary was only frozen, so the pool's connections to it still work, and the pool has no reason to open another.
func TestLineWithoutKeyLeavesAnOldPrimary(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1})
	old, next := g.Nodes[0], g.Nodes[1]
	b := LayBouncer(t, g.Lab, withDatabases(lineWithoutKey(old.Addr(), next.Addr())+" load_balance_hosts=disable", ""))
	b.Start(nil)
	inTransaction, idle := b.Holder(), b.Client()
	servedBy(t, "an uncommitted write", old)(inTransaction.Where(true))
	servedBy(t, "a read", old)(idle.Where(false))

	Must(t, old.Freeze())
	g.Promote(next)
	Await(t, "the connections to the old primary are closed", func() bool { return len(showRows(t, b, "SHOW SERVERS")) == 0 })
	Must(t, old.Thaw())
	if _, err := inTransaction.Query("COMMIT"); err == nil {
		t.Error("a transaction on the old primary has committed")
	}
	servedBy(t, "a write", next)(idle.Where(true))
	Same(t, "rows on the old primary", rowsAt(t, old), 0)
}

func TestLineWithoutKeyServesWherePgBouncerDoes(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 2})
	primary, standby, other := g.Nodes[0], g.Nodes[1], g.Nodes[2]
	independent := StartGroup(t, Front{Standbys: 1})
	Must(t, independent.Node.Kill())
	independent.Promote(independent.Nodes[1])
	silent := StartRelay(t, standby.Addr())
	Must(t, silent.Cut())
	g.SQL("CREATE DATABASE revoked")
	Must(t, primary.ExecIn(t.Context(), "revoked", "REVOKE EXECUTE ON FUNCTION pg_is_in_recovery(), pg_control_system() FROM PUBLIC"))
	Must(t, g.Cluster.CatchUp(t.Context()))

	for name, c := range map[string]struct {
		line    string
		writes  bool
		servers int
	}{
		"independent clusters":    {lineWithoutKey(primary.Addr(), independent.Node.Addr()), true, 2},
		"standbys":                {lineWithoutKey(standby.Addr(), other.Addr()), false, 2},
		"a dead host":             {lineWithoutKey(FreeAddr(t), primary.Addr()), true, 1},
		"a silent host":           {lineWithoutKey(primary.Addr(), silent.Addr()) + " load_balance_hosts=disable", true, 1},
		"a host that denies":      {lineWithoutKey(primary.Addr(), independent.Node.Addr()) + " load_balance_hosts=disable dbname=revoked", false, 1},
		"servers that hide roles": {lineWithoutKey(primary.Addr(), standby.Addr()) + " dbname=revoked", false, 2},
	} {
		b := LayBouncer(t, g.Lab, withDatabases(c.line, ""))
		b.Start(nil)
		Same(t, "servers with "+name, len(serversOfNewConnections(t, b, c.writes)), c.servers)
	}
}
