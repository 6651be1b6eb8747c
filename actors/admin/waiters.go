package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"fencepost/actors/admin/ask"
	"fencepost/actors/frontend"
)

// Waiters returns the clients of this process that wait for a server connection, the longest wait first. Each event loop contributes
// frontend.MaxWaiterRows at most, and total counts them all. With an error some loops are missing.
func Waiters(ctx context.Context, ops Operations) (rows []frontend.WaiterRow, total int, err error) {
	answers, err := ask.Each(ctx, ops.System(), ops.Sessions(), func(r chan<- frontend.WaiterRows) any { return &frontend.DescribeWaiters{Reply: r} })
	for _, answer := range answers {
		rows = append(rows, answer.Oldest...)
		total += answer.Total
	}
	slices.SortFunc(rows, func(a, b frontend.WaiterRow) int {
		return cmp.Or(cmp.Compare(b.Waited, a.Waited), cmp.Compare(a.Client, b.Client))
	})
	return rows, total, err
}

// showWaiters is SHOW WAITERS, which PgBouncer does not have.
func showWaiters(x *execution) (*table, error) {
	ctx, cancel := x.limited()
	defer cancel()
	rows, total, err := Waiters(ctx, x.ops)
	t := &table{columns: "ssssiqqsi", names: []string{"database", "user", "application_name", "addr", "port", "wait_ms", "client_id", "query", "quick"}}
	for i := range rows {
		w := &rows[i]
		addr, port := address(w.Remote, x.ops.Config().Fencepost.ListenPort)
		t.row(w.Pool.Database, w.User, w.Application, addr, port, w.Waited.Milliseconds(), w.Client, orNull(w.Query), w.IsQuick)
	}
	if len(rows) < total {
		x.notice(fmt.Sprintf("only %d of %d waiting clients are shown; SHOW CLIENTS has all", len(rows), total))
	}
	return t, err
}
