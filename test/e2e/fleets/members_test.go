package fleets

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"fencepost/cluster"
	"fencepost/internal/role"
	"fencepost/soak/fleet"
	soakraw "fencepost/soak/raw"
	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

type fleetStep struct {
	name string
	run  func(*testing.T, *fleet.Lab)
}

// fleetSteps has one fleet go through one thing after the other.
func fleetSteps(t *testing.T, steps ...fleetStep) {
	l := StartFleet(t, fleet.Config{})
	for _, s := range steps {
		if !t.Run(s.name, func(t *testing.T) { s.run(t, l) }) {
			return // the rest would fail for the same reason
		}
	}
}

// What a fleet that is whole does for its clients.
func TestFleet(t *testing.T) {
	t.Parallel()
	fleetSteps(t, fleetStep{"cancels", fleetCancels}, fleetStep{"forget", fleetForget}, fleetStep{"lies", fleetLies},
		fleetStep{"switchover", fleetSwitchover}, fleetStep{"rolling", fleetRolling})
}

// Members that go, come back and cannot hear each other.
func TestTimedFleetMembersGo(t *testing.T) {
	fleetSteps(t, fleetStep{"restart", fleetRestart}, fleetStep{"crash", fleetCrash}, fleetStep{"partition", fleetPartition})
}

func fleetCancels(t *testing.T, l *fleet.Lab) {
	r, err := l.RandomCancels(t.Context(), fleet.Cancels{Count: 150, Seed: 1})
	Must(t, err)
	t.Log(r)
	if r.Missed > 0 || r.Foreign > 0 || len(r.Errors) > 0 || r.Far == 0 || r.Untouched == 0 || r.Nonsense == 0 {
		t.Errorf("%s; %v", r, r.Errors)
	}
}

// How long it takes until all members know what one has seen. The members that are asked are the test's own, beside those
// of Fencepost.
func TestTimedReportsSpread(t *testing.T) {
	l := StartFleet(t, fleet.Config{})
	all := []*tester{joinFleet(t, l, "t1", nil), joinFleet(t, l, "t20", nil), joinFleet(t, l, "t300", nil)}
	for _, p := range all {
		p.sees(len(l.Members) + len(all))
	}
	const host = "192.0.2.1:5432" // of no shard of theirs
	var took []time.Duration
	for i := range 200 {
		from, timeline := all[i%len(all)], 100+i
		began := time.Now()
		from.send(&cluster.Publish{Shard: "main", Observation: role.Observation{Host: host, Verdict: role.Writable, SystemID: 7, Timeline: uint32(timeline), Asked: began}})
		for _, p := range all {
			if p == from {
				continue
			}
			known := func() (bool, error) { return !p.knows(host, timeline).IsZero(), nil }
			Must(t, poll.Within(t.Context(), Patience, time.Millisecond, known)) // with the usual pauses, 400 waits would take seconds
			took = append(took, p.knows(host, timeline).Sub(began))
		}
	}
	slices.Sort(took)
	p50, p99 := took[len(took)/2], took[len(took)*99/100]
	t.Logf("known after p50 %s p99 %s max %s", p50, p99, took[len(took)-1])
	Mostly(t, "changes", time.Second, took) // aimed at are 20 ms, and 250 ms for all: cluster has the exact figures
	for _, p := range all {
		p.leave()
	}
}

func fleetForget(t *testing.T, l *fleet.Lab) {
	took, err := l.Forget(t.Context(), l.Members[1])
	Must(t, err)
	t.Logf("FORGET was known to all after %s", took.Round(time.Millisecond))
}

func fleetSwitchover(t *testing.T, l *fleet.Lab) {
	r, err := l.Switchover(t.Context(), 4)
	t.Log(r)
	Must(t, err)
	if len(r.Errors) > 0 {
		t.Errorf("%d clients saw an error, the first %+v", len(r.Errors), r.Errors[0])
	}
}

// openSession opens a session at a member.
func openSession(t *testing.T, m *fleet.Member) *soakraw.Conn {
	t.Helper()
	c, err := soakraw.Open(t.Context(), soakraw.Login{Addr: m.Addr, User: fleet.User, Database: "session", Protocol: "3.2"}, new(soakraw.Meter))
	Must(t, err)
	t.Cleanup(c.Close)
	return c
}

// A restarted member cancels nothing for the keys of its predecessor.
func fleetRestart(t *testing.T, l *fleet.Lab) {
	m := l.Members[1]
	old := openSession(t, m)
	key := fleet.CancelKey{PID: old.PID, Secret: old.Secret}
	Must(t, m.Kill())
	Must(t, m.Start(t.Context()))
	goesOn(t, l, m, func() {
		for _, by := range l.Members {
			Should(t, by.Cancel(t.Context(), key), "a cancel at", by.Name)
		}
	})
}

// goesOn checks that a statement at a member goes on whatever cancel does. cancel is called while the statement runs.
func goesOn(t *testing.T, l *fleet.Lab, m *fleet.Member, cancel func()) {
	t.Helper()
	holder, err := m.Connect(t.Context(), "session")
	Must(t, err)
	defer holder.Close(t.Context())
	_, err = holder.Exec(t.Context(), "SELECT pg_advisory_lock(1)")
	Must(t, err)
	c, err := m.Connect(t.Context(), "session")
	Must(t, err)
	defer c.Close(t.Context()) //nolint:errcheck // the test is over
	done := make(chan error, 1)
	go func() { // ends with the statement
		_, err := c.Exec(t.Context(), "SELECT pg_advisory_xact_lock(1)")
		done <- err
	}()
	runs := func() (n bool, err error) {
		err = l.Primary().QueryRow(t.Context(), "SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'advisory'", &n)
		return n, err
	}
	Must(t, poll.Eventually(runs), "the statement is not seen at its server")
	cancel()
	_, err = holder.Exec(t.Context(), "SELECT pg_advisory_unlock(1)")
	Must(t, err)
	Should(t, <-done, "a statement was hit by a cancel that was not for it")
}

// A member that dies without a word is missed, and found again.
func fleetCrash(t *testing.T, l *fleet.Lab) {
	m := l.Members[2]
	Must(t, m.Kill())
	began := time.Now()
	Must(t, l.Whole(t.Context(), l.Primary()))
	unseen := time.Since(began)
	// For a member that is not there: dropped, whoever is asked.
	Should(t, l.Members[0].Cancel(t.Context(), fleet.CancelKey{PID: PeerBits(uint32(m.PeerID)) | 1, Secret: []byte{0, 0, 0, 3}}))
	began = time.Now()
	Must(t, m.Start(t.Context()))
	Must(t, l.Whole(t.Context(), l.Primary()))
	t.Logf("a killed member was missed after %s, and whole with it %s after its start", unseen.Round(time.Millisecond), time.Since(began).Round(time.Millisecond))
	// A frozen one is, too.
	began = time.Now()
	Must(t, m.Signal(syscall.SIGSTOP))
	missed(t, m, l.Members[0])
	t.Logf("a frozen member was missed after %s", time.Since(began).Round(time.Millisecond))
	Must(t, m.Signal(syscall.SIGCONT))
	Must(t, l.Whole(t.Context(), l.Primary()))
}

func fleetPartition(t *testing.T, l *fleet.Lab) {
	r, err := l.Partition(t.Context(), 6*time.Second)
	t.Log(r)
	Must(t, err)
	AtMost(t, "the fleet is whole again", r.Whole, 15*time.Second)
}

func fleetRolling(t *testing.T, l *fleet.Lab) {
	r, err := l.Rolling(t.Context(), 3)
	t.Log(r)
	Must(t, err)
	if len(r.Failed) > 0 {
		t.Errorf("%d transactions failed, the first: %+v", len(r.Failed), r.Failed[0])
	}
}
