package web

import (
	"cmp"
	"context"
	"slices"
	"time"

	"fencepost/actors/admin/diagnosis"
	"fencepost/actors/admin/show"
	"fencepost/actors/admin/survey"
	"fencepost/actors/admin/web/page"
	"fencepost/actors/frontend"
	"fencepost/actors/lane/pool"
)

// status gathers what a page shows, with at most so many pools. An actor that is silent for indexLimit costs its part, and the page says so.
func (s *Server) status(ctx context.Context, mostPools int, texts bool) *page.Status {
	ctx, cancel := context.WithTimeout(ctx, indexLimit)
	defer cancel()
	taken := survey.Take(ctx, s.ops)
	if taken.LoopsError == "" {
		s.Sample(taken.At, taken.Pools)
	}
	st := s.blank(texts)
	st.Fill(taken, diagnose(taken, texts))
	listReads(st, taken.Pools)
	s.listPools(st, taken.Pools, mostPools)
	return st
}

// diagnose leaves the statements out of the findings unless texts is set.
func diagnose(s *survey.Survey, texts bool) *diagnosis.Diagnosis {
	d := diagnosis.Diagnose(s)
	if !texts {
		for _, f := range d.Findings {
			f.Statements = nil
		}
	}
	return d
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
func listReads(st *page.Status, all []*survey.Pool) {
	pools := slices.DeleteFunc(slices.Clone(all), func(p *survey.Pool) bool { return p.Reads() == 0 })
	if st.AllReads = len(pools); len(pools) > livePools {
		slices.SortStableFunc(pools, func(a, b *survey.Pool) int { return cmp.Compare(b.Reads(), a.Reads()) })
		pools = pools[:livePools]
	}
	st.Reads = show.ReadsOf(pools)
}

// listPools lists pools by name, or the busiest ones if there are too many.
func (s *Server) listPools(st *page.Status, all []*survey.Pool, most int) {
	st.AllPools, st.Charts = len(all), s.charts.ofAll()
	if len(all) > most {
		slices.SortStableFunc(all, func(a, b *survey.Pool) int { return cmp.Or(b.Waiting-a.Waiting, b.Clients-a.Clients) })
		all = all[:most]
	}
	for _, p := range all {
		row := page.Pool{Database: p.Key.Database, User: p.Key.ServerUser, Paused: p.Paused, Active: max(p.Clients-p.Waiting, 0), Waiting: p.Waiting,
			Leased: p.Servers[pool.Leased], Idle: p.Servers[pool.Idle], MaxWait: p.Oldest, IsCongested: p.IsCongested, Extras: p.Extras,
			P50: p.Stats.Query.Percentile(50), P99: p.Stats.Query.Percentile(99), Charts: s.charts.of(p.Key)}
		if p.Spec != nil {
			row.Size = p.Spec.Size
		}
		st.Pools = append(st.Pools, row)
	}
}
