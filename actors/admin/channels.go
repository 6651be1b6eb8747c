package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"fencepost/actors/channels"
	"fencepost/internal/metrics"
)

var errSilentChannels = errors.New("no answer in time from what listens to channels")

// channelRows is the answer of the actor that listens.
type channelRows <-chan []channels.Row

func askChannels(ops Operations) channelRows {
	reply := make(chan []channels.Row, 1)
	ops.System().Root.Send(ops.Channels(), &channels.Describe{Reply: reply})
	return reply
}

// rows waits for them until ctx ends; ok is false if they did not come. They are sorted by database and user.
func (c channelRows) rows(ctx context.Context) (rows []channels.Row, ok bool) {
	rows, ok = receive(ctx, (<-chan []channels.Row)(c))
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
	rows, ok := askChannels(x.ops).rows(ctx)
	if !ok {
		return t, errSilentChannels
	}
	for i := range rows {
		r := &rows[i]
		t.row(r.Pool.Database, r.Pool.ServerUser, orNull(r.Host), orNone(r.Backend), r.Channels, r.Clients, r.Notifications, r.Delivered)
	}
	return t, nil
}

func channelFamilies(rows []channels.Row) []metrics.Family {
	family := func(name string, typ metrics.Type, help string, value func(*channels.Row) float64) metrics.Family {
		f := metrics.Family{Name: name, Type: typ, Help: help, Labels: []string{"database", "user"}}
		for i := range rows {
			f.Samples = append(f.Samples, metrics.Sample{Labels: []string{rows[i].Pool.Database, rows[i].Pool.ServerUser}, Value: value(&rows[i])})
		}
		return f
	}
	return []metrics.Family{
		family("channels", metrics.Gauge, "Channels that clients of the pool listen to, in transaction and statement mode.", func(r *channels.Row) float64 { return float64(r.Channels) }),
		family("channel_clients", metrics.Gauge, "Clients that listen to them.", func(r *channels.Row) float64 { return float64(r.Clients) }),
		family("channel_notifications_total", metrics.Counter, "Notifications that came for them, since the channel last had no listener.", func(r *channels.Row) float64 { return float64(r.Notifications) }),
		family("channel_deliveries_total", metrics.Counter, "Notifications handed to clients: one that goes to three counts thrice.", func(r *channels.Row) float64 { return float64(r.Delivered) }),
	}
}
