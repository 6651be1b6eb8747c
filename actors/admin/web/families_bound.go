package web

import (
	"fencepost/actors/admin/introspect"
	"fencepost/actors/channels"
	"fencepost/actors/lane"
)

// otherPools labels the sum of the pools beyond metrics_max_pools. No real pool has an empty user.
var otherPools = lane.PoolKey{Database: "(other)"}

// poolBound limits the pools that have metrics of their own, since clients choose the names. A pool stays on its side of the limit
// and the sum keeps the counts of pools that have ended: Prometheus would take a counter that falls for a restart.
type poolBound struct {
	limit  int
	named  map[lane.PoolKey]bool
	summed map[lane.PoolKey]*lane.Stats // as of the last whole scrape
	ended  lane.Stats
}

// fold returns at most limit pools (0: all) and the sum of the others. whole: every loop answered, so a missing pool has ended.
func (b *poolBound) fold(all []*introspect.PoolStatus, limit int, whole bool) (rows []*introspect.PoolStatus) {
	if limit != b.limit {
		*b = poolBound{limit: limit}
	}
	if limit == 0 {
		return all
	}
	named, summed := map[lane.PoolKey]bool{}, map[lane.PoolKey]*lane.Stats{}
	for _, p := range all {
		if b.named[p.Key] {
			named[p.Key], rows = true, append(rows, p)
		}
	}
	if !whole && b.named != nil {
		return rows
	}
	sum := &introspect.PoolStatus{Key: otherPools, Spec: &introspect.PoolSettings{}}
	for _, p := range all {
		switch {
		case named[p.Key]:
		case b.summed[p.Key] == nil && len(rows) < limit:
			named[p.Key], rows = true, append(rows, p)
		default:
			summed[p.Key] = &p.Stats
			merge(sum, p)
		}
	}
	for key, last := range b.summed {
		if now := summed[key]; now == nil || now.Logins < last.Logins || now.Assignments < last.Assignments {
			introspect.AddLaneStats(&b.ended, last)
		}
	}
	if b.named, b.summed = named, summed; len(summed) == 0 {
		return rows
	}
	introspect.AddLaneStats(&sum.Stats, &b.ended)
	return append(rows, sum)
}

// listeners drops the channels of pools that have no metrics of their own.
func (b *poolBound) listeners(all []channels.Row, _ bool) (rows []channels.Row) {
	for _, r := range all {
		if b.summed[lane.PoolKey{Database: r.Pool.Database, ServerUser: r.Pool.ServerUser}] == nil {
			rows = append(rows, r)
		}
	}
	return rows
}

// merge adds a pool to a sum, which has a spec of its own.
func merge(p, o *introspect.PoolStatus) {
	if o.Spec != nil {
		p.Spec.Size += o.Spec.Size
	}
	p.Clients += o.Clients
	p.Waiting += o.Waiting
	p.BeingCanceled += o.BeingCanceled
	p.Cancelling += o.Cancelling
	p.Quick += o.Quick
	p.Extras += o.Extras
	p.IsCongested = p.IsCongested || o.IsCongested
	p.Oldest, p.Paused, p.Failing = max(p.Oldest, o.Oldest), p.Paused || o.Paused, p.Failing || o.Failing
	for i, n := range o.Servers {
		p.Servers[i] += n
	}
	for i, n := range o.Pinned {
		p.Pinned[i] += n
	}
	introspect.AddLaneStats(&p.Stats, &o.Stats)
}
