package poll

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestEventually(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		due := time.Now().Add(Patience - time.Second)
		if err := Eventually(func() (bool, error) { return time.Now().After(due), nil }); err != nil {
			t.Errorf("a condition that comes true late: %v", err)
		}
		if err := Eventually(func() (bool, error) { return false, nil }); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a condition that never comes true: %v", err)
		}
		failure := errors.New("the check fails")
		if err := Eventually(func() (bool, error) { return false, failure }); !errors.Is(err, failure) {
			t.Errorf("a check that fails: %v", err)
		}
	})
}

func TestStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		end := time.Now().Add(3 * time.Second)
		holds := func() bool { return time.Now().Before(end) }
		if !Stays(2*time.Second, holds) {
			t.Error("a condition that held all the time counts as broken")
		}
		if Stays(2*time.Second, holds) {
			t.Error("a condition that ended half-way counts as held")
		}
	})
}
