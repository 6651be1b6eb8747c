package admin

import (
	"cmp"
	"context"
	"slices"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/frontend"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/metrics"
	"fencepost/internal/state"
)

// clients asks for every client's row, sorted by id.
func clients(ctx context.Context, ops Operations) ([]frontend.ClientRow, error) {
	answers, err := ask.Each(ctx, ops.System(), ops.Sessions(), func(r chan<- []frontend.ClientRow) any { return &frontend.DescribeClients{Reply: r} })
	rows := slices.Concat(answers...)
	slices.SortFunc(rows, func(a, b frontend.ClientRow) int { return cmp.Compare(a.ID, b.ID) })
	return rows, err
}

// consoles counts the console's own sessions.
func consoles(ctx context.Context, ops Operations) (int, error) {
	answers, err := ask.Each(ctx, ops.System(), ops.Sessions(), func(r chan<- []frontend.ClientRow) any {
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

// PoolRow is a pool: its lanes on all loops together.
type PoolRow struct {
	Key             lane.PoolKey
	Spec            *lane.PoolSpec
	Clients         int
	Waiting         int
	Oldest          time.Duration
	Servers         [pool.Closing + 1]int // by state, without those being cancelled
	BeingCanceled   int                   // no longer leased, a cancel is still on its way to them
	Cancelling      int                   // cancel requests on their way
	Paused, Failing bool
	Quick, Extras   int // see lane.Row
	Stall           lane.Stall
	Pinned          [len(state.PinNames)]int // server connections that their clients keep, by reason
	Stats           lane.Stats
}

// IsCongested reports whether quick clients may overtake in the pool now.
func (p *PoolRow) IsCongested() bool { return p.Stats.Congested > 0 }

// size is the number of server connections, whatever their state.
func (p *PoolRow) size() int {
	n := p.BeingCanceled
	for _, k := range p.Servers {
		n += k
	}
	return n
}

// Pools merges the lanes of each pool, sorted by database and user. Connections that listen for a pool are not its own: SHOW CHANNELS has them.
func Pools(rows []lane.Row) []*PoolRow {
	byKey := map[lane.PoolKey]*PoolRow{}
	var all []*PoolRow
	for i := range rows {
		if rows[i].Pool.Listens {
			continue
		}
		p := byKey[rows[i].Pool.Shared()]
		if p == nil {
			p = &PoolRow{Key: rows[i].Pool.Shared(), Spec: rows[i].Spec, Failing: true}
			byKey[p.Key] = p
			all = append(all, p)
		}
		p.add(&rows[i])
	}
	slices.SortFunc(all, func(a, b *PoolRow) int {
		return cmp.Or(cmp.Compare(a.Key.Database, b.Key.Database), cmp.Compare(a.Key.ServerUser, b.Key.ServerUser))
	})
	return all
}

func (p *PoolRow) add(r *lane.Row) {
	if p.Spec == nil {
		p.Spec = r.Spec
	}
	p.Clients += r.Clients
	p.Waiting += r.Waiting
	p.Oldest = max(p.Oldest, r.OldestWait)
	p.Cancelling += r.Cancelling
	p.Quick += r.Quick
	p.Extras += r.Extras
	p.Paused = p.Paused || r.Paused
	p.Failing = p.Failing && r.Failing
	p.Stall.Add(r.Stall)
	for s, n := range r.Counts {
		p.Servers[s] += n
	}
	for _, b := range r.Backends {
		for i := range p.Pinned {
			p.Pinned[i] += int(b.Pins >> i & 1)
		}
		if beingCanceled(&b) && p.Servers[b.State] > 0 {
			p.Servers[b.State]--
			p.BeingCanceled++
		}
	}
	AddStats(&p.Stats, &r.Stats)
}

// beingCanceled is PgBouncer's state of a server connection that its client has left before a cancel for it was done.
func beingCanceled(b *lane.BackendRow) bool { return b.Cancelling && b.State != pool.Leased }

// AddStats adds what one lane has counted.
func AddStats(to *lane.Stats, s *lane.Stats) {
	to.Reads.Add(&s.Reads)
	for _, c := range [...]struct {
		to *uint64
		n  uint64
	}{
		{&to.Assignments, s.Assignments}, {&to.Transactions, s.Transactions}, {&to.Queries, s.Queries},
		{&to.Received, s.Received}, {&to.Sent, s.Sent}, {&to.Logins, s.Logins}, {&to.Parses, s.Parses}, {&to.Binds, s.Binds}, {&to.UnownedStatements, s.UnownedStatements},
		{&to.Refused, s.Refused}, {&to.Dials, s.Dials}, {&to.DialFailures, s.DialFailures}, {&to.Losses, s.Losses}, {&to.Moves, s.Moves},
		{&to.Statements.Hits, s.Statements.Hits}, {&to.Statements.Misses, s.Statements.Misses}, {&to.Statements.Evictions, s.Statements.Evictions},
		{&to.Examined, s.Examined}, {&to.Inspections, s.Inspections}, {&to.Carried, s.Carried},
		{&to.QueueCancels, s.QueueCancels}, {&to.IdleCancels, s.IdleCancels}, {&to.QuickGrants, s.QuickGrants},
	} {
		*c.to += c.n
	}
	to.Congested += s.Congested
	for o, n := range s.Cancels {
		to.Cancels[o] += n
	}
	for v, n := range s.Fences {
		to.Fences[v] += n
	}
	to.TransactionTime += s.TransactionTime
	to.QueryTime += s.QueryTime
	to.WaitTime += s.WaitTime
	for _, h := range [...]struct{ to, h *metrics.Histogram }{
		{&to.Wait, &s.Wait}, {&to.Query, &s.Query}, {&to.Transaction, &s.Transaction},
		{&to.CancelLease, &s.CancelLease}, {&to.FenceTime, &s.FenceTime}, {&to.PrimaryWait, &s.PrimaryWait},
	} {
		h.to.Merge(h.h)
	}
}
