package orders

import (
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/frontend"
	"fencepost/internal/monotime"
)

// ReconnectClients runs RECONNECT_CLIENTS. The database's current sessions end when their client-side pools next check them with a ping.
// linger is the time allowed for that. Sessions that remain after it end between two transactions. ReconnectClients does not wait for the
// sessions to end. With a linger of 0, none of them gets another server connection after ReconnectClients has returned.
func (x *Command) ReconnectClients(db string, linger time.Duration) error {
	ctx, cancel := x.withAskTimeout()
	defer cancel()
	rows, err := ask.BriefLaneRows(ctx, x.ops)
	if err != nil {
		return err
	}
	var clients int64
	for i := range rows {
		if rows[i].Pool.Database == db {
			clients += int64(rows[i].Clients)
		}
	}
	now := monotime.FromTime(time.Now())
	var pings *frontend.ShutdownPingRefusalPacer
	if linger > 0 {
		pings = frontend.NewPingRefusalPacer(now, linger, clients)
	}
	_, err = ask.ActorOnEachLoop(ctx, x.ops.System(), x.ops.Sessions(), func(r chan<- struct{}) any {
		return &frontend.Reconnect{Database: db, Pings: pings, Deadline: now.Add(linger), Reply: r}
	})
	return err
}
