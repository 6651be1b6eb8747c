package introspect

import (
	"context"
	"slices"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/humanize"
	"fencepost/actors/frontend"
	"fencepost/internal/querystats"
)

// localQueryStats returns this process's query statistics by shape. If the error is not nil, the counts of some event loops are missing.
func localQueryStats(ctx context.Context, ops Process, byApplication bool) ([]querystats.ReportRow, error) {
	answers, err := ask.ActorOnEachLoop(ctx, ops.System(), ops.Sessions(), func(r chan<- []querystats.ReportRow) any {
		return &frontend.DescribeQueries{ByApplication: byApplication, Reply: r}
	})
	return querystats.MergeRows(slices.Concat(answers...), querystats.MaxShapes), err
}

// ResetQueryStats sets the query statistics to zero. gaps name the members that have not reset theirs.
func ResetQueryStats(ctx context.Context, ops Process, s ReportScope) (gaps []string, err error) {
	if s.Fleet && ops.Fleet() != nil {
		return collectFromMembers(ctx, ops, func(string, struct{}) {}, ResetQueriesVerb)
	}
	_, err = ask.ActorOnEachLoop(ctx, ops.System(), ops.Sessions(), func(r chan<- struct{}) any { return &frontend.ResetQueries{Reply: r} })
	return nil, err
}

// QueryStats returns the query statistics by shape, the heaviest shape first. gaps name the members whose data is missing or incomplete.
func QueryStats(ctx context.Context, ops Process, s ReportScope) (all []querystats.ReportRow, gaps []string, err error) {
	if !s.Fleet || ops.Fleet() == nil {
		all, err = localQueryStats(ctx, ops, s.ByApplication)
		return all, nil, err
	}
	gaps, err = collectFromMembers(ctx, ops, func(_ string, r querystats.ReportRow) { all = append(all, r) }, ShowQueriesVerb, humanize.YesNo(s.ByApplication))
	return querystats.MergeRows(all, querystats.MaxShapes), gaps, err
}
