package survey

import (
	"cmp"
	"context"
	"slices"

	"fencepost/actors/admin/ask"
	"fencepost/actors/channels"
)

// ChannelRows is the answer of the actor that listens.
type ChannelRows <-chan []channels.Row

// AskChannels asks the actor that listens, without waiting.
func AskChannels(ops Process) ChannelRows {
	reply := make(chan []channels.Row, 1)
	ops.System().Root.Send(ops.Channels(), &channels.Describe{Reply: reply})
	return reply
}

// Rows waits for them until ctx ends; ok is false if they did not come. They are sorted by database and user.
func (c ChannelRows) Rows(ctx context.Context) (rows []channels.Row, ok bool) {
	rows, ok = ask.Await(ctx, (<-chan []channels.Row)(c))
	slices.SortFunc(rows, func(a, b channels.Row) int {
		return cmp.Or(cmp.Compare(a.Pool.Database, b.Pool.Database), cmp.Compare(a.Pool.ServerUser, b.Pool.ServerUser))
	})
	return rows, ok
}
