package orders

import (
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/frontend"
	"fencepost/internal/mono"
)

// ReconnectClients is RECONNECT_CLIENTS. The present sessions of a database end at their pools' checks, and after linger between two
// transactions. It does not wait for that. With a linger of 0, none of them gets another server connection once it has returned.
func (x *Command) ReconnectClients(db string, linger time.Duration) error {
	ctx, cancel := x.limited()
	defer cancel()
	rows, err := ask.BriefLanes(ctx, x.ops)
	if err != nil {
		return err
	}
	var clients int64
	for i := range rows {
		if rows[i].Pool.Database == db {
			clients += int64(rows[i].Clients)
		}
	}
	now := mono.Of(time.Now())
	var pings *frontend.PingRefusals
	if linger > 0 {
		pings = frontend.NewPingRefusals(now, linger, clients)
	}
	_, err = ask.Each(ctx, x.ops.System(), x.ops.Sessions(), func(r chan<- struct{}) any {
		return &frontend.Reconnect{Database: db, Pings: pings, Deadline: now.Add(linger), Reply: r}
	})
	return err
}
