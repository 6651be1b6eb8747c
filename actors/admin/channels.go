package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"fencepost/actors/admin/ask"
	"fencepost/actors/channels"
)

var errSilentChannels = errors.New("no answer in time from the listener for notifications")

// ChannelRows is the answer of the actor that listens.
type ChannelRows <-chan []channels.Row

// AskChannels asks the actor that listens, without waiting.
func AskChannels(ops Operations) ChannelRows {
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

// showChannels is SHOW CHANNELS, which PgBouncer has not: a row for each pool whose clients listen.
func showChannels(x *execution) (*table, error) {
	t := &table{columns: "sssqiiqq", names: []string{"database", "user", "host", "server_id", "channels", "clients", "notifications", "delivered"}}
	ctx, cancel := x.limited()
	defer cancel()
	rows, ok := AskChannels(x.ops).Rows(ctx)
	if !ok {
		return t, errSilentChannels
	}
	for i := range rows {
		r := &rows[i]
		t.row(r.Pool.Database, r.Pool.ServerUser, orNull(r.Host), orNone(r.Backend), r.Channels, r.Clients, r.Notifications, r.Delivered)
	}
	return t, nil
}
