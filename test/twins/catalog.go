package twins

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
)

// withoutCatalog is the switch with which Fencepost never knows the catalog.
const withoutCatalog = "max_catalog_bytes=1"

// setUpThrough makes a script's objects. Fencepost checks every session while its catalog lacks code, which would hide the guard's faults.
// It also keeps reads of unknown tables on the primary. So the DDL of such scripts passes Fencepost, and they wait for the catalog.
func (r *Rig) setUpThrough(ctx context.Context, s Script) (err error) {
	defer try.Catch(&err)
	if !s.Code && !r.standby {
		return r.through.renew(s.Setup)
	}
	try.To(r.through.renew(nil))
	try.To(r.crowd(s.Pool, 1, strings.Join(s.Setup, "; ")))
	if !r.process.WithoutCatalog {
		try.To(r.awaitCatalog(ctx, s.Pool))
	}
	return r.settle(ctx, s.Pool, 0, 0)
}

func (r *Rig) awaitCatalog(ctx context.Context, poolSize int) error {
	isKnown := func(row product.Row) bool { return row["server"] == "primary" && row["state"] == "known" }
	return poll.Within(ctx, poll.Patience, 10*time.Millisecond, func() (bool, error) {
		// Only a client's request makes Fencepost read. One on each connection leaves their order as it is.
		if err := r.crowd(poolSize, poolSize, "SHOW work_mem"); err != nil {
			return false, err
		}
		rows, err := r.console.Run(ctx, "SHOW CATALOG")
		return slices.ContainsFunc(rows, isKnown), err
	})
}

// Fencepost compares its catalog only when the session checks have cost as much, and the metrics are too slow to read after each check.
const (
	checksPerLook = 12
	maxLooks      = 6
)

// awaitTrust runs a harmless statement until it gets a session check on no connection of the pool. It gives up after maxLooks, because code
// such as an implicit cast can make every statement suspect. It does nothing if the arm has no guard to test, or if the crowd could not
// visit every connection to the primary.
func (r *recorder) awaitTrust(ctx context.Context) (err error) {
	defer try.Catch(&err)
	hasGuard := !r.process.WithoutCatalog && r.inForce["session_isolation"] == "auto"
	held, _ := holders(r.clients, outside)
	isPoolFree := held == 0 && !r.isCongested
	if !hasGuard || !isPoolFree || r.standby {
		return nil
	}
	visit := func() error { return errors.Join(r.crowd(r.Pool, r.Pool, "SELECT 1"), r.rest(ctx)) }
	for range maxLooks {
		if try.Get(r.growth(ctx, "fencepost_pool_session_inspections_total", visit)) == 0 {
			break
		}
		for range checksPerLook / r.Pool {
			try.To(r.crowd(r.Pool, r.Pool, "SELECT 1"))
		}
	}
	return nil
}
