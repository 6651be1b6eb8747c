package introspect

import (
	"cmp"
	"context"
	"slices"

	"fencepost/actors/admin/ask"
	"fencepost/actors/channels"
)

// PendingChannelRows delivers the reply to RequestChannelRows.
type PendingChannelRows <-chan []channels.Row

// RequestChannelRows asks the actor that runs LISTEN on shared connections for its rows. It does not wait for the reply.
func RequestChannelRows(ops Process) PendingChannelRows {
	reply := make(chan []channels.Row, 1)
	ops.System().Root.Send(ops.Channels(), &channels.Describe{Reply: reply})
	return reply
}

// Await waits for the rows and returns them sorted by database and user. ok is false if ctx ended before they arrived.
func (c PendingChannelRows) Await(ctx context.Context) (rows []channels.Row, ok bool) {
	rows, ok = ask.AwaitReply(ctx, (<-chan []channels.Row)(c))
	slices.SortFunc(rows, func(a, b channels.Row) int {
		return cmp.Or(cmp.Compare(a.Pool.Database, b.Pool.Database), cmp.Compare(a.Pool.ServerUser, b.Pool.ServerUser))
	})
	return rows, ok
}
