package survey

import (
	"cmp"
	"slices"
	"time"

	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/metrics"
	"fencepost/internal/state"
)

// Pool is a pool: its lanes on all loops together.
type Pool struct {
	Key             lane.PoolKey
	Spec            *PoolSpec // nil if no lane has reported it
	Clients         int
	Waiting         int
	Oldest          time.Duration
	Servers         [pool.Closing + 1]int // by state, without those being cancelled
	BeingCanceled   int                   // no longer leased, a cancel is still on its way to them
	Cancelling      int                   // cancel requests on their way
	Paused, Failing bool
	Quick, Extras   int  // see lane.Row
	IsCongested     bool // quick clients may overtake now
	LacksPrimary    bool // its shard has none
	Stall           Stall
	Pinned          [len(state.PinNames)]int // server connections that their clients keep, by reason
	// Stats are the counters and histograms since the start. No diagnosis depends on them.
	Stats lane.Stats `json:"-"`
}

// PoolSpec is the part of a lane.PoolSpec that is plain data.
type PoolSpec struct {
	Shard, Mode string
	Size, Quick int
	Session     bool
}

// Size is the number of server connections, whatever their state.
func (p *Pool) Size() int {
	n := p.BeingCanceled
	for _, k := range p.Servers {
		n += k
	}
	return n
}

// Pools merges the lanes of each pool, sorted by database and user. Connections that listen for a pool are not its own: SHOW CHANNELS has them.
func Pools(rows []lane.Row) []*Pool {
	byKey := map[lane.PoolKey]*Pool{}
	stalls := map[*Pool]*lane.Stall{}
	var all []*Pool
	for i := range rows {
		if rows[i].Pool.Listens {
			continue
		}
		p := byKey[rows[i].Pool.Shared()]
		if p == nil {
			p = &Pool{Key: rows[i].Pool.Shared(), Failing: true}
			byKey[p.Key] = p
			stalls[p] = &lane.Stall{}
			all = append(all, p)
		}
		p.add(&rows[i])
		stalls[p].Add(rows[i].Stall)
	}
	for p, stall := range stalls {
		p.Stall = newStall(stall)
	}
	slices.SortFunc(all, func(a, b *Pool) int {
		return cmp.Or(cmp.Compare(a.Key.Database, b.Key.Database), cmp.Compare(a.Key.ServerUser, b.Key.ServerUser))
	})
	return all
}

func (p *Pool) add(r *lane.Row) {
	if p.Spec == nil && r.Spec != nil {
		p.Spec = &PoolSpec{Mode: r.Spec.Mode, Size: r.Spec.Size, Quick: r.Spec.Quick, Session: r.Spec.Session}
		if shard := r.Spec.Shard; shard != nil {
			p.Spec.Shard = shard.Name
			p.LacksPrimary = shard.View().Elected == ""
		}
	}
	p.Clients += r.Clients
	p.Waiting += r.Waiting
	p.Oldest = max(p.Oldest, r.OldestWait)
	p.Cancelling += r.Cancelling
	p.Quick += r.Quick
	p.Extras += r.Extras
	p.Paused = p.Paused || r.Paused
	p.Failing = p.Failing && r.Failing
	p.IsCongested = p.IsCongested || r.Stats.Congested > 0
	for s, n := range r.Counts {
		p.Servers[s] += n
	}
	for _, b := range r.Backends {
		for i := range p.Pinned {
			p.Pinned[i] += int(b.Pins >> i & 1)
		}
		if BeingCanceled(&b) && p.Servers[b.State] > 0 {
			p.Servers[b.State]--
			p.BeingCanceled++
		}
	}
	AddStats(&p.Stats, &r.Stats)
}

// BeingCanceled is PgBouncer's state of a server connection that its client has left before a cancel for it was done.
func BeingCanceled(b *lane.BackendRow) bool { return b.Cancelling && b.State != pool.Leased }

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

// Reads counts the reads of the pool's clients that may use standbys.
func (p *Pool) Reads() (all uint64) {
	for _, n := range p.Stats.Reads.Primary() {
		all += n
	}
	return all + p.Stats.Reads.Standby
}

// Open is the number of server connections that have logged in and are not being closed.
func (p *Pool) Open() int { return p.Size() - p.Servers[pool.Dialling] - p.Servers[pool.Closing] }

func (p *Pool) isInUse() bool { return p.Servers[pool.Leased]+p.Servers[pool.Cleaning] > 0 }
