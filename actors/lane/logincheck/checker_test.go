package logincheck

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"fencepost/internal/auth"
	"fencepost/internal/pgerr"
)

var wrongPassword = pgerr.FromServer(pgerr.SeverityFatal, pgerr.InvalidPassword, "password authentication failed", "", "")

// fakeServer answers checks. It accepts every login that has no entry in outcomes.
type fakeServer struct {
	Checker
	ctx context.Context

	mu       sync.Mutex
	outcomes map[Login]Outcome
	delay    time.Duration
	began    []time.Time
}

func withServer(t *testing.T, test func(t *testing.T, s *fakeServer)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		s := &fakeServer{ctx: ctx, outcomes: map[Login]Outcome{}, delay: 10 * time.Millisecond}
		test(t, s)
		s.mu.Lock()
		defer s.mu.Unlock()
		burst := 20
		if len(s.records) > 100 {
			burst = 1
		}
		for last := range s.began {
			for first := range last {
				if span := s.began[last].Sub(s.began[first]); last-first+1 > burst+int(span/time.Second) {
					t.Fatalf("the server got %d checks within %s", last-first+1, span)
				}
			}
		}
	})
}

type fakePool struct {
	server *fakeServer
	login  Login
}

func (p fakePool) NewLoginAttempt() (context.Context, Attempt) {
	s := p.server
	return s.ctx, func(ctx context.Context) Outcome {
		s.mu.Lock()
		s.began = append(s.began, time.Now())
		outcome, isSet := s.outcomes[p.login]
		delay := s.delay
		s.mu.Unlock()
		select {
		case <-time.After(delay):
		case <-ctx.Done():
		}
		if !isSet {
			return Outcome{IsAccepted: true}
		}
		return outcome
	}
}

// open makes a pool whose first connection has just logged in.
func (s *fakeServer) open(user, database string) fakePool {
	p := fakePool{s, Login{Account{Host: "a", User: user}, database}}
	s.NoteAccepted(p.login, time.Now())
	return p
}

func (s *fakeServer) openMany(n int, names func(i int) (user, database string)) (pools []fakePool) {
	for i := range n {
		pools = append(pools, s.open(names(i)))
	}
	return pools
}

func (s *fakeServer) checks() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.began)
}

func (s *fakeServer) takes(delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.delay = delay
}

func (p fakePool) answers(outcome Outcome) {
	p.server.mu.Lock()
	defer p.server.mu.Unlock()
	p.server.outcomes[p.login] = outcome
}

// connect is one new client.
func (p fakePool) connect() (isAdmitted bool, waited time.Duration) {
	began := time.Now()
	check, refusal := p.server.Admit(p.login, p)
	if check != nil {
		refusal = check.Wait()
	}
	return refusal == nil, time.Since(began)
}

func (p fakePool) expect(t *testing.T, what string, want bool, within time.Duration) {
	t.Helper()
	if got, waited := p.connect(); got != want || waited > within {
		t.Errorf("%s: admitted %t after %s, want %t within %s", what, got, waited, want, within)
	}
}

// keepBusy gives each pool a new client every half second, and counts those that had to wait.
func keepBusy(pools []fakePool, lasts time.Duration) (waits int) {
	for range lasts / (500 * time.Millisecond) {
		time.Sleep(500 * time.Millisecond)
		for _, p := range pools {
			if check, _ := p.server.Admit(p.login, p); check != nil {
				waits++
			}
		}
	}
	return waits
}

func manyUsers(i int) (user, database string)     { return fmt.Sprint("user", i), "shop" }
func manyDatabases(i int) (user, database string) { return "app", fmt.Sprint("tenant", i) }

func TestIdlePoolsRefuseTheirFirstClients(t *testing.T) {
	withServer(t, func(t *testing.T, s *fakeServer) {
		pools := s.openMany(19, manyUsers)
		for range 3 {
			before := s.checks()
			time.Sleep(20 * time.Second)
			if s.checks() != before {
				t.Error("a pool without new clients was checked")
			}
			var clients sync.WaitGroup
			for i, p := range pools {
				isRevoked := i%2 == 1
				if isRevoked {
					p.answers(Outcome{Refusal: wrongPassword})
				}
				clients.Go(func() { p.expect(t, p.login.User, !isRevoked, s.delay) })
			}
			clients.Wait()
			for _, p := range pools {
				s.NoteAccepted(p.login, time.Now())
			}
		}
	})
}

func TestIdlePoolsAdmitTheirFirstClientsAfterAccessIsRestored(t *testing.T) {
	withServer(t, func(t *testing.T, s *fakeServer) {
		pools := s.openMany(19, manyUsers)
		for _, outcome := range []Outcome{{Refusal: wrongPassword}, {IsAccepted: true}} {
			time.Sleep(20 * time.Second)
			var clients sync.WaitGroup
			for _, p := range pools {
				p.answers(outcome)
				clients.Go(func() { p.expect(t, p.login.User, outcome.IsAccepted, s.delay) })
			}
			clients.Wait()
		}
	})
}

func TestRefusedUsersThatKeepTryingLeaveTheSavings(t *testing.T) {
	withServer(t, func(t *testing.T, s *fakeServer) {
		pools := s.openMany(50, manyUsers)
		for _, p := range pools {
			p.answers(Outcome{Refusal: wrongPassword})
		}
		keepBusy(pools[10:], 3*time.Minute)
		for _, p := range pools[:10] {
			p.expect(t, p.login.User, false, s.delay)
		}
	})
}

func TestJobVisitsIdlePoolsWithoutWaitingForTurns(t *testing.T) {
	for _, n := range []int{50, 500} {
		withServer(t, func(t *testing.T, s *fakeServer) {
			pools := s.openMany(n, manyUsers)
			time.Sleep(time.Minute)
			for _, p := range pools {
				p.expect(t, p.login.User, true, s.delay)
			}
		})
	}
}

// Those that are refused first keep trying, which must not delay the refusal of the others.
func TestDozenBusyUsersAreRefusedWithin15Seconds(t *testing.T) {
	for offset := range 15 {
		withServer(t, func(t *testing.T, s *fakeServer) {
			pools := s.openMany(12, manyUsers)
			keepBusy(pools, time.Duration(300+offset)*time.Second)
			for _, p := range pools {
				p.answers(Outcome{Refusal: wrongPassword})
			}
			keepBusy(pools, 15*time.Second)
			var clients sync.WaitGroup
			for _, p := range pools {
				clients.Go(func() { p.expect(t, p.login.User, false, maxWait) })
			}
			clients.Wait()
		})
	}
}

func TestBusyPoolIsCheckedWithoutWaits(t *testing.T) {
	withServer(t, func(t *testing.T, s *fakeServer) {
		pools := s.openMany(1, manyUsers)
		if waits := keepBusy(pools, 65*time.Second); waits != 0 || s.checks() != 6 {
			t.Errorf("%d waits and %d checks in 65 s", waits, s.checks())
		}
		pools[0].answers(Outcome{Refusal: wrongPassword})
		keepBusy(pools, 11*time.Second)
		pools[0].expect(t, "revoked", false, 1100*time.Millisecond)
		pools[0].answers(Outcome{IsAccepted: true})
		pools[0].expect(t, "restored", true, 1100*time.Millisecond)
		pools[0].expect(t, "the next client", true, 0)
	})
}

func TestOnlyARefusalCounts(t *testing.T) {
	withServer(t, func(t *testing.T, s *fakeServer) {
		p := s.open("app", "shop")
		time.Sleep(time.Minute)
		p.answers(Outcome{})
		p.expect(t, "a full server", true, time.Second)
		p.expect(t, "the next client", true, 0)

		time.Sleep(time.Minute)
		s.takes(15 * time.Second)
		p.expect(t, "a silent server", true, maxWait)
		p.expect(t, "the next client", true, 0)

		time.Sleep(time.Minute)
		s.takes(0)
		p.answers(Outcome{Refusal: wrongPassword})
		p.expect(t, "a refusal", false, time.Second)
		p.answers(Outcome{})
		p.expect(t, "a full server after a refusal", false, time.Second)
	})
}

func TestRefusalEndsWithOtherCredentialsOrALogin(t *testing.T) {
	withServer(t, func(t *testing.T, s *fakeServer) {
		p := s.open("app", "shop")
		beganEarlier := time.Now()
		time.Sleep(time.Minute)
		p.answers(Outcome{Refusal: wrongPassword})
		p.expect(t, "revoked", false, time.Second)
		s.takes(time.Hour)

		reloaded := p
		reloaded.login.Source = auth.NewCredentials("app", "new")
		reloaded.expect(t, "with a new password", true, 3*time.Second)
		s.NoteAccepted(p.login, beganEarlier)
		p.expect(t, "after a slow login from before the refusal", false, 3*time.Second)
		s.NoteAccepted(p.login, time.Now())
		p.expect(t, "after a login of the pool", true, 0)
	})
}

func TestHundredsOfBusyUsers(t *testing.T) {
	withServer(t, func(t *testing.T, s *fakeServer) {
		pools := s.openMany(500, manyUsers)
		revoked, restored := pools[499], pools[0]
		revoked.answers(Outcome{Refusal: wrongPassword})
		restored.answers(Outcome{Refusal: wrongPassword})
		keepBusy(pools, 20*time.Second)
		restored.expect(t, "the first in the queue", false, 3*time.Second)
		restored.answers(Outcome{IsAccepted: true})
		keepBusy(pools, 5*time.Second)
		restored.expect(t, "restored, beside a long queue", true, 0)

		if waits := keepBusy(pools[:499], 400*time.Second); waits > s.checks() { // A client waits only while its pool's check runs.
			t.Errorf("%d clients have waited for %d checks", waits, s.checks())
		}
		keepBusy(pools, 110*time.Second)
		revoked.expect(t, "the last in the queue", false, 3*time.Second)
	})
}

func TestUserWithHundredsOfDatabases(t *testing.T) {
	withServer(t, func(t *testing.T, s *fakeServer) {
		pools := s.openMany(500, manyDatabases)
		other := s.open("other", "shop")
		keepBusy(pools, 20*time.Second)
		other.answers(Outcome{Refusal: wrongPassword})
		keepBusy([]fakePool{other}, 3*time.Second)
		other.expect(t, "another user", false, 3*time.Second)

		trusted, withPassword := pools[499], pools[:499]
		var databases []string
		for _, p := range withPassword {
			databases = append(databases, p.login.Database)
		}
		for _, p := range withPassword {
			p.answers(Outcome{Refusal: wrongPassword, AlsoRefused: databases})
		}
		keepBusy(pools, 3*time.Second)
		for _, p := range withPassword[400:410] {
			p.expect(t, "a database that was not checked yet", false, 3*time.Second)
		}
		trusted.expect(t, "a database that asks for no password", true, s.delay)

		for _, p := range withPassword {
			p.answers(Outcome{IsAccepted: true})
		}
		keepBusy(pools, 10*time.Second)
		if slices.ContainsFunc(pools, func(p fakePool) bool { isAdmitted, _ := p.connect(); return !isAdmitted }) {
			t.Error("a database still refuses the restored password")
		}
	})
}

func TestRecordsOfUnusedPoolsAreForgotten(t *testing.T) {
	withServer(t, func(t *testing.T, s *fakeServer) {
		s.openMany(100, manyDatabases)
		time.Sleep(2 * time.Hour)
		s.open("app", "shop")
		if len(s.records) != 1 {
			t.Errorf("%d records are kept", len(s.records))
		}
	})
}
