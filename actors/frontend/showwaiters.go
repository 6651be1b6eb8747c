package frontend

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/lane"
	"fencepost/internal/querystats"
)

// MaxWaiterRows bounds the waiting clients that an event loop describes, because the loop has to read the statement of each client.
const MaxWaiterRows = 200

// WaiterRow describes a client that waits for a server connection. It is a copy of the session's state.
type WaiterRow struct {
	Pool        lane.PoolKey // as returned by PoolKey.Shared
	Client      uint64
	User        string
	Application string
	Remote      netip.AddrPort // not valid for unix sockets
	Waited      time.Duration
	Query       string // the shape of the statement that the client has sent; empty if unknown
	IsQuick     bool   // the client may overtake others in a congested pool
}

// WaiterRows lists the clients of an event loop that have waited longest. Total counts all of the loop's waiting clients.
type WaiterRows struct {
	Oldest []WaiterRow
	Total  int
}

func (s *Sessions) waiterRows() WaiterRows {
	var waiting []*Frontend
	for f := s.first; f != nil; f = f.next {
		if f.phase == phase.Waiting {
			waiting = append(waiting, f)
		}
	}
	slices.SortFunc(waiting, func(a, b *Frontend) int { return cmp.Compare(a.requested, b.requested) })
	now := s.place.Now()
	rows := WaiterRows{Total: len(waiting)}
	for _, f := range waiting[:min(len(waiting), MaxWaiterRows)] {
		rows.Oldest = append(rows.Oldest, WaiterRow{
			Pool:        f.Route.Pool.Shared(),
			Client:      f.ID,
			User:        f.User,
			Application: s.Deps.TrackedParams.Value(f.session.Tracked, client.ApplicationNameParam),
			Remote:      f.Conn.RemoteAddr(),
			Waited:      now.Sub(f.requested),
			Query:       querystats.UnsentShapeText(f.Conn.Stashed(), client.PreparedStatementsForStats(&f.Client, &f.session)),
			IsQuick:     f.attempt != nil && lane.IsQuickWaiter(&f.attempt.Checkout),
		})
	}
	return rows
}
