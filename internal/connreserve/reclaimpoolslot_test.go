package connreserve

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/pgerr"
)

var (
	ours = Login{Host: "a", User: "monitor", Database: "app"}
	pool = Login{Host: "a", User: "app", Database: "app"}
	full = &pgconn.PgError{Code: pgerr.TooManyConnections}
)

// generous is a SlotRequests whose pools have so many idle connections. closed counts those that they have given up.
func generous(connections int) (r *SlotRequests, closed *int) {
	closed = new(int)
	return New(func(c *SlotRequest) {
		c.AddPooledConnections(connections)
		for range 2 { // as two event loops would
			if c.OfferConnectionToClose() {
				*closed++
			}
		}
	}), closed
}

func TestPlaceIsKeptForOurLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, closed := generous(5)
		r.RecordInternalLoginResult(ours, full)
		r.RecordInternalLoginResult(ours, full)
		if *closed != 1 || !r.IsSlotReservedAgainst(pool) || r.IsSlotReservedAgainst(Login{Host: "b"}) {
			t.Errorf("%d closed, reserved: %t", *closed, r.IsSlotReservedAgainst(pool))
		}
		r.RecordInternalLoginResult(ours, nil)
		if r.IsSlotReservedAgainst(pool) {
			t.Error("the pools still wait after our login")
		}
		r.RecordInternalLoginResult(ours, full)
		time.Sleep(slotReservationTime)
		if r.IsSlotReservedAgainst(pool) {
			t.Error("the pools still wait for a login that nobody repeats")
		}
	})
}

func TestOnlyConnectionIsKept(t *testing.T) {
	r, closed := generous(1)
	r.RecordInternalLoginResult(ours, full)
	if *closed != 0 || r.IsSlotReservedAgainst(pool) {
		t.Errorf("%d closed, reserved: %t", *closed, r.IsSlotReservedAgainst(pool))
	}
}

// Another program takes each freed place, or our login fails for another reason once it has a place.
func TestPoolsAreNotDrainedInVain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, closed := generous(100)
		for range 600 {
			r.RecordInternalLoginResult(ours, full)
			r.RecordInternalLoginResult(ours, &pgconn.PgError{Code: pgerr.InvalidPassword})
			time.Sleep(time.Second)
		}
		if *closed != 5 {
			t.Errorf("%d connections were closed in ten minutes, want 5", *closed)
		}
	})
}
