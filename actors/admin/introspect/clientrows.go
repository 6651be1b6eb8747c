package introspect

import (
	"cmp"
	"context"
	"slices"

	"fencepost/actors/admin/ask"
	"fencepost/actors/frontend"
)

// WaitingClients returns the clients of this process that wait for a server connection, the longest wait first. Each event loop contributes
// at most frontend.MaxWaiterRows rows, but total counts all waiting clients. If err is not nil, the clients of some loops are missing.
func WaitingClients(ctx context.Context, ops Process) (rows []frontend.WaiterRow, total int, err error) {
	answers, err := ask.ActorOnEachLoop(ctx, ops.System(), ops.Sessions(), func(r chan<- frontend.WaiterRows) any { return &frontend.DescribeWaiters{Reply: r} })
	for _, answer := range answers {
		rows = append(rows, answer.Oldest...)
		total += answer.Total
	}
	slices.SortFunc(rows, func(a, b frontend.WaiterRow) int {
		return cmp.Or(cmp.Compare(b.Waited, a.Waited), cmp.Compare(a.Client, b.Client))
	})
	return rows, total, err
}

// ClientRows asks for every client's row, sorted by id.
func ClientRows(ctx context.Context, ops Process) ([]frontend.ClientRow, error) {
	answers, err := ask.ActorOnEachLoop(ctx, ops.System(), ops.Sessions(), func(r chan<- []frontend.ClientRow) any { return &frontend.DescribeClients{Reply: r} })
	rows := slices.Concat(answers...)
	slices.SortFunc(rows, func(a, b frontend.ClientRow) int { return cmp.Compare(a.ID, b.ID) })
	return rows, err
}

// CountConsoleSessions counts the console's own sessions.
func CountConsoleSessions(ctx context.Context, ops Process) (int, error) {
	answers, err := ask.ActorOnEachLoop(ctx, ops.System(), ops.Sessions(), func(r chan<- []frontend.ClientRow) any {
		return &frontend.DescribeClients{Reply: r, ConsoleOnly: true}
	})
	n := 0
	for _, rows := range answers {
		for i := range rows {
			if rows[i].Console {
				n++
			}
		}
	}
	return n, err
}
