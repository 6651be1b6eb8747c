package fleets

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/statefile"
	"fencepost/soak/fleet"
	"fencepost/soak/fleet/network"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

const (
	// toWriteOff is longer than a member takes to write off one that is missing and has no mark. afterLoss is the same if its
	// monitor has just lost the connection.
	toWriteOff = 7 * time.Second
	afterLoss  = toWriteOff + 10*time.Second

	dismissal = "fleet: member dismissed"
)

// servesWhenIsolated is for the tests in which a member that is cut off must go on writing.
var servesWhenIsolated = []string{`isolated = "serve"`}

func startInNamespaces(t *testing.T, c fleet.Config) *planned {
	if _, _, err := network.Choose(network.OfNamespaces); errors.Is(err, network.ErrNotPermitted) {
		t.Skip(err)
	}
	c.Network = network.OfNamespaces
	return &planned{t: t, Lab: StartFleet(t, c)}
}

// isolate cuts a member off from the gossip.
func (p *planned) isolate(m *fleet.Member) {
	p.t.Helper()
	others := slices.DeleteFunc(slices.Clone(p.Members), func(other *fleet.Member) bool { return other == m })
	for _, other := range others {
		Must(p.t, p.Net.Cut(m.Name, other.Name))
	}
	missed(p.t, m, others...)
}

func (p *planned) dismissNobody(during string, d time.Duration) {
	p.t.Helper()
	hasDismissed := func(m *fleet.Member) bool { return len(m.Lines(time.Time{}, dismissal)) > 0 }
	if !poll.Stays(d, func() bool { return !slices.ContainsFunc(p.Members, hasDismissed) }) {
		p.t.Fatalf("a member was written off %s", during)
	}
}

func (p *planned) missNobody(members ...*fleet.Member) {
	p.t.Helper()
	for _, m := range members {
		Await(p.t, m.Name+" misses nobody", func() bool {
			metrics, err := m.Metrics(p.t.Context())
			Must(p.t, err)
			return metrics.Has("fencepost_fleet_missing_members") && metrics.Sum("fencepost_fleet_missing_members") == 0
		})
	}
}

// The fourth member has joined before the first one dies, as in a rollout. Then two more die at once.
func TestTimedKilledMembersAreWrittenOff(t *testing.T) {
	l := startLimited(t, 4, serverLimit)
	p := &planned{t: t, Lab: l.Lab}
	last := l.Members[3]
	for _, victims := range [][]*fleet.Member{l.Members[:1], l.Members[1:3]} {
		killed := time.Now()
		for _, m := range victims {
			Must(t, m.Kill())
		}
		for _, m := range victims {
			p.lists(m, "left", last)
		}
		t.Logf("%d written off after %s", len(victims), time.Since(killed))
		AtMost(t, "the time until the killed members have left", time.Since(killed), 15*time.Second)
		p.missNobody(last)
		p.does(last, "PAUSE FLEET", "RESUME FLEET")
	}
	l.load(last, crowd)
	l.count(l.Primary()).gives(serverLimit, last)
}

// The survivors restart together, before and after they have written the member off. A standby is down all the while.
func TestWriteOffOutlastsARestart(t *testing.T) {
	t.Parallel()
	p := &planned{t: t, Lab: StartFleet(t, fleet.Config{State: true})}
	survivors, victim := p.Members[:2], p.Members[2]
	restart := func(changes uint32) {
		for _, m := range survivors {
			Await(t, "the state file is current", func() bool {
				saved := statefile.Disk{}.Load(p.StateFile(m.Name), zerolog.Nop()).MissingMembers.Values()
				return len(saved) == 1 && saved[0].Changes == changes
			})
		}
		Must(t, errors.Join(survivors[0].Stop(), survivors[1].Stop(), survivors[0].Start(t.Context()), survivors[1].Start(t.Context())))
		p.lists(survivors[1], "alive", survivors[0])
	}
	Must(t, p.Servers[1].Stop(t.Context(), pgcluster.Fast))
	Freeze(t, victim)
	restart(0)
	Must(t, victim.Kill())
	p.lists(victim, "left", survivors[0])
	restart(1)
	p.missNobody(survivors...)
}

func TestCutOffMemberIsNeverWrittenOff(t *testing.T) {
	t.Parallel()
	const terminateMonitors = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'fencepost monitor'"
	for name, trouble := range map[string]func(*planned) (primary *fleet.Server){
		"terminated monitors": func(p *planned) *fleet.Server {
			for _, s := range p.Servers {
				Must(p.t, s.Exec(p.t.Context(), terminateMonitors))
			}
			return p.Servers[0]
		},
		"restart of the only server": func(p *planned) *fleet.Server {
			Must(p.t, errors.Join(p.Servers[1].Kill(), p.Servers[0].Stop(p.t.Context(), pgcluster.Fast)))
			p.dismissNobody("while no server runs", toWriteOff)
			Must(p.t, p.Servers[0].Start(p.t.Context()))
			return p.Servers[0]
		},
		"failover": func(p *planned) *fleet.Server {
			Must(p.t, p.Servers[0].Kill())
			Promoted(p.t, p.Servers[1].Node)
			return p.Servers[1]
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := startInNamespaces(t, fleet.Config{Fleet: servesWhenIsolated})
			cut := p.Members[2]
			w := p.writersAt(cut, "transaction")
			p.isolate(cut)
			primary := trouble(p)
			p.write(primary, w)
			p.dismissNobody("although it writes", afterLoss)
			_, err := p.Members[0].Console(t.Context(), "PAUSE FLEET")
			Mentions(t, "PAUSE FLEET", detail(err), "unreachable: "+cut.Name)
		})
	}
}

// Each side has a primary, on which the other side has no mark. The lab's relays would keep the marks, so they are ended here as
// the servers' keepalives would end them.
func TestMemberBesideTheOldPrimaryIsNotWrittenOff(t *testing.T) {
	t.Parallel()
	p := startInNamespaces(t, fleet.Config{Fleet: servesWhenIsolated})
	old, next, cut := p.Servers[0], p.Servers[1], p.Members[2]
	w := p.writersAt(cut, "transaction")
	p.isolate(cut)
	Must(t, p.Net.Cut(cut.Name, p.ServerName(next)))
	for _, m := range p.Members[:2] {
		Must(t, p.Net.Cut(m.Name, p.ServerName(old)))
	}
	Promoted(t, next.Node)
	for _, m := range p.Members[:2] {
		p.endMark(m, old)
	}
	p.endMark(cut, next)
	ShardShows(t, p.Members[0], "elected", next.Front)
	p.dismissNobody("although it writes", toWriteOff)
	p.write(old, w)
}

// To the fenced member, a firewall that rejects looks like a standby that is stopped.
func TestFencedMemberWritesOffNobody(t *testing.T) {
	t.Parallel()
	p := &planned{t: t, Lab: StartFleet(t, fleet.Config{Fleet: []string{`isolated = "fence"`}})}
	fenced := p.Members[2]
	Must(t, p.Servers[1].Stop(t.Context(), pgcluster.Fast))
	for _, m := range p.Members[:2] {
		Must(t, m.Kill())
	}
	ShardShows(t, fenced, "elected", "NULL")
	p.dismissNobody("by a member that is fenced", toWriteOff)
	Must(t, p.Servers[1].Start(t.Context()))
	p.missNobody(fenced)
}

// endMark ends the connection of a member's monitor to a server.
func (p *planned) endMark(m *fleet.Member, s *fleet.Server) {
	rows, err := m.Fleet(p.t.Context())
	Must(p.t, err)
	boot := rows[slices.IndexFunc(rows, func(r map[string]string) bool { return r["self"] == "yes" })]["boot"]
	first, err := strconv.ParseUint(boot[:8], 16, 32)
	Must(p.t, err)
	var ended int
	terminate := fmt.Sprint("SELECT count(pg_terminate_backend(pid)) FROM pg_locks WHERE classid = 1717923427 AND objid = ", first>>1|1)
	Must(p.t, s.QueryRow(p.t.Context(), terminate, &ended))
	Same(p.t, "the marks of "+m.Name, ended, 1)
}

// The members connect without a relay, so that only the server's own timers can end a session.
func TestLostMachineIsWrittenOffUntilItsMarkReturns(t *testing.T) {
	t.Parallel()
	p := startInNamespaces(t, fleet.Config{Change: withLimit(serverLimit)})
	primary, first, lost := p.Servers[0], p.Members[0], p.Members[2]
	bridge := first.Addr[:strings.LastIndexByte(first.Addr, '.')] + ".1"
	Must(t, os.WriteFile(filepath.Join(primary.DataDir, "pg_hba.conf"), []byte("local all all trust\nhost all,replication all all trust\n"), 0o600))
	Must(t, errors.Join(primary.Configure(map[string]string{"listen_addresses": "127.0.0.1," + bridge}), primary.Restart(t.Context())))
	direct := net.JoinHostPort(bridge, strconv.Itoa(primary.Port))
	for _, m := range p.Members {
		text, err := os.ReadFile(m.File)
		Must(t, errors.Join(err, m.Rewrite(ReplaceLine(string(text), "hosts", fmt.Sprintf("hosts = [%q]", direct)))))
		p.does(m, "RELOAD")
	}
	Await(t, "all have marked the server directly", func() bool {
		var marks int
		Must(t, primary.QueryRow(t.Context(), "SELECT count(*) FROM pg_locks JOIN pg_stat_activity USING (pid)"+
			" WHERE locktype = 'advisory' AND client_addr <> '127.0.0.1'", &marks))
		return marks == len(p.Members)
	})
	route := func(verb string) {
		argv := p.Net.Command(lost.Name, "ip", "route", verb, "blackhole", bridge)
		Must(t, exec.Command(argv[0], argv[1:]...).Run())
	}
	server := limited{p.Lab, t}.count(primary)
	at := Place{Addr: lost.Addr, Database: "transaction"}
	MustLogin(t, at, "application_name", lost.Name).Does(t, "BEGIN", "LOCK written")
	MustLogin(t, at, "application_name", lost.Name).Does(t, "SELECT 1")
	server.gives(2, lost)
	// The server sends no keepalive while an answer is unacknowledged, and the kernel delays an acknowledgement by up to 200 ms.
	Same(t, "the member keeps its connections", poll.Stays(500*time.Millisecond, func() bool { return server.has(lost) >= 2 }), true)
	route("add")
	began := time.Now()
	p.isolate(lost)
	p.lists(lost, "left", first)
	t.Log("written off after", time.Since(began))
	server.await("the server has ended its pooled sessions", func() bool { return server.byMember[lost.Name] == 0 })
	route("del")
	missed(t, lost, p.Members[:2]...)
}

// None of these has a mark on every server, so the absence of its mark says nothing.
func TestUnmarkedMemberStaysMissing(t *testing.T) {
	t.Parallel()
	p := &planned{t: t, Lab: StartFleet(t, fleet.Config{Members: 5, Change: func(i int, s product.Settings) {
		main := s["shards"]["main"].(product.Section)
		switch i {
		case 0:
			s["shards"]["static"] = product.Section{"hosts": []any{product.Section{"addr": main["hosts"].([]string)[0], "role": "any"}}}
		case 1:
			main["monitor_user"] = fleet.User
		}
	}})}
	unmarked, marked, last := p.Members[:3], p.Members[3], p.Members[4]
	const lock = " EXECUTE ON FUNCTION pg_try_advisory_lock_shared(int, int) "
	Must(t, p.Servers[0].Exec(t.Context(), "REVOKE"+lock+"FROM PUBLIC", "GRANT"+lock+"TO watcher"))
	Must(t, errors.Join(unmarked[1].Stop(), unmarked[1].Start(t.Context()), p.Whole(t.Context(), p.Servers[0])))
	text, err := os.ReadFile(unmarked[2].File)
	Must(t, errors.Join(err, unmarked[2].Rewrite(strings.ReplaceAll(string(text), "watcher", "nobody"))))
	p.does(unmarked[2], "RELOAD") // Its monitors are now rejected, and no client has lent them a login.

	Must(t, marked.Kill())
	p.lists(marked, "left", unmarked[0])
	p.does(unmarked[0], "PAUSE FLEET", "RESUME FLEET")
	since := time.Now()
	for _, m := range unmarked {
		Must(t, m.Kill())
	}
	for _, m := range unmarked {
		missed(t, m, last)
	}
	if !poll.Stays(toWriteOff, func() bool { return len(last.Lines(since, dismissal)) == 0 }) {
		t.Error("a member without a mark was written off")
	}
}
