package backend

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"fencepost/internal/sideconn"
)

var errLoginEnded = errors.New("the login has taken its second")

// slowDialer takes a second for each login, and never ends that of the user "stuck". It has no server, so each login fails.
type slowDialer struct {
	Dialer

	mu                 sync.Mutex // guards the counts
	logins, open, most int
}

func (d *slowDialer) Dial(ctx context.Context, t Target) (*Login, error) {
	d.count(1)
	defer d.count(-1)
	if t.User == "stuck" {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return nil, errors.Join(sleepContext(ctx, time.Second), errLoginEnded)
}

func (d *slowDialer) count(change int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.logins += max(change, 0)
	d.open += change
	d.most = max(d.most, d.open)
}

func TestSideQueueTakesTurns(t *testing.T) {
	for name, c := range map[string]struct {
		stuckCallers, users, callersEach int
		lasts                            time.Duration
		logins                           int
	}{
		"a crowd of one user": {users: 1, callersEach: 100, lasts: time.Second, logins: 1},
		"many users":          {users: 40, callersEach: 2, lasts: 20 * time.Second, logins: 40},
		"beside a stuck one":  {stuckCallers: 10, users: 3, callersEach: 1, lasts: 3 * time.Second, logins: 4},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var query CoalescedQuery[int]
				var dialer slowDialer
				get := func(user string) error {
					unused := func(context.Context, *sideconn.Conn) (int, error) { return 0, nil }
					_, err := query.Get(t.Context(), &dialer, Target{Host: "a", User: user, Timeout: 15 * time.Second}, unused)
					return err
				}
				var stuck, callers sync.WaitGroup
				for range c.stuckCallers {
					stuck.Go(func() { _ = get("stuck") })
				}
				synctest.Wait()
				began := time.Now()
				for i := range c.users * c.callersEach {
					callers.Go(func() {
						if err := get(fmt.Sprint(i % c.users)); !errors.Is(err, errLoginEnded) {
							t.Errorf("caller %d has had no turn: %v", i, err)
						}
					})
				}
				callers.Wait()
				lasted := time.Since(began)
				stuck.Wait()
				if lasted != c.lasts || dialer.logins != c.logins || dialer.most > sideConnsPerQueue {
					t.Errorf("%d logins have taken %v, up to %d at a time", dialer.logins, lasted, dialer.most)
				}
			})
		})
	}
}
