package e2e

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/relay"
)

// resolveGroup is a resolveLab with servers of its own. Each has a commitRelay for Fencepost, and another relay for its standbys.
type resolveGroup struct {
	*resolveLab
	group     *group
	nodes     []*pgcluster.Node
	relays    map[*pgcluster.Node]*commitRelay
	walRelays map[*pgcluster.Node]*relay.Relay
}

func newResolveGroup(t *testing.T, version string, standbys int, moreSchema ...string) *resolveGroup {
	t.Helper()
	g := &resolveGroup{relays: map[*pgcluster.Node]*commitRelay{}, walRelays: map[*pgcluster.Node]*relay.Relay{}}
	options := serverOptions(version)
	options.Standbys = standbys
	options.Upstream = func(n *pgcluster.Node) (string, error) {
		g.walRelays[n] = startRelay(t, n.Addr())
		return g.walRelays[n].Addr(), nil
	}
	cluster := pgcluster.New(t, options)
	g.nodes = cluster.Nodes
	var addrs []string
	for _, n := range g.nodes {
		g.relays[n] = startCommitRelay(t, n.Addr())
		addrs = append(addrs, strconv.Quote(g.relays[n].addr))
	}
	g.resolveLab = &resolveLab{lab: &lab{t: t, node: cluster.Primary(), db: "postgres"}, relay: g.relays[cluster.Primary()]}
	g.group = &group{lab: g.lab, cluster: cluster}
	g.sql(append([]string{resolveSchema}, moreSchema...)...)
	g.start(settings{shard: "hosts = [" + strings.Join(addrs, ", ") + "]"})
	for _, n := range g.nodes[1:] {
		g.replicateTo(n)
	}
	return g
}

// replicateTo waits until a standby has all that the primary has flushed, and Fencepost has seen that.
func (g *resolveGroup) replicateTo(standby *pgcluster.Node) {
	g.t.Helper()
	end := g.value("SELECT pg_current_wal_flush_lsn()::text")
	await(g.t, "the standby has caught up", func() bool {
		return g.group.holds(standby, "pg_last_wal_replay_lsn() >= '"+end+"' AND EXISTS (SELECT FROM pg_stat_wal_receiver)")
	})
	g.group.seenHost(g.relays[standby].addr)
}

func (g *resolveGroup) stopReplication() { g.walRelays[g.node].Close() }

// strandUnreplicated returns clients whose transactions commit on the primary, but reach no standby.
func (g *resolveGroup) strandUnreplicated(cases []commitCase) []*committer {
	g.t.Helper()
	g.stopReplication()
	clients := g.strand(cases, dropsCommitAnswer)
	for _, c := range clients {
		c.hasArrived = false
	}
	return clients
}

// failOver kills the primary and promotes a standby.
func (g *resolveGroup) failOver(standby *pgcluster.Node) {
	g.t.Helper()
	must(g.t, g.node.Kill())
	must(g.t, standby.Promote(g.t.Context()))
	g.node = standby
}

// lastID is the highest ID of a transaction that is open or has ended. Finding it takes no ID.
func (g *resolveGroup) lastID() string {
	return g.value(`SELECT greatest(max(backend_xid::text::bigint), txid_snapshot_xmax(txid_current_snapshot()) - 1)::text FROM pg_stat_activity`)
}

// reuseIDs commits other transactions with all free IDs up to last, which must be one of them. Their WAL passes the lost positions.
func (g *resolveGroup) reuseIDs(last string) {
	g.t.Helper()
	same(g.t, "the lost ID is free", g.value("SELECT (txid_current() <= "+last+")::text"), "true")
	g.sql("DO $$BEGIN WHILE txid_current() <= "+last+" LOOP COMMIT; END LOOP; END$$", "INSERT INTO marks SELECT 'filler' FROM generate_series(1, 3000)")
	same(g.t, "the status of the lost ID", g.value("SELECT txid_status("+last+")"), "committed")
}

// signal sends a signal to one of the primary's background processes.
func (g *resolveGroup) signal(backendType string, signal syscall.Signal) (pid int) {
	g.t.Helper()
	must(g.t, g.node.QueryRow(g.t.Context(), "SELECT pid FROM pg_stat_activity WHERE backend_type = '"+backendType+"'", &pid))
	must(g.t, syscall.Kill(pid, signal))
	return pid
}

// strandUnflushed returns clients of whose transactions nothing is on disk, so that a crash frees their IDs.
func (g *resolveGroup) strandUnflushed() []*committer {
	g.t.Helper()
	g.signal("walwriter", syscall.SIGSTOP)
	g.signal("background writer", syscall.SIGSTOP)
	return g.strand(mayStayUnknown(basicCommits), dropsCommit)
}

func TestResolveAfterPromotion(t *testing.T) {
	resolveVersions(t, func(t *testing.T, version string) {
		g := newResolveGroup(t, version, 1)
		standby := g.nodes[1]
		release := g.relays[standby].holdInquiries(t)
		clients := g.strand(commitCases(), dropsWriteAnswer, dropsCommit, dropsCommitAnswer)
		g.replicateTo(standby)
		clients = append(clients, g.strandUnreplicated(commitCases())...)
		last := g.lastID()
		g.failOver(standby)
		g.reuseIDs(last)
		release()
		g.judge(clients...)
	})
}

// Near the end of its promotion a server shows the new timeline, and is still in recovery. recovery_end_command runs at that moment.
func TestResolveAfterSlowPromotion(t *testing.T) {
	longResolveVersions(t, func(t *testing.T, version string) {
		g := newResolveGroup(t, version, 1)
		standby := g.nodes[1]
		must(t, standby.Configure(map[string]string{"recovery_end_command": "sleep 2"}))
		clients := g.strand(basicCommits, dropsCommit, dropsCommitAnswer)
		g.replicateTo(standby)
		g.failOver(standby)
		g.judge(clients...)
	})
}

// Each of these events moves the end of the primary's recovery past the position of a transaction that it never got.
func TestResolveAfterSecondEvent(t *testing.T) {
	events := map[string]func(g *resolveGroup){
		"restart": func(g *resolveGroup) { must(g.t, g.node.Restart(g.t.Context())) },
		"crash": func(g *resolveGroup) {
			must(g.t, g.node.Kill())
			must(g.t, g.node.Start(g.t.Context()))
		},
		"crash of one process": func(g *resolveGroup) { g.crashOneProcess() },
		"promotion": func(g *resolveGroup) {
			must(g.t, g.nodes[2].Follow(g.t.Context(), g.node))
			g.replicateTo(g.nodes[2])
			g.failOver(g.nodes[2])
		},
	}
	longResolveVersions(t, func(t *testing.T, version string) {
		for name, event := range events {
			t.Run(name, func(t *testing.T) {
				g := newResolveGroup(t, version, 2)
				releaseFirst := g.relays[g.nodes[1]].holdInquiries(t)
				releaseSecond := g.relays[g.nodes[2]].holdInquiries(t)
				g.signal("background writer", syscall.SIGSTOP) // its records could put the second standby ahead of the first
				clients := g.strand(mayStayUnknown(basicCommits), dropsCommit, dropsCommitAnswer)
				g.replicateTo(g.nodes[1])
				clients = append(clients, g.strandUnreplicated(mayStayUnknown(basicCommits))...)
				last := g.lastID()
				g.failOver(g.nodes[1])
				g.reuseIDs(last)
				g.group.seenHost(g.relays[g.node].addr)
				event(g)
				releaseFirst()
				releaseSecond()
				g.judge(clients...)
			})
		}
	})
}

// crashOneProcess makes the primary go through crash recovery under the same postmaster.
func (g *resolveGroup) crashOneProcess() {
	g.t.Helper()
	pid := g.signal("checkpointer", syscall.SIGKILL)
	await(g.t, "the server has recovered", func() bool {
		var isNew bool
		sql := fmt.Sprintf("SELECT pid <> %d FROM pg_stat_activity WHERE backend_type = 'checkpointer'", pid)
		return g.node.QueryRow(g.t.Context(), sql, &isNew) == nil && isNew
	})
}

// A primary that crashes uses the same IDs and WAL positions again on the same timeline, and then sends them to its standby.
func TestResolveAfterCrashInPlace(t *testing.T) {
	longResolveVersions(t, func(t *testing.T, version string) {
		for _, event := range []string{"crash", "crash of one process", "crash and promotion"} {
			t.Run(event, func(t *testing.T) {
				g := newResolveGroup(t, version, 1)
				standby := g.nodes[1]
				releasePrimary := g.relay.holdInquiries(t)
				releaseStandby := g.relays[standby].holdInquiries(t)
				clients := g.strand(mayStayUnknown(basicCommits), dropsCommitAnswer)
				clients = append(clients, g.strandUnflushed()...)
				last := g.lastID()
				if event == "crash of one process" {
					g.crashOneProcess()
				} else {
					must(t, g.node.Kill())
					must(t, g.node.Start(t.Context()))
				}
				g.reuseIDs(last)
				if event == "crash and promotion" {
					g.replicateTo(standby)
					g.failOver(standby)
				}
				releasePrimary()
				releaseStandby()
				g.judge(clients...)
			})
		}
	})
}

// unloggedSchema has ways to change rows without WAL. A query of marks includes the rows of its unlogged child.
const unloggedSchema = `CREATE UNLOGGED TABLE fleeting () INHERITS (marks); CREATE VIEW fleeting_view AS TABLE fleeting;
CREATE TABLE logged () INHERITS (marks); CREATE SCHEMA other; GRANT USAGE ON SCHEMA other TO PUBLIC;
CREATE TABLE twin (); CREATE UNLOGGED TABLE other.twin () INHERITS (marks);
CREATE TABLE ruled (mark text); CREATE RULE r AS ON INSERT TO ruled DO INSTEAD INSERT INTO fleeting VALUES (NEW.mark);
CREATE TABLE parted (mark text) PARTITION BY LIST (mark); CREATE UNLOGGED TABLE part PARTITION OF parted DEFAULT`

// A transaction that has written no WAL has an ID that the standby does not know, although the standby has passed its position.
func TestResolveWithoutWAL(t *testing.T) {
	var onlyWrites, firstWrites []commitCase
	for _, table := range []string{"fleeting", "fleeting_view", "other.twin", "ruled"} {
		onlyWrites = append(onlyWrites, commitCase{name: table, last: says("INSERT INTO "+table+" VALUES ('@')", "C[INSERT 0 1] Z[I]")})
	}
	for _, first := range []turn{
		says("INSERT INTO fleeting VALUES ('first')", "C[INSERT 0 1] Z[T]"),
		says("INSERT INTO parted VALUES ('first')", "C[INSERT 0 1] Z[T]"),
		says("DELETE FROM logged WHERE false; INSERT INTO fleeting VALUES ('first')", "C[DELETE 0] C[INSERT 0 1] Z[T]"),
		says("SELECT txid_current() > 0", "T D[t] C[SELECT 1] Z[T]"),
	} {
		firstWrites = append(firstWrites, commitCase{name: fmt.Sprint(first.send[0]), before: conversation{beginTurn, first},
			last: turn{script(query("INSERT INTO logged VALUES ('@')"), query("COMMIT")), "C[INSERT 0 1] Z[T] C[COMMIT] Z[I]"}})
	}
	// The temporary table hides a logged one. This case comes first, because making the table writes WAL.
	temporary := firstWrites[0]
	temporary.name = "temporary table"
	temporary.before = conversation{says("CREATE TEMP TABLE known (n int)", "C[CREATE TABLE] Z[I]"), beginTurn,
		says("INSERT INTO known VALUES (1)", "C[INSERT 0 1] Z[T]")}
	firstWrites = slices.Insert(firstWrites, 0, temporary)

	longResolveVersions(t, func(t *testing.T, version string) {
		g := newResolveGroup(t, version, 1, unloggedSchema)
		standby := g.nodes[1]
		release := g.relays[standby].holdInquiries(t)
		g.signal("background writer", syscall.SIGSTOP) // it writes the next ID into the WAL from time to time
		arrived := g.strand([]commitCase{{name: "logged", last: says("INSERT INTO logged VALUES ('@')", "C[INSERT 0 1] Z[I]")}}, dropsCommitAnswer)
		var late []*committer
		for _, test := range mayStayUnknown(firstWrites) {
			late = append(late, g.prepare(test, dropsCommit))
		}
		early := g.strand(mayStayUnknown(onlyWrites), dropsCommit)
		g.sql("SELECT pg_create_restore_point('a record without an ID')", "SELECT pg_switch_wal()")
		g.replicateTo(standby)
		g.stopReplication()
		g.commit(late...)
		last := g.lastID()
		g.failOver(standby)
		g.reuseIDs(last)
		release()
		g.judge(slices.Concat(arrived, early, late)...)
	})
}
