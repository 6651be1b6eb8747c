package web

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"fencepost/actors/admin"
	"fencepost/actors/admin/web/page"
	"fencepost/actors/lane/pool"
	"fencepost/actors/shard"
	"fencepost/actors/shard/election"
	"fencepost/actors/shard/health"
	"fencepost/actors/shard/story"
)

// status gathers what a page shows, with at most so many pools. Shards, hosts and members are the console's own rows. An actor
// that is silent for indexLimit costs its part, and the page says so.
func (s *Server) status(ctx context.Context, mostPools int, texts bool) *page.Status {
	ctx, cancel := context.WithTimeout(ctx, indexLimit)
	defer cancel()
	st := s.blank(texts)
	survey := admin.TakeSurvey(ctx, s.ops, st.At)
	if err := survey.PoolsErr; err != nil {
		st.Problems = append(st.Problems, "The pools are incomplete: "+err.Error())
	} else {
		s.Sample(st.At, survey.Pools)
	}
	if survey.FleetErr != nil {
		st.Problems = append(st.Problems, "The fleet's actor does not answer")
	} else if st.Fleet = survey.Fleet; len(st.Fleet) > 0 && st.Fleet[0]["alive"] != st.Fleet[0]["fleet_size"] {
		st.Problems = append(st.Problems, fmt.Sprintf("The fleet has %s of %s members", st.Fleet[0]["alive"], st.Fleet[0]["fleet_size"]))
	}
	if s.ops.Draining() {
		st.Problems = append(st.Problems, "This process is draining")
	}
	for _, c := range survey.Crowds[:min(len(survey.Crowds), liveCrowds)] {
		st.Crowds = append(st.Crowds, c.Cause()+" "+c.Advice())
	}
	listReads(st, survey.Pools)
	s.listPools(st, survey.Pools, mostPools)
	for _, d := range survey.Shards {
		tone, text := verdict(d.Row)
		if tone != story.Writes && st.Tone != story.Away {
			st.Tone, st.Headline = tone, "Shard "+d.Name+" "+text
		}
		st.Shards = append(st.Shards, page.Shard{Row: d.Summary, Tone: tone, Hosts: d.Hosts, Explanation: d.Explanation})
		if d.Row != nil {
			for _, one := range d.Row.Stories.Stories() {
				if one.Elected.IsZero() {
					one.Clients.StillWaiting(st.At, d.Waiting, d.Oldest)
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

// blank is a page with nothing gathered yet.
func (s *Server) blank(texts bool) *page.Status {
	return &page.Status{Name: s.Name, Version: s.ops.Version(), Root: "./", At: time.Now(), Texts: texts, InFleet: s.ops.Fleet() != nil}
}

// first gathers the first page.
func (s *Server) first(ctx context.Context, texts bool) *page.Status {
	st := s.status(ctx, livePools, texts)
	st.Stories = st.Stories[:min(len(st.Stories), liveStories)]
	ctx, cancel := context.WithTimeout(ctx, indexLimit)
	defer cancel()
	s.listHolders(ctx, st, liveHolders)
	s.listQueries(ctx, st, liveQueries)
	return st
}

// verdict says how a shard is; r is nil if its actor is silent.
func verdict(r *shard.Row) (story.Tone, string) {
	switch {
	case r == nil:
		return story.Away, "does not answer"
	case admin.ReplicasOnly(r) && len(r.View.Standbys) == 0:
		return story.Away, "has no standby that serves reads"
	case admin.ReplicasOnly(r):
	case r.Held.Candidate != "":
		return story.Away, heldVerdict(r.Held)
	case r.View.Elected == "":
		return story.Away, "has no primary"
	case len(admin.Writers(r)) > 1:
		return story.Away, "has more than one writable server"
	case r.State != health.Healthy || r.Doubt != "":
		return story.Doubted, "doubts its primary"
	case slices.ContainsFunc(r.Hosts, admin.LeftBehind):
		return story.Doubted, "has a standby that is left behind"
	case admin.Hint(r) != "":
		return story.Doubted, "needs an operator"
	case slices.ContainsFunc(r.Hosts, func(h shard.HostRow) bool { return admin.HostRole(&h) == admin.RoleUnknown }):
		return story.Doubted, "serves, but a host does not answer"
	}
	return story.Writes, ""
}

// heldVerdict names the servers between which an operator has to choose. The hint below the headline has the commands.
func heldVerdict(held election.Held) string {
	if held.OldPrimary == "" || held.OldPrimary == held.Candidate {
		return fmt.Sprintf("holds writes: choose between the old primary and %s", held.Candidate)
	}
	return fmt.Sprintf("holds writes: choose between the old primary %s and %s", held.OldPrimary, held.Candidate)
}

// listReads lists the pools that have reads for standbys by name, or those with the most if there are too many.
func listReads(st *page.Status, all []*admin.PoolRow) {
	pools := slices.DeleteFunc(slices.Clone(all), func(p *admin.PoolRow) bool { return p.Reads() == 0 })
	if st.AllReads = len(pools); len(pools) > livePools {
		slices.SortStableFunc(pools, func(a, b *admin.PoolRow) int { return cmp.Compare(b.Reads(), a.Reads()) })
		pools = pools[:livePools]
	}
	st.Reads = admin.ReadsOf(pools)
}

// listPools lists pools by name, or the busiest ones if there are too many.
func (s *Server) listPools(st *page.Status, all []*admin.PoolRow, most int) {
	st.AllPools, st.Charts = len(all), s.charts.ofAll()
	if i := slices.IndexFunc(all, func(p *admin.PoolRow) bool { return p.Failing || p.Oldest > time.Second }); i >= 0 {
		st.Problems = append(st.Problems, "Clients of database "+all[i].Key.Database+" get no server connection in time")
	}
	if len(all) > most {
		slices.SortStableFunc(all, func(a, b *admin.PoolRow) int { return cmp.Or(b.Waiting-a.Waiting, b.Clients-a.Clients) })
		all = all[:most]
	}
	for _, p := range all {
		row := page.Pool{Database: p.Key.Database, User: p.Key.ServerUser, Paused: p.Paused, Active: max(p.Clients-p.Waiting, 0), Waiting: p.Waiting,
			Leased: p.Servers[pool.Leased], Idle: p.Servers[pool.Idle], MaxWait: p.Oldest,
			P50: p.Stats.Query.Percentile(50), P99: p.Stats.Query.Percentile(99), Charts: s.charts.of(p.Key)}
		if p.Spec != nil {
			row.Size = p.Spec.Size
		}
		st.Pools = append(st.Pools, row)
	}
}
