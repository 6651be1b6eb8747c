package frontend

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/lane"
	"fencepost/internal/queries"
)

// MaxWaiterRows bounds the waiting clients that an event loop describes, because it has to read the statement of each.
const MaxWaiterRows = 200

// WaiterRow describes a client that waits for a server connection. It is a copy.
type WaiterRow struct {
	Pool        lane.PoolKey // the shared one
	Client      uint64
	User        string
	Application string
	Remote      netip.AddrPort // not valid for unix sockets
	Waited      time.Duration
	Query       string // the shape of the statement that it has sent; empty if that is not known
	IsQuick     bool   // it may overtake in a congested pool
}

// WaiterRows are the clients of an event loop that have waited longest, and the number of all that wait.
type WaiterRows struct {
	Oldest []WaiterRow
	Total  int
}

func (s *Sessions) waiters() WaiterRows {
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
			Application: s.Deps.Names.Value(f.session.Params, client.ApplicationName),
			Remote:      f.Conn.RemoteAddr(),
			Waited:      now.Sub(f.requested),
			Query:       queries.Pending(f.Conn.Stashed(), client.KnownStatements(&f.Client, &f.session)),
			IsQuick:     f.attempt != nil && lane.IsQuick(&f.attempt.Checkout),
		})
	}
	return rows
}
