package web

import (
	"cmp"
	"context"
	"slices"
	"time"

	"fencepost/actors/admin"
	"fencepost/actors/admin/web/page"
	"fencepost/actors/frontend"
	"fencepost/actors/lane/pool"
	"fencepost/actors/shard/story"
)

// status gathers what a page shows, with at most so many pools. Shards, hosts and members are the console's own rows. An actor
// that is silent for indexLimit costs its part, and the page says so.
func (s *Server) status(ctx context.Context, mostPools int, texts bool) *page.Status {
	ctx, cancel := context.WithTimeout(ctx, indexLimit)
	defer cancel()
	st := s.blank(texts)
	survey := s.survey(ctx, st.At, texts)
	if survey.PoolsErr == nil {
		s.Sample(st.At, survey.Pools)
	}
	st.Fleet = survey.Fleet
	st.Console = survey.Console
	st.Findings = survey.Findings[:min(len(survey.Findings), liveFindings)]
	st.MoreFindings = len(survey.Findings) - len(st.Findings)
	st.Headline = "All shards are healthy"
	if len(st.Findings) > 0 {
		st.Headline = st.Findings[0].Headline
	}
	listReads(st, survey.Pools)
	s.listPools(st, survey.Pools, mostPools)
	for _, d := range survey.Shards {
		st.Shards = append(st.Shards, page.Shard{Row: d.Summary, Hosts: hostsInBrief(d.Row), Replication: d.Hosts, Explanation: d.Explanation})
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
	return st
}

// survey leaves the statements out of the findings unless texts is set.
func (s *Server) survey(ctx context.Context, now time.Time, texts bool) *admin.Survey {
	survey := admin.TakeSurvey(ctx, s.ops, now)
	if !texts {
		for _, f := range survey.Findings {
			f.Statements = nil
		}
	}
	return survey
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
	if slices.ContainsFunc(st.Pools, func(p page.Pool) bool { return p.MaxWait >= frontend.LongWait }) {
		s.listWaiters(ctx, st)
	}
	return st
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
	if len(all) > most {
		slices.SortStableFunc(all, func(a, b *admin.PoolRow) int { return cmp.Or(b.Waiting-a.Waiting, b.Clients-a.Clients) })
		all = all[:most]
	}
	for _, p := range all {
		row := page.Pool{Database: p.Key.Database, User: p.Key.ServerUser, Paused: p.Paused, Active: max(p.Clients-p.Waiting, 0), Waiting: p.Waiting,
			Leased: p.Servers[pool.Leased], Idle: p.Servers[pool.Idle], MaxWait: p.Oldest, IsCongested: p.IsCongested(), Extras: p.Extras,
			P50: p.Stats.Query.Percentile(50), P99: p.Stats.Query.Percentile(99), Charts: s.charts.of(p.Key)}
		if p.Spec != nil {
			row.Size = p.Spec.Size
		}
		st.Pools = append(st.Pools, row)
	}
}
