package failover

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/relay"
	"fencepost/soak/writer"
	. "fencepost/test/e2e"
)

// writersByWay has a client for each way in, each with its own Fencepost. No monitor has pg_monitor.
type writersByWay map[WayIn]*writer.Group

// writeEachWay starts them, and returns when each has written to the primary.
func writeEachWay(t *testing.T, g *Group, zone *Zone, hosts ...string) writersByWay {
	all := writersByWay{}
	for _, way := range WaysIn {
		all[way] = way.StartIn(t, zone, hosts...).StartWriter(t)
	}
	all.reach(t, g.Node, time.Now())
	return all
}

// reach waits until each client has had a write acknowledged by a server after a time.
func (all writersByWay) reach(t *testing.T, server *pgcluster.Node, since time.Time) {
	t.Helper()
	for way, w := range all {
		Should(t, w.Await(t.Context(), server.Port, since), way)
	}
}

// follow waits until each client writes to the next server. It returns the longest time after the move at which one of them still began a
// write that only the old server has.
func (all writersByWay) follow(t *testing.T, old, next *pgcluster.Node, moved time.Time) (latest time.Duration) {
	t.Helper()
	all.reach(t, next, moved)
	for way, w := range all {
		lost := LostRows(t, w, next)
		var sinceMove int
		var hasFollowed bool
		for _, a := range w.Acks() {
			hasFollowed = hasFollowed || a.Port == next.Port
			if a.Port != old.Port || a.Began.Before(moved) {
				continue
			}
			sinceMove++
			latest = max(latest, a.Began.Sub(moved))
			if hasFollowed {
				t.Errorf("%s: row %d went back to the old server", way, a.N)
			}
		}
		t.Logf("%s: %d rows are lost, %d of them since the move; errors %v", way, lost, sinceMove, w.Codes())
	}
	return latest
}

// makeClone turns a standby into a writable server on its primary's timeline, like a restored snapshot.
func makeClone(t *testing.T, standby *pgcluster.Node) {
	Must(t, standby.Stop(t.Context(), pgcluster.Fast))
	Must(t, os.Remove(filepath.Join(standby.DataDir, "standby.signal")))
	Must(t, standby.Start(t.Context()))
}

// addressMove is a way in which a virtual IP address moves while the old primary runs on, and no client needs a new connection.
type addressMove struct {
	name          string
	lacksSender   bool // the primary has no WAL sender when Fencepost starts
	listsServers  bool // hosts also has the servers' own addresses, so the promotion is held until the address moves
	isToClone     bool
	noticedWithin time.Duration
}

var addressMoves = []addressMove{
	{name: "the only host", noticedWithin: time.Second},
	{name: "to a clone", isToClone: true, noticedWithin: time.Second},
	{name: "no WAL sender", lacksSender: true, noticedWithin: 2 * time.Second},
	{name: "beside the servers", listsServers: true, noticedWithin: time.Second},
}

func (m addressMove) play(t *testing.T) (lastLostWrite time.Duration) {
	g := StartGroup(t, Front{Standbys: 1})
	old, next := g.Nodes[0], g.Nodes[1]
	if m.lacksSender {
		Promoted(t, next)
	}
	virtual := StartRelay(t, old.Addr())
	hosts := []string{virtual.Addr()}
	if m.listsServers {
		hosts = []string{old.Addr(), next.Addr(), virtual.Addr()}
	}
	writers := writeEachWay(t, g, nil, hosts...)
	switch {
	case m.isToClone:
		makeClone(t, next)
	case !m.lacksSender:
		Promoted(t, next)
	}
	virtual.Lead(next.Addr())
	return writers.follow(t, old, next, time.Now())
}

func TestWritesFollowAVirtualAddress(t *testing.T) {
	t.Parallel()
	for _, m := range addressMoves {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			m.play(t)
		})
	}
}

func TestTimedWritesFollowAVirtualAddress(t *testing.T) {
	for _, m := range addressMoves {
		t.Run(m.name, func(t *testing.T) { AtMost(t, "the last lost write", m.play(t), m.noticedWithin) })
	}
}

// A primary that loses a standby is checked often. That costs no write if it takes no new connections, or takes them slowly.
func TestAddressChecksSpareAFullOrSlowPrimary(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1})
	virtual := StartRelay(t, g.Node.Addr())
	writers := writeEachWay(t, g, nil, virtual.Addr())
	const listMonitors = "SELECT string_agg(pid::text, ' ' ORDER BY pid) FROM pg_stat_activity WHERE application_name = 'fencepost monitor'"
	monitors := g.Value(listMonitors)

	g.SQL("ALTER ROLE " + AppUser + " CONNECTION LIMIT 1")
	Must(t, g.Nodes[1].Stop(t.Context(), pgcluster.Fast))
	writers.reach(t, g.Node, time.Now().Add(2*time.Second))
	g.SQL("ALTER ROLE " + AppUser + " CONNECTION LIMIT -1")
	Must(t, g.Node.Configure(map[string]string{"pre_auth_delay": "4"}))
	writers.reach(t, g.Node, time.Now().Add(8*time.Second))

	Must(t, g.Node.Configure(map[string]string{"pre_auth_delay": "0"}))
	Same(t, "the monitors' sessions", g.Value(listMonitors), monitors)
	writers.sawNoFault(t, g.Node)
}

// sawNoFault ends the clients, and checks that they had no error and lost no row.
func (all writersByWay) sawNoFault(t *testing.T, server *pgcluster.Node) {
	t.Helper()
	for way, w := range all {
		Same(t, fmt.Sprint("lost rows by ", way), LostRows(t, w, server), 0)
		Same(t, fmt.Sprint("errors by ", way), fmt.Sprint(w.Codes()), "map[]")
	}
}

// moveName moves the shard's only name to a promoted standby or to a clone, while the old primary runs on.
func moveName(t *testing.T, isToClone bool) (lastLostWrite time.Duration) {
	g := StartGroup(t, Front{Standbys: 1})
	old, next := g.Nodes[0], g.Nodes[1]
	zone := NewZone(t)
	dns := zone.NameServers(1)[0]
	dns.Answers(zone.IP(old))
	writers := writeEachWay(t, g, zone, zone.Addr("db.test"))
	if isToClone {
		makeClone(t, next)
	} else {
		Promoted(t, next)
	}
	dns.Answers(zone.IP(next))
	moved := time.Now()
	if isToClone { // A cache gives the old answer once more, after the writes have begun to wait.
		Await(t, "writes wait", func() bool { return writers.areAllWaiting(time.Second) })
		dns.Answers(zone.IP(old))
		const queriesPerLookup = 2 // one for each version of IP
		enough := dns.Queries() + int64(2*queriesPerLookup*len(writers))
		Await(t, "the old answer is given", func() bool { return dns.Queries() >= enough })
		dns.Answers(zone.IP(next))
	}
	return writers.follow(t, old, next, moved)
}

// areAllWaiting reports whether no client has had a write acknowledged for some time.
func (all writersByWay) areAllWaiting(least time.Duration) bool {
	for _, w := range all {
		if acks := w.Acks(); time.Since(acks[len(acks)-1].At) < least {
			return false
		}
	}
	return true
}

var nameMoves = map[string]bool{"to a promoted standby": false, "to a clone": true}

func TestWritesFollowAName(t *testing.T) {
	t.Parallel()
	for name, isToClone := range nameMoves {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			moveName(t, isToClone)
		})
	}
}

func TestTimedWritesFollowAName(t *testing.T) {
	for name, isToClone := range nameMoves {
		t.Run(name, func(t *testing.T) { AtMost(t, "the last lost write", moveName(t, isToClone), 2*time.Second) })
	}
}

// A load balancer's name has other addresses all the time, and then its name server dies. The primary stays elected through all that.
func TestNameOfALoadBalancerStallsNoWrite(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{})
	zone := NewZone(t)
	dns := zone.NameServers(1)[0]
	dns.Answers(zone.IP(g.Node))
	g.Settings.Zone, g.Settings.Shard = zone, fmt.Sprintf("hosts = [%q]", zone.Addr("db.test"))
	g.Pooler = StartPooler(t, g.Settings)
	g.Writes(g.Node)
	began := time.Now()
	for i := range 4 {
		ip := fmt.Sprint("127.0.2.", i+1)
		t.Cleanup(relay.At(zone.Addr(ip), g.Node.Addr()).Close)
		dns.Answers(ip)
		Await(t, "the new address is probed", func() bool {
			g.Writes(g.Node)
			return len(g.Pooler.Lines(began, "name resolved", ip)) > 0
		})
	}
	dns.FallsSilent()
	Await(t, "a lookup fails", func() bool {
		g.Writes(g.Node)
		return len(g.Pooler.Lines(began, "name not resolved")) > 0
	})
	g.Writes(g.Node)
	Same(t, "changes of the primary", len(g.Pooler.Lines(began, "no longer the primary")), 0)
}
