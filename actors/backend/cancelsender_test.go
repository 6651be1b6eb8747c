package backend

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/backend/cancellease"
	"fencepost/internal/wire"
)

// cancelResults is a Dialer whose cancels end with the results that a test sends it.
type cancelResults struct {
	Dialer
	results chan CancelResult
}

func (d cancelResults) Cancel(CancelTarget, wire.CancelKey, time.Duration) CancelResult {
	return <-d.results
}

func TestACancelKeepsTheNextHolderAwayUntilTheServerHasClosed(t *testing.T) {
	for _, c := range []struct {
		name     string
		result   CancelResult
		isUsable bool
		outcome  cancellease.Outcome
	}{
		{"closed by the server", CancelResult{Sent: true}, true, cancellease.Delivered},
		{"never sent", CancelResult{Err: errors.New("refused")}, true, cancellease.NotSent},
		{"sent, and not confirmed", CancelResult{Sent: true, Timeout: true, Err: errCancelUnanswered}, false, cancellease.TimedOut},
	} {
		t.Run(c.name, func(t *testing.T) {
			dialer := cancelResults{results: make(chan CancelResult)}
			loop := make(chan func(), 1)
			var outcomes []cancellease.Outcome
			s := CancelSender{
				deps:   &Deps{Dialer: dialer, Log: zerolog.Nop(), Cancels: new(atomic.Int64), CancelLimit: func() time.Duration { return time.Second }},
				leases: new(cancellease.Machine),
				callbacks: backendCallbacks{
					now:        time.Now,
					post:       func(f func()) bool { loop <- f; return true },
					run:        func(f func()) { f() },
					report:     func(e *CancelEnded) { outcomes = append(outcomes, e.Outcome) },
					leaseEnded: func() {},
				},
			}
			s.onLeaseBegun()
			if _, isTaken := s.takeCancelLease(true); isTaken {
				t.Fatal("a cancel is sent for a holder that has left")
			}
			id, isTaken := s.takeCancelLease(false)
			if !isTaken {
				t.Fatal("the holder's own cancel is dropped")
			}
			s.send(id, cancelDestination{}, cancelRequest{}, func(CancelResult) {})
			s.onBackendIdle()
			if s.allowsNextHolder() {
				t.Error("the next holder is let in with a cancel in flight")
			}
			dialer.results <- c.result
			(<-loop)()
			if s.allowsNextHolder() != c.isUsable {
				t.Errorf("the next holder is let in: %v", !c.isUsable)
			}
			if want := []cancellease.Outcome{cancellease.Dropped, c.outcome}; !slices.Equal(outcomes, want) {
				t.Errorf("the lane counts the cancels as %v, want %v", outcomes, want)
			}
		})
	}
}
