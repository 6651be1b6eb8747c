package admin

import (
	"cmp"
	"context"
	"slices"
	"time"

	"fencepost/actors/frontend"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/queries"
)

// Cleaning is the state of a server connection that is in use without a client: the last one has left a statement, a cancel or a
// session behind.
const Cleaning frontend.HolderState = "cleaning"

// Holder is a server connection in use. Members of a fleet send it as JSON, so its fields keep their names.
type Holder struct {
	Member string `json:"-"` // "" unless the fleet was asked
	frontend.HolderRow
}

// holders asks who holds server connections here; the oldest first. With an error some loops are missing.
func holders(ctx context.Context, ops Operations) ([]Holder, error) {
	asked := sendToAll(ops.System(), ops.Sessions(), func(r chan<- []frontend.HolderRow) any { return &frontend.DescribeHolders{Reply: r} })
	rows, lanesErr := lanes(ctx, ops)
	answers, err := collect(ctx, asked)
	type server struct {
		host string
		pid  uint32
	}
	var all []Holder
	held := map[server]bool{}
	for _, r := range slices.Concat(answers...) {
		all, held[server{r.Host, r.ServerPID}] = append(all, Holder{HolderRow: r}), true
	}
	for i := range rows {
		for _, b := range rows[i].Backends {
			// Its client may have left between the two answers.
			if key := rows[i].Pool; !key.Listens && (b.State == pool.Cleaning || beingCanceled(&b)) && !held[server{b.Host, b.PID}] {
				since := max(time.Since(b.Since), 0)
				all = append(all, Holder{HolderRow: frontend.HolderRow{Pool: key.Shared(), User: key.ServerUser, Application: b.ApplicationName,
					State: Cleaning, Held: since, InState: since, Host: b.Host, ServerPID: b.PID}})
			}
		}
	}
	oldestFirst(all)
	return all, cmp.Or(err, lanesErr)
}

func oldestFirst(all []Holder) {
	slices.SortStableFunc(all, func(a, b Holder) int { return cmp.Or(cmp.Compare(b.Held, a.Held), cmp.Compare(a.Client, b.Client)) })
}

// shapes asks for the counts of this process. With an error some loops are missing.
func shapes(ctx context.Context, ops Operations, byApplication bool) ([]queries.Row, error) {
	answers, err := ask(ctx, ops.System(), ops.Sessions(), func(r chan<- []queries.Row) any {
		return &frontend.DescribeQueries{ByApplication: byApplication, Reply: r}
	})
	return queries.Merge(slices.Concat(answers...), queries.MaxShapes), err
}

func resetShapes(ctx context.Context, ops Operations) error {
	_, err := ask(ctx, ops.System(), ops.Sessions(), func(r chan<- struct{}) any { return &frontend.ResetQueries{Reply: r} })
	return err
}

// Scope says whose holders or queries are wanted.
type Scope struct {
	Fleet         bool // of all members; without a fleet, of this process
	ByApplication bool
}

// Holders returns who holds server connections, the oldest first. gaps say which members are missing or incomplete.
func Holders(ctx context.Context, ops Operations, s Scope) (all []Holder, gaps []string, err error) {
	if !s.Fleet || ops.Fleet() == nil {
		all, err = holders(ctx, ops)
		return all, nil, err
	}
	gaps, err = fromMembers(ctx, ops, func(member string, h Holder) {
		h.Member = member
		all = append(all, h)
	}, holdersVerb)
	oldestFirst(all)
	return all, gaps, err
}

// Queries returns the counts by shape, the heaviest first. gaps say which members are missing or incomplete.
func Queries(ctx context.Context, ops Operations, s Scope) (all []queries.Row, gaps []string, err error) {
	if !s.Fleet || ops.Fleet() == nil {
		all, err = shapes(ctx, ops, s.ByApplication)
		return all, nil, err
	}
	gaps, err = fromMembers(ctx, ops, func(_ string, r queries.Row) { all = append(all, r) }, queriesVerb, yesNo(s.ByApplication))
	return queries.Merge(all, queries.MaxShapes), gaps, err
}

// ofPool are the holders that keep a pool's clients waiting: its own, or else those of its database, which has a limit too.
func ofPool(all []Holder, key lane.PoolKey) (own []Holder) {
	var neighbours []Holder
	for i := range all {
		switch h := &all[i]; {
		case h.Pool == key:
			own = append(own, *h)
		case h.Pool.Database == key.Database:
			neighbours = append(neighbours, *h)
		}
	}
	if own == nil {
		return neighbours
	}
	return own
}
