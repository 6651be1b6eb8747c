package web

import (
	"cmp"
	"context"
	"slices"
	"time"

	"fencepost/actors/admin/diagnosis"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/admin/show"
	"fencepost/actors/admin/web/page"
	"fencepost/actors/frontend"
	"fencepost/actors/lane/pool"
)

// collectStatus gathers the data for a page, with at most mostPools pools. If an actor does not answer within statusTimeout, its part is
// left out, and the page says that it is missing.
func (s *Server) collectStatus(ctx context.Context, mostPools int, loggedIn bool) *page.Status {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	taken := introspect.TakeSnapshot(ctx, s.ops)
	if taken.LoopsError == "" {
		s.Sample(taken.At, taken.Pools)
	}
	st := s.newEmptyStatus()
	st.FillFromDiagnosis(taken, diagnose(taken, loggedIn))
	addReadsToPage(st, taken.Pools)
	s.addPoolsToPage(st, taken.Pools, mostPools)
	if !loggedIn {
		st.Redact()
	}
	return st
}

// diagnose returns the diagnosis of a snapshot, which is redacted for a viewer without a login.
func diagnose(s *introspect.Snapshot, loggedIn bool) *diagnosis.Diagnosis {
	d := diagnosis.Diagnose(s)
	if !loggedIn {
		d.Redact("Log in to see the details and the advice, or run fencepost explain.")
	}
	return d
}

// newEmptyStatus returns a page.Status that has only the fields that every page needs.
func (s *Server) newEmptyStatus() *page.Status {
	return &page.Status{Name: s.Name, Version: s.ops.Version(), Root: "./", At: time.Now(), InFleet: s.ops.Fleet() != nil}
}

// collectHomePage gathers the data for the home page.
func (s *Server) collectHomePage(ctx context.Context, loggedIn bool) *page.Status {
	st := s.collectStatus(ctx, livePools, loggedIn)
	st.Stories = st.Stories[:min(len(st.Stories), liveStories)]
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	s.addHoldersToPage(ctx, st, homePageHolders)
	s.addQueriesToPage(ctx, st, homePageQueries)
	if slices.ContainsFunc(st.Pools, func(p page.Pool) bool { return p.MaxWait >= frontend.LongWaitThreshold }) {
		s.addWaitersToPage(ctx, st)
	}
	if !loggedIn {
		st.Redact() // This covers the lists that were just added.
	}
	return st
}

// addReadsToPage adds the rows of SHOW READS to a page, in the given order of the pools. If more than livePools pools have had reads that
// may use standbys, it adds only the livePools pools with the most reads, in descending order of reads.
func addReadsToPage(st *page.Status, all []*introspect.PoolStatus) {
	pools := slices.DeleteFunc(slices.Clone(all), func(p *introspect.PoolStatus) bool { return p.Reads() == 0 })
	st.AllReads = len(pools)
	if len(pools) > livePools {
		slices.SortStableFunc(pools, func(a, b *introspect.PoolStatus) int { return cmp.Compare(b.Reads(), a.Reads()) })
		pools = pools[:livePools]
	}
	st.Reads = show.StandbyReadRows(pools)
}

// addPoolsToPage adds the pools to a page, in the given order. If their number exceeds the parameter most, it sorts the slice in place, by
// waiting clients and then by all clients, and adds only the busiest pools.
func (s *Server) addPoolsToPage(st *page.Status, all []*introspect.PoolStatus, most int) {
	st.AllPools = len(all)
	st.Charts = s.charts.ofAll()
	if len(all) > most {
		slices.SortStableFunc(all, func(a, b *introspect.PoolStatus) int { return cmp.Or(b.Waiting-a.Waiting, b.Clients-a.Clients) })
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
