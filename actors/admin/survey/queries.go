package survey

import (
	"context"
	"slices"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/prose"
	"fencepost/actors/frontend"
	"fencepost/internal/queries"
)

// shapes asks for the counts of this process. With an error some loops are missing.
func shapes(ctx context.Context, ops Process, byApplication bool) ([]queries.Row, error) {
	answers, err := ask.Each(ctx, ops.System(), ops.Sessions(), func(r chan<- []queries.Row) any {
		return &frontend.DescribeQueries{ByApplication: byApplication, Reply: r}
	})
	return queries.Merge(slices.Concat(answers...), queries.MaxShapes), err
}

// ResetQueries sets the counts by shape to zero. gaps say which members have not done so.
func ResetQueries(ctx context.Context, ops Process, s Scope) (gaps []string, err error) {
	if s.Fleet && ops.Fleet() != nil {
		return fromMembers(ctx, ops, func(string, struct{}) {}, ResetVerb)
	}
	_, err = ask.Each(ctx, ops.System(), ops.Sessions(), func(r chan<- struct{}) any { return &frontend.ResetQueries{Reply: r} })
	return nil, err
}

// Queries returns the counts by shape, the heaviest first. gaps say which members are missing or incomplete.
func Queries(ctx context.Context, ops Process, s Scope) (all []queries.Row, gaps []string, err error) {
	if !s.Fleet || ops.Fleet() == nil {
		all, err = shapes(ctx, ops, s.ByApplication)
		return all, nil, err
	}
	gaps, err = fromMembers(ctx, ops, func(_ string, r queries.Row) { all = append(all, r) }, QueriesVerb, prose.YesNo(s.ByApplication))
	return queries.Merge(all, queries.MaxShapes), gaps, err
}
