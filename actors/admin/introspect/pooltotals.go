package introspect

import (
	"cmp"
	"slices"
	"time"

	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/metrics"
	"fencepost/internal/state"
)

// PoolStatus is the state of one pool, summed over its lanes on all event loops.
type PoolStatus struct {
	Key             lane.PoolKey
	Spec            *PoolSettings // nil if no lane has reported it
	Clients         int
	Waiting         int
	Oldest          time.Duration
	Servers         [pool.Closing + 1]int // by state, without those counted in BeingCanceled
	BeingCanceled   int                   // connections that are no longer leased, but still have a cancel in flight
	Cancelling      int                   // cancel requests in flight
	Paused, Failing bool
	Quick, Extras   int  // waiting clients that count as quick, and connections of quick_pool_size
	IsCongested     bool // quick clients may now overtake others in the queue
	LacksPrimary    bool // the pool's shard has no primary
	Stall           PoolQueueStatus
	Pinned          [len(state.PinNames)]int // server connections that their clients keep, by reason
	// Stats are the counters and histograms since the start. No diagnosis depends on them.
	Stats lane.Stats `json:"-"`
}

// PoolSettings is the part of a lane.PoolSpec that is plain data.
type PoolSettings struct {
	Shard, Mode string
	Size, Quick int
	Session     bool
}

// Size is the number of server connections, whatever their state.
func (p *PoolStatus) Size() int {
	n := p.BeingCanceled
	for _, k := range p.Servers {
		n += k
	}
	return n
}

// MergeLanesByPool merges the lanes of each pool, and returns the pools sorted by database and user. A pool's shared LISTEN connections are
// not counted, because SHOW CHANNELS lists them.
func MergeLanesByPool(rows []lane.Row) []*PoolStatus {
	byKey := map[lane.PoolKey]*PoolStatus{}
	stalls := map[*PoolStatus]*lane.WaitDiagnosis{}
	var all []*PoolStatus
	for i := range rows {
		if rows[i].Pool.Listens {
			continue
		}
		p := byKey[rows[i].Pool.Shared()]
		if p == nil {
			p = &PoolStatus{Key: rows[i].Pool.Shared(), Failing: true}
			byKey[p.Key] = p
			stalls[p] = &lane.WaitDiagnosis{}
			all = append(all, p)
		}
		p.addLane(&rows[i])
		stalls[p].Merge(rows[i].Stall)
	}
	for p, stall := range stalls {
		p.Stall = newPoolQueue(stall)
	}
	slices.SortFunc(all, func(a, b *PoolStatus) int {
		return cmp.Or(cmp.Compare(a.Key.Database, b.Key.Database), cmp.Compare(a.Key.ServerUser, b.Key.ServerUser))
	})
	return all
}

func (p *PoolStatus) addLane(r *lane.Row) {
	if p.Spec == nil && r.Spec != nil {
		p.Spec = &PoolSettings{Mode: r.Spec.Mode, Size: r.Spec.Size, Quick: r.Spec.Quick, Session: r.Spec.Session}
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
		if IsBeingCanceled(&b) && p.Servers[b.State] > 0 {
			p.Servers[b.State]--
			p.BeingCanceled++
		}
	}
	AddLaneStats(&p.Stats, &r.Stats)
}

// IsBeingCanceled reports whether a server connection is in PgBouncer's state being_canceled: its client has left while a cancel request
// for it is still in flight.
func IsBeingCanceled(b *lane.BackendRow) bool { return b.Cancelling && b.State != pool.Leased }

// AddLaneStats adds one lane's counters and histograms, s, to the totals in to.
func AddLaneStats(to *lane.Stats, s *lane.Stats) {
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

// Reads returns how many reads were made, on the primary or on a standby, by those clients of the pool that may use standbys.
func (p *PoolStatus) Reads() (all uint64) {
	for _, n := range p.Stats.Reads.OnPrimaryByReason() {
		all += n
	}
	return all + p.Stats.Reads.OnStandby
}

// OpenConnections is the number of server connections that have logged in and are not being closed.
func (p *PoolStatus) OpenConnections() int {
	return p.Size() - p.Servers[pool.Dialling] - p.Servers[pool.Closing]
}

func (p *PoolStatus) isInUse() bool { return p.Servers[pool.Leased]+p.Servers[pool.Cleaning] > 0 }
