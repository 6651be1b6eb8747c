package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"fencepost/actors/admin/page"
	"fencepost/actors/lane/pool"
	"fencepost/actors/shard"
	"fencepost/actors/shard/health"
	"fencepost/actors/shard/story"
	"fencepost/internal/wire"
)

// status gathers what a page shows, with at most so many pools. Shards, hosts and members are the console's own rows. An actor
// that is silent for indexLimit costs its part, and the page says so.
func (s *Server) status(ctx context.Context, mostPools int) *page.Status {
	ctx, cancel := context.WithTimeout(ctx, indexLimit)
	defer cancel()
	st := &page.Status{Name: s.Name, Version: s.ops.Version(), Root: "./", At: time.Now()}
	question := askShards(s.ops, s.ops.Shards()...)
	var fleet *table
	fleetErr := make(chan error, 1)
	go func() { // ends with ctx; beside the loops, so that neither uses up the other's time
		t, err := showFleet(&execution{ops: s.ops, ctx: ctx})
		fleet = t
		fleetErr <- err
	}()
	rows, err := briefLanes(ctx, s.ops)
	all, queued := pools(rows), queues(rows, err)
	if err != nil {
		st.Problems = append(st.Problems, "The pools are incomplete: "+err.Error())
	} else {
		s.Charts.add(st.At, all, s.ops.Config().Fencepost.MetricsMaxPools)
	}
	if <-fleetErr != nil {
		st.Problems = append(st.Problems, "The fleet's actor does not answer")
	} else if st.Fleet = fleet.byName(); len(st.Fleet) > 0 && st.Fleet[0]["alive"] != st.Fleet[0]["fleet_size"] {
		st.Problems = append(st.Problems, fmt.Sprintf("The fleet has %s of %s members", st.Fleet[0]["alive"], st.Fleet[0]["fleet_size"]))
	}
	if s.ops.Draining() {
		st.Problems = append(st.Problems, "This process is draining")
	}
	s.listPools(st, all, mostPools)
	for _, d := range question.answers(ctx) {
		tone, text := verdict(d.row)
		if tone != story.Writes && st.Tone != story.Away {
			st.Tone, st.Headline = tone, "Shard "+d.name+" "+text
		}
		st.Shards = append(st.Shards, page.Shard{Row: shardsTable(queued, d).byName()[0], Tone: tone, Hosts: replicationTable(d).byName(),
			Explanation: explain(d, s.ops.Config(), queued, st.At)})
		if d.row != nil {
			for _, one := range d.row.Stories.Stories() {
				if q := queued[d.name]; one.Elected.IsZero() {
					one.Clients.StillWaiting(st.At, q.waiting, q.oldest)
				}
				st.Stories = append(st.Stories, one)
			}
		}
	}
	slices.SortFunc(st.Stories, func(a, b story.Story) int { return b.Lost.Compare(a.Lost) })
	switch {
	case st.Headline != "":
	case len(st.Problems) > 0:
		st.Tone, st.Headline, st.Problems = story.Doubted, st.Problems[0], st.Problems[1:]
	default:
		st.Tone, st.Headline = story.Writes, "All shards are healthy"
	}
	return st
}

// verdict says how a shard is; r is nil if its actor is silent.
func verdict(r *shard.Row) (story.Tone, string) {
	switch {
	case r == nil:
		return story.Away, "does not answer"
	case replicasOnly(r) && len(r.View.Standbys) == 0:
		return story.Away, "has no standby that serves reads"
	case replicasOnly(r):
	case r.View.Elected == "":
		return story.Away, "has no primary"
	case len(writers(r)) > 1:
		return story.Away, "has more than one writable server"
	case r.State != health.Healthy || r.Doubt != "":
		return story.Doubted, "doubts its primary"
	case slices.ContainsFunc(r.Hosts, leftBehind):
		return story.Doubted, "has a standby that is left behind"
	case hint(r) != "":
		return story.Doubted, "needs an operator"
	case slices.ContainsFunc(r.Hosts, func(h shard.HostRow) bool { return hostRole(&h) == roleUnknown }):
		return story.Doubted, "serves, but a host does not answer"
	}
	return story.Writes, ""
}

// listPools lists pools by name, or the busiest ones if there are too many.
func (s *Server) listPools(st *page.Status, all []*poolRow, most int) {
	st.AllPools, st.Charts = len(all), s.Charts.ofAll()
	if i := slices.IndexFunc(all, func(p *poolRow) bool { return p.failing || p.oldest > time.Second }); i >= 0 {
		st.Problems = append(st.Problems, "Clients of database "+all[i].key.Database+" get no server connection in time")
	}
	if len(all) > most {
		slices.SortStableFunc(all, func(a, b *poolRow) int { return cmp.Or(b.waiting-a.waiting, b.clients-a.clients) })
		all = all[:most]
	}
	for _, p := range all {
		row := page.Pool{Database: p.key.Database, User: p.key.ServerUser, Paused: p.paused, Active: max(p.clients-p.waiting, 0), Waiting: p.waiting,
			Leased: p.servers[pool.Leased], Idle: p.servers[pool.Idle], MaxWait: p.oldest,
			P50: p.stats.Query.Percentile(50), P99: p.stats.Query.Percentile(99), Charts: s.Charts.of(p.key)}
		if p.spec != nil {
			row.Size = p.spec.Size
		}
		st.Pools = append(st.Pools, row)
	}
}

func (t *table) byName() (rows []page.Row) {
	for _, values := range t.rows {
		row := make(page.Row, len(values))
		for i, v := range values {
			if v == wire.Null {
				v = ""
			}
			row[t.names[i]] = v
		}
		rows = append(rows, row)
	}
	return rows
}
