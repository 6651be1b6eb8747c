package fleets

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/relay"
	. "fencepost/test/e2e"
)

const (
	sentOn = "logins are sent to other members"
	// beyondTheLead is longer than a member takes to give up a primary that is not elected.
	beyondTheLead = 8 * time.Second
)

func isReady(t *testing.T, m *fleet.Member) bool {
	t.Helper()
	_, err := m.Get(t.Context(), "/readyz")
	if err != nil && !strings.Contains(err.Error(), "503 Service") {
		t.Fatal(err)
	}
	return err == nil
}

func awaitReadiness(t *testing.T, m *fleet.Member, want bool, after string) {
	t.Helper()
	Await(t, fmt.Sprintf("the readiness of %s is %v after %s", m.Name, want, after), func() bool { return isReady(t, m) == want })
}

func urlOf(database string, members ...*fleet.Member) string {
	var addrs []string
	for _, m := range members {
		addrs = append(addrs, m.Addr)
	}
	return fmt.Sprintf("postgresql://%s:any@%s/%s?sslmode=disable", fleet.User, strings.Join(addrs, ","), database)
}

// servedBy returns the address at which pgx has logged in and run a statement, or else the error.
func servedBy(t *testing.T, url string) string {
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		return err.Error()
	}
	defer pgcluster.HangUp(conn)
	if _, err := conn.Exec(t.Context(), "SELECT 2"); err != nil {
		return err.Error()
	}
	return conn.PgConn().Conn().RemoteAddr().String()
}

// The fleet has had no client when the packets begin to get lost.
func TestTimedLostRoute(t *testing.T) {
	l := StartFleet(t, fleet.Config{Members: 2})
	cut, neighbour := l.Members[0], l.Members[1]
	Must(t, l.Net.Cut(cut.Name, l.ServerName(l.Primary())))
	began := time.Now()
	awaitReadiness(t, cut, false, "the cut")
	if took := time.Since(began); took > 15*time.Second {
		t.Errorf("it stayed ready for %v", took)
	}
	Same(t, "the neighbour's readiness", isReady(t, neighbour), true)

	both := urlOf("transaction", cut, neighbour)
	Same(t, "pgx's member", servedBy(t, both), neighbour.Addr)
	Same(t, "a reader's member", servedBy(t, both+"&fencepost.target=prefer-standby"), cut.Addr)
	Mentions(t, "the refusal", servedBy(t, urlOf("session", cut)), `has lost the primary of shard "main"`, "57P03")
	Mentions(t, "the status", LeadsWith(t, cut.Fencepost, "Logins to "+l.Servers[0].Front+" of shard main fail for a reason at that member"), "Promote nothing", "503")
	Mentions(t, "the log", cut.Log(), sentOn)
	metrics, err := cut.Get(t.Context(), "/metrics")
	Must(t, err)
	Mentions(t, "the metrics", metrics, "fencepost_lost_primaries 1")
	_, err = cut.Fleet(t.Context())
	Should(t, err)

	Must(t, l.Net.HealAll())
	awaitReadiness(t, cut, true, "the repair")
	Same(t, "pgx's member", servedBy(t, both), cut.Addr)
}

// restartWithoutRoute returns when the member has noticed.
func restartWithoutRoute(t *testing.T, l *fleet.Lab, m *fleet.Member) {
	t.Helper()
	Must(t, m.Stop())
	Must(t, l.Net.Cut(m.Name, l.ServerName(l.Primary())))
	Must(t, m.Start(t.Context()))
	awaitReadiness(t, m, false, "a start without the route")
}

func TestReadinessYieldsOnlyToAMemberThatServes(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Members: 2})
	cut, neighbour := l.Members[0], l.Members[1]
	restartWithoutRoute(t, l, cut)
	for _, commands := range [][]string{{"PAUSE", "RESUME"}, {"PAUSE session", "RESUME session"}, {"DISABLE session", "ENABLE session"}} {
		for i, command := range commands {
			_, err := neighbour.Console(t.Context(), command)
			Must(t, err)
			awaitReadiness(t, cut, i == 0, command)
		}
	}
	Must(t, neighbour.Kill())
	awaitReadiness(t, cut, true, "the neighbour's death")
}

func TestReadinessBesideAReleasedMember(t *testing.T) {
	t.Parallel()
	old, _ := ReleasedProgram(t)
	l := StartFleet(t, fleet.Config{Members: 2, Programs: []string{old}})
	released, m := l.Members[0], l.Members[1]

	_, err := m.Console(t.Context(), fmt.Sprint("SWITCHOVER main ", beyondTheLead.Seconds()))
	Mentions(t, "a switchover without a promotion", fmt.Sprint(err), "was aborted")
	Same(t, "warnings", strings.Count(m.Log(), sentOn), 0)

	restartWithoutRoute(t, l, m)
	_, err = released.Console(t.Context(), "SET drain_grace = '1h'")
	Must(t, err)
	Must(t, released.Signal(syscall.SIGTERM))
	awaitReadiness(t, m, true, "the neighbour began to leave")
	Same(t, "the neighbour runs", released.Running(), true)
	Must(t, released.Kill())
}

func TestReadinessOutlastsAFailover(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Members: 2})
	Must(t, l.Servers[0].Stop(t.Context(), pgcluster.Fast))
	areReady := func() bool { return isReady(t, l.Members[0]) && isReady(t, l.Members[1]) }
	Same(t, "all stay ready without a primary", poll.Stays(beyondTheLead, areReady), true)
	Must(t, l.Servers[1].Promote(t.Context()))
	Must(t, l.Whole(t.Context(), l.Servers[1]))
	for _, m := range l.Members {
		Same(t, "warnings of "+m.Name, strings.Count(m.Log(), sentOn), 0)
	}
}

// Each member reaches each of two shards through a relay of its own, which refuses connections once it is closed.
func TestReadinessWithTwoShards(t *testing.T) {
	t.Parallel()
	settings := map[int]product.Settings{}
	l := StartFleet(t, fleet.Config{Members: 2, Change: func(i int, s product.Settings) { settings[i] = s }})
	routes := map[string]*relay.Relay{}
	for i, m := range l.Members {
		for _, shard := range []string{"x", "y"} {
			route, err := relay.Listen(l.Primary().Addr())
			Must(t, err)
			t.Cleanup(route.Close)
			routes[m.Name+shard] = route
			settings[i]["shards"][shard] = product.Section{"hosts": []string{route.Addr(), l.Servers[1].Front}, "monitor_user": fleet.User}
			settings[i]["databases"][shard] = product.Section{"shard": shard, "dbname": fleet.Database}
		}
		settings[i]["fencepost"]["auth_type"] = "scram-sha-256"
		Must(t, m.Rewrite(settings[i].Text()))
		_, err := m.Console(t.Context(), "RELOAD")
		Must(t, err)
		Same(t, "the member for x", servedBy(t, urlOf("x", m)), m.Addr)
		Same(t, "the member for y", servedBy(t, urlOf("y", m)), m.Addr)
	}
	first, second := l.Members[0], l.Members[1]
	routes["m1x"].Close()
	routes["m2y"].Close()
	for _, m := range l.Members {
		Await(t, m.Name+" sends logins on", func() bool { return strings.Contains(m.Log(), sentOn) })
		Same(t, "the readiness of "+m.Name, isReady(t, m), true)
	}
	Same(t, "the member for x", servedBy(t, urlOf("x", first, second)), second.Addr)
	Same(t, "the member for y", servedBy(t, urlOf("y", second, first)), first.Addr)
	place := Place{Addr: second.Addr}
	out, err := place.Command(t, nil, "psql", "-Xc", `\echo :PORT`, urlOf("x", first, second))
	Must(t, err, out)
	Same(t, "libpq's port", out, fmt.Sprintln(place.Port()))

	t.Cleanup(relay.At(routes["m2y"].Addr(), l.Primary().Addr()).Close)
	awaitReadiness(t, first, false, "the other's repair")
	Same(t, "the member for y", servedBy(t, urlOf("y", first, second)), first.Addr)
}
