package recovery

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/relay"
	. "fencepost/test/e2e"
)

// resolveGroup is a resolveLab with servers of its own. Each has a commitRelay for Fencepost, and another relay for its standbys.
type resolveGroup struct {
	*resolveLab
	group     *Group
	nodes     []*pgcluster.Node
	relays    map[*pgcluster.Node]*commitRelay
	walRelays map[*pgcluster.Node]*relay.Relay
}

func newResolveGroup(t *testing.T, version string, standbys int, moreSchema ...string) *resolveGroup {
	t.Helper()
	g := &resolveGroup{relays: map[*pgcluster.Node]*commitRelay{}, walRelays: map[*pgcluster.Node]*relay.Relay{}}
	options := ServerOptions(version)
	options.Standbys = standbys
	options.Upstream = func(n *pgcluster.Node) (string, error) {
		g.walRelays[n] = StartRelay(t, n.Addr())
		return g.walRelays[n].Addr(), nil
	}
	cluster := pgcluster.New(t, options)
	g.nodes = cluster.Nodes
	var addrs []string
	for _, n := range g.nodes {
		g.relays[n] = startCommitRelay(t, n.Addr())
		addrs = append(addrs, strconv.Quote(g.relays[n].addr))
	}
	g.resolveLab = &resolveLab{Lab: &Lab{T: t, Node: cluster.Primary(), DB: "postgres"}, relay: g.relays[cluster.Primary()]}
	g.group = &Group{Lab: g.Lab, Cluster: cluster}
	g.SQL(append([]string{resolveSchema}, moreSchema...)...)
	g.start(Settings{Shard: "hosts = [" + strings.Join(addrs, ", ") + "]"})
	for _, n := range g.nodes[1:] {
		g.replicateTo(n)
	}
	g.group.SeenHost(g.relay.addr)
	return g
}

// replicateTo waits until a standby has all that the primary has flushed, and Fencepost has seen that.
func (g *resolveGroup) replicateTo(standby *pgcluster.Node) {
	g.T.Helper()
	end := g.Value("SELECT pg_current_wal_flush_lsn()::text")
	Await(g.T, "the standby has caught up", func() bool {
		return g.group.Holds(standby, "pg_last_wal_replay_lsn() >= '"+end+"' AND EXISTS (SELECT FROM pg_stat_wal_receiver)")
	})
	g.group.SeenHost(g.relays[standby].addr)
}

func (g *resolveGroup) stopReplication() { g.walRelays[g.Node].Close() }

// strandUnreplicated returns clients whose transactions commit on the primary, but reach no standby.
func (g *resolveGroup) strandUnreplicated(cases []commitCase) []*committer {
	g.T.Helper()
	g.stopReplication()
	clients := g.strand(cases, dropsCommitAnswer)
	for _, c := range clients {
		c.hasArrived = false
	}
	return clients
}

// failOver kills the primary and promotes a standby.
func (g *resolveGroup) failOver(standby *pgcluster.Node) {
	g.T.Helper()
	Must(g.T, g.Node.Kill())
	Must(g.T, standby.Promote(g.T.Context()))
	g.Node = standby
}

// lastID is the highest ID of a transaction that is open or has ended. Finding it takes no ID.
func (g *resolveGroup) lastID() string {
	return g.Value(`SELECT greatest(max(backend_xid::text::bigint), txid_snapshot_xmax(txid_current_snapshot()) - 1)::text FROM pg_stat_activity`)
}

// reuseIDs commits other transactions with all free IDs up to last, which must be one of them. Their WAL passes the lost positions.
func (g *resolveGroup) reuseIDs(last string) {
	g.T.Helper()
	Same(g.T, "the lost ID is free", g.Value("SELECT (txid_current() <= "+last+")::text"), "true")
	g.SQL("DO $$BEGIN WHILE txid_current() <= "+last+" LOOP COMMIT; END LOOP; END$$", "INSERT INTO marks SELECT 'filler' FROM generate_series(1, 3000)")
	Same(g.T, "the status of the lost ID", g.Value("SELECT txid_status("+last+")"), "committed")
}

// signal sends a signal to one of the primary's background processes.
func (g *resolveGroup) signal(backendType string, signal syscall.Signal) (pid int) {
	g.T.Helper()
	Must(g.T, g.Node.QueryRow(g.T.Context(), "SELECT pid FROM pg_stat_activity WHERE backend_type = '"+backendType+"'", &pid))
	Must(g.T, syscall.Kill(pid, signal))
	return pid
}

// strandUnflushed returns clients of whose transactions nothing is on disk, so that a crash frees their IDs.
func (g *resolveGroup) strandUnflushed() []*committer {
	g.T.Helper()
	g.signal("walwriter", syscall.SIGSTOP)
	g.signal("background writer", syscall.SIGSTOP)
	return g.strand(basicCommits, dropsCommit)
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
	resolveVersions(t, func(t *testing.T, version string) {
		g := newResolveGroup(t, version, 1)
		standby := g.nodes[1]
		Must(t, standby.Configure(map[string]string{"recovery_end_command": "sleep 2"}))
		clients := g.strand(basicCommits, dropsCommit, dropsCommitAnswer)
		g.replicateTo(standby)
		g.failOver(standby)
		g.judge(clients...)
	}, "19") // Its pg_stat_wal_receiver also shows a receiver that only tries to connect.
}

// Each of these events moves the end of the primary's recovery past the position of a transaction that it never got.
func TestResolveAfterSecondEvent(t *testing.T) {
	events := map[string]func(g *resolveGroup){
		"restart": func(g *resolveGroup) { Must(g.T, g.Node.Restart(g.T.Context())) },
		"crash": func(g *resolveGroup) {
			Must(g.T, g.Node.Kill())
			Must(g.T, g.Node.Start(g.T.Context()))
		},
		"crash of one process": func(g *resolveGroup) { g.crashOneProcess() },
		"promotion": func(g *resolveGroup) {
			Must(g.T, g.nodes[2].Follow(g.T.Context(), g.Node))
			g.replicateTo(g.nodes[2])
			g.failOver(g.nodes[2])
		},
	}
	resolveVersions(t, func(t *testing.T, version string) {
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
				g.group.SeenHost(g.relays[g.Node].addr)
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
	g.T.Helper()
	pid := g.signal("checkpointer", syscall.SIGKILL)
	Await(g.T, "the server has recovered", func() bool {
		var isNew bool
		sql := fmt.Sprintf("SELECT pid <> %d FROM pg_stat_activity WHERE backend_type = 'checkpointer'", pid)
		return g.Node.QueryRow(g.T.Context(), sql, &isNew) == nil && isNew
	})
}

// A primary that crashes uses the same IDs and WAL positions again on the same timeline, and then sends them to its standby.
func TestResolveAfterCrashInPlace(t *testing.T) {
	resolveVersions(t, func(t *testing.T, version string) {
		for _, event := range []string{"crash", "crash of one process", "two crashes", "crash and promotion"} {
			t.Run(event, func(t *testing.T) {
				g := newResolveGroup(t, version, 1)
				standby := g.nodes[1]
				releasePrimary := g.relay.holdInquiries(t)
				releaseStandby := g.relays[standby].holdInquiries(t)
				flushed := g.strand(basicCommits, dropsCommit)
				committed := g.strand(basicCommits, dropsCommitAnswer)
				g.group.SeenHost(g.relay.addr)
				unflushed := g.strandUnflushed()
				last := g.lastID()
				if event == "crash of one process" {
					g.crashOneProcess()
					for _, c := range slices.Concat(flushed, unflushed) {
						c.serverLivesOn = true // The relay drops the warning that another process has crashed.
					}
				} else {
					Must(t, g.Node.Kill())
					Must(t, g.Node.Start(t.Context()))
				}
				g.reuseIDs(last)
				var unproved []*committer
				switch event {
				case "two crashes":
					g.group.SeenHost(g.relay.addr) // The monitor gets this crash's warning, which says nothing about the earlier losses.
					g.crashOneProcess()
					unproved = unflushed
				case "crash and promotion":
					g.replicateTo(standby)
					g.failOver(standby)
					unproved = slices.Concat(committed, unflushed)
				}
				for _, c := range unproved {
					c.mayStayUnknown = true
				}
				releasePrimary()
				releaseStandby()
				g.judge(slices.Concat(flushed, committed, unflushed)...)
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
		onlyWrites = append(onlyWrites, commitCase{name: table, last: Says("INSERT INTO "+table+" VALUES ('@')", "C[INSERT 0 1] Z[I]")})
	}
	for _, first := range []Turn{
		Says("INSERT INTO fleeting VALUES ('first')", "C[INSERT 0 1] Z[T]"),
		Says("INSERT INTO parted VALUES ('first')", "C[INSERT 0 1] Z[T]"),
		Says("DELETE FROM logged WHERE false; INSERT INTO fleeting VALUES ('first')", "C[DELETE 0] C[INSERT 0 1] Z[T]"),
		Says("SELECT txid_current() > 0", "T D[t] C[SELECT 1] Z[T]"),
	} {
		firstWrites = append(firstWrites, commitCase{name: fmt.Sprint(first.Send[0]), before: Conversation{BeginTurn, first},
			last: Turn{Script(Query("INSERT INTO logged VALUES ('@')"), Query("COMMIT")), "C[INSERT 0 1] Z[T] C[COMMIT] Z[I]"}})
	}
	// The temporary table hides a logged one. This case comes first, because making the table writes WAL.
	temporary := firstWrites[0]
	temporary.name = "temporary table"
	temporary.before = Conversation{Says("CREATE TEMP TABLE known (n int)", "C[CREATE TABLE] Z[I]"), BeginTurn,
		Says("INSERT INTO known VALUES (1)", "C[INSERT 0 1] Z[T]")}
	firstWrites = slices.Insert(firstWrites, 0, temporary)

	resolveVersions(t, func(t *testing.T, version string) {
		g := newResolveGroup(t, version, 1, unloggedSchema)
		standby := g.nodes[1]
		release := g.relays[standby].holdInquiries(t)
		g.signal("background writer", syscall.SIGSTOP) // it writes the next ID into the WAL from time to time
		arrived := g.strand([]commitCase{{name: "logged", last: Says("INSERT INTO logged VALUES ('@')", "C[INSERT 0 1] Z[I]")}}, dropsCommitAnswer)
		var late []*committer
		for _, test := range mayStayUnknown(firstWrites) {
			late = append(late, g.prepare(test, dropsCommit))
		}
		early := g.strand(mayStayUnknown(onlyWrites), dropsCommit)
		g.SQL("SELECT pg_create_restore_point('a record without an ID')", "SELECT pg_switch_wal()")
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
