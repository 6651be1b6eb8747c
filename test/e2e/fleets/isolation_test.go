package fleets

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
	"fencepost/soak/writer"
	. "fencepost/test/e2e"
)

// toFence is longer than a member that has lost its fleet takes to stop its writes after a standby has fallen silent.
const toFence = 5 * time.Second

// smallestFleet leaves out the one setting of the lab that tells a member how large its fleet is.
func smallestFleet(_ int, s product.Settings) { delete(s["fleet"], "fleet_size") }

// fleetOfInit adds what init writes about the fleet and the shard, if it is given one name for all members.
func fleetOfInit(t *testing.T) func(int, product.Settings) {
	return func(_ int, s product.Settings) {
		main := s["shards"]["main"].(product.Section)
		written, err := product.Init(t.Context(), try.Get(Program()), filepath.Join(t.TempDir(), "first.toml"), "--join", "127.0.0.1:1",
			"--hosts", strings.Join(main["hosts"].([]string), ","), "--user", fleet.User, "--password", "any")
		Must(t, err)
		delete(s["fleet"], "fleet_size")
		addMissing := func(to, from product.Section) {
			for key, value := range from {
				if _, isSet := to[key]; !isSet && key != "state_file" {
					to[key] = value
				}
			}
		}
		addMissing(s["fleet"], written["fleet"])
		addMissing(main, written["shards"]["main"].(product.Section))
	}
}

// cutOffWithPrimary leaves the first member and the primary on one side of a partition, and returns when that member misses the others.
func (p *planned) cutOffWithPrimary() *fleet.Member {
	p.t.Helper()
	cut, others := p.Members[0], p.Members[1:]
	Must(p.t, p.Net.Cut(cut.Name, p.ServerName(p.Servers[1])))
	for _, m := range others {
		Must(p.t, errors.Join(p.Net.Cut(cut.Name, m.Name), p.Net.Cut(m.Name, p.ServerName(p.Servers[0]))))
	}
	for _, m := range others {
		missed(p.t, m, cut)
	}
	return cut
}

// blockFleetPort cuts all members off from each other.
func (p *planned) blockFleetPort() {
	for i, m := range p.Members {
		for _, other := range p.Members[:i] {
			Must(p.t, p.Net.Cut(m.Name, other.Name))
		}
	}
}

// blockFleetPortAndNotice returns when each member misses the others, and has probed the standby since.
func (p *planned) blockFleetPortAndNotice() {
	p.blockFleetPort()
	for i, m := range p.Members {
		missed(p.t, p.Members[(i+1)%3], m)
		missed(p.t, p.Members[(i+2)%3], m)
	}
	noticed := time.Now()
	for _, m := range p.Members {
		Await(p.t, m.Name+" has probed the standby", func() bool {
			standby := try.Get(m.Console(p.t.Context(), "SHOW REPLICATION"))[1]
			age, err := time.ParseDuration(standby["evidence_age_ms"] + "ms")
			return err == nil && time.Now().Add(-age).After(noticed.Add(time.Second))
		})
	}
}

// keepWriting checks that the members never stop their writes to the primary, for longer than isolation would take to stop them.
func (p *planned) keepWriting(members ...*fleet.Member) {
	p.t.Helper()
	hasPrimary := func() bool {
		for _, m := range members {
			if try.Get(m.Shard(p.t.Context()))["elected"] == "NULL" {
				return false
			}
		}
		return true
	}
	Same(p.t, "the members keep their primary", poll.Stays(toFence, hasPrimary), true)
	for _, m := range members {
		p.write(p.Servers[0], p.writersAt(m, "transaction"))
	}
}

func rowsOn(t *testing.T, s *fleet.Server) (n int) {
	t.Helper()
	conn, err := s.Connect(t.Context(), fleet.Database)
	Must(t, err)
	defer pgcluster.HangUp(conn)
	Must(t, conn.QueryRow(t.Context(), "SELECT count(*) FROM written").Scan(&n))
	return n
}

// One member of three is cut off together with the primary, and the other side promotes the standby. The member then restarts.
func TestCutOffMemberStopsByDefault(t *testing.T) {
	t.Parallel()
	for name, way := range map[string]func(*testing.T) func(int, product.Settings){
		"toml": func(*testing.T) func(int, product.Settings) { return smallestFleet },
		"init": fleetOfInit,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := &planned{t: t, Lab: StartFleet(t, fleet.Config{State: true, Change: way(t)})}
			old, next := p.Servers[0], p.Servers[1]
			writers := []*writer.Group{p.writersAt(p.Members[0], "transaction"), p.writersAt(p.Members[0], "session")}
			p.write(old, writers...)
			cut := p.cutOffWithPrimary()
			poll.Stays(toFence, func() bool { return isReady(t, cut) }) // This is the time that a cluster manager takes.
			Promoted(t, next.Node)
			atPromotion := rowsOn(t, old)
			p.write(next, p.writersAt(p.Members[1], "transaction"))
			if !poll.Stays(time.Second, func() bool { return rowsOn(t, old) == atPromotion }) {
				t.Fatalf("the old primary got %d rows after the promotion", rowsOn(t, old)-atPromotion)
			}
			awaitReadiness(t, cut, false, "the partition")

			Must(t, errors.Join(cut.Kill(), cut.Start(t.Context())))
			ShardShows(t, cut, "hint", "DISMISS")
			Same(t, "the rows that it got after the member's restart", rowsOn(t, old)-atPromotion, 0)

			Must(t, errors.Join(old.Kill(), p.Net.HealAll()))
			p.write(next, writers...)
			awaitReadiness(t, cut, true, "the repair")
		})
	}
}

// The partition begins while the member is down, so only its state file knows of the others.
func TestMemberThatStartsInAPartitionStops(t *testing.T) {
	t.Parallel()
	p := &planned{t: t, Lab: StartFleet(t, fleet.Config{Change: smallestFleet, Lines: LoginWait})}
	old, next, cut := p.Servers[0], p.Servers[1], p.Members[0]
	Must(t, errors.Join(cut.Stop(), p.Net.Cut(cut.Name, p.ServerName(next))))
	for _, m := range p.Members[1:] {
		Must(t, errors.Join(p.Net.Cut(cut.Name, m.Name), p.Net.Cut(m.Name, p.ServerName(old))))
	}
	Promoted(t, next.Node)
	Must(t, cut.Start(t.Context()))
	w := p.writersAt(cut, "transaction")
	ShardShows(t, cut, "hint", "DISMISS")
	const pastTheFirstElection = 12 * time.Second
	Same(t, "the old primary gets no rows", poll.Stays(pastTheFirstElection, func() bool { return rowsOn(t, old) == 0 }), true)

	Must(t, errors.Join(old.Kill(), p.Net.HealAll()))
	p.write(next, w)
}

// Each of these lets a member that is cut off with the primary write, and its end stops the member again.
func TestWhatLiftsTheFence(t *testing.T) {
	t.Parallel()
	const cluster = `{"database_system_identifier": "%d", "members": [{"name": "a", "role": "leader", "state": "running", "host": %q, "port": %s}]}`
	var isManagerUp atomic.Bool
	var systemID atomic.Int64
	withManager := func(_ int, s product.Settings) {
		main := s["shards"]["main"].(product.Section)
		host, port, _ := net.SplitHostPort(main["hosts"].([]string)[0])
		patroni := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case !isManagerUp.Load():
				w.WriteHeader(http.StatusServiceUnavailable)
			case r.URL.Path == "/history":
				fmt.Fprint(w, "[]")
			default:
				fmt.Fprintf(w, cluster, systemID.Load(), host, port)
			}
		}))
		t.Cleanup(patroni.Close)
		main["sources"] = []string{"patroni+" + patroni.URL}
	}
	p := &planned{t: t, Lab: StartFleet(t, fleet.Config{Change: withManager})}
	primary := p.Servers[0]
	var id int64
	Must(t, primary.QueryRow(t.Context(), "SELECT system_identifier FROM pg_control_system()", &id))
	systemID.Store(id)
	cut := p.cutOffWithPrimary()
	w := p.writersAt(cut, "transaction")
	setStandbyNames := func(names string) {
		Must(t, primary.Exec(t.Context(), "ALTER SYSTEM SET synchronous_standby_names = '"+names+"'", "SELECT pg_reload_conf()"))
	}
	ShardShows(t, cut, "elected", "NULL")

	isManagerUp.Store(true)
	p.write(primary, w)
	isManagerUp.Store(false)
	ShardShows(t, cut, "elected", "NULL")

	setStandbyNames("*")
	p.write(primary, w)
	setStandbyNames("")
	ShardShows(t, cut, "elected", "NULL")

	p.does(cut, `DISMISS "m2"`, `DISMISS "m3"`)
	p.write(primary, w)
	awaitReadiness(t, cut, true, "DISMISS")
}

func TestDefaultFenceSparesHealthyFleets(t *testing.T) {
	t.Parallel()
	loseStandby := func(p *planned) { Must(p.t, p.Net.Cut(p.Members[0].Name, p.ServerName(p.Servers[1]))) }
	for name, c := range map[string]struct {
		fleet.Config
		trouble func(*planned)
	}{
		"two members crash": {trouble: func(p *planned) {
			Must(p.t, errors.Join(p.Members[1].Kill(), p.Members[2].Kill()))
			p.keepWriting(p.Members[0])
			p.missNobody(p.Members[0])
			loseStandby(p)
		}},
		"two members leave": {trouble: func(p *planned) {
			Must(p.t, errors.Join(p.Members[1].Stop(), p.Members[2].Stop()))
			loseStandby(p)
		}},
		"a fleet of two":   {fleet.Config{Members: 2}, func(p *planned) { p.cutOffWithPrimary() }},
		"isolated = serve": {fleet.Config{Fleet: servesWhenIsolated}, func(p *planned) { p.cutOffWithPrimary() }},
		"the port was always blocked": {trouble: func(p *planned) {
			for _, m := range p.Members {
				Must(p.t, m.Stop())
			}
			p.blockFleetPort()
			Must(p.t, errors.Join(p.Members[0].Start(p.t.Context()), p.Members[1].Start(p.t.Context())))
			ShardShows(p.t, p.Members[0], "elected", p.Servers[0].Front)
			loseStandby(p)
		}},
		"the port gets blocked, and the standby reboots": {trouble: func(p *planned) {
			p.blockFleetPortAndNotice()
			Must(p.t, p.Servers[1].Stop(p.t.Context(), pgcluster.Fast))
			p.keepWriting(p.Members...)
			loseStandby(p)
		}},
		"the port gets blocked, and the standby's machine fails": {trouble: func(p *planned) {
			p.blockFleetPortAndNotice()
			Must(p.t, p.Servers[1].Freeze())
			ShardShows(p.t, p.Members[0], "elected", "NULL") // A partition in two steps would look the same so far.
			for _, m := range p.Members {
				ShardShows(p.t, m, "elected", p.Servers[0].Front)
			}
			Must(p.t, p.Servers[1].Kill())
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := &planned{t: t, Lab: StartFleet(t, c.Config)}
			c.trouble(p)
			p.keepWriting(p.Members[0])
			Same(t, "the member is ready", isReady(t, p.Members[0]), true)
		})
	}
}

// The fleet is paused, and a member that starts reaches nobody within fleet_join_wait.
func TestTimedStartingMemberWaitsForThoseThatRun(t *testing.T) {
	p := &planned{t: t, Lab: StartFleet(t, fleet.Config{Members: 2})}
	paused, late, primary := p.Members[0], p.Members[1], p.Servers[0]
	Must(t, late.Stop())
	p.does(paused, "PAUSE FLEET")
	w := p.writersAt(late, "transaction")
	timeToFirstWrite := func() time.Duration {
		began := time.Now()
		Must(t, late.Start(t.Context()))
		p.write(primary, w)
		defer func() { Must(t, late.Stop()) }()
		return time.Since(began)
	}

	Must(t, errors.Join(p.Net.Cut(paused.Name, late.Name), late.Start(t.Context())))
	poll.Stays(3*time.Second, func() bool { return len(w.Acks()) == 0 })
	Must(t, p.Net.HealAll())
	p.lists(paused, "alive", late)
	Same(t, "the rows written during the pause", rowsOn(t, primary), 0)

	p.does(paused, "RESUME FLEET")
	Must(t, errors.Join(late.Stop(), p.Net.Cut(paused.Name, late.Name)))
	AtMost(t, "the wait behind a blocked port", timeToFirstWrite(), 10*time.Second)
	Must(t, paused.Stop())
	AtMost(t, "the wait when no other member runs", timeToFirstWrite(), 5*time.Second)
}
