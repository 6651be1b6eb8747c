package twins

import (
	"context"
	"slices"
	"strings"
	"time"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
)

// withoutCatalog is the switch with which Fencepost never knows the catalog.
const withoutCatalog = "max_catalog_bytes=1"

// setUpThrough makes a script's objects. Fencepost may miss code for an interval if its DDL goes another way, and keeps reads of tables
// that it has missed on the primary. So for such scripts the DDL passes Fencepost, and the script begins when the catalog has it.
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
