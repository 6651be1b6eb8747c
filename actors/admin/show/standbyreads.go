package show

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/introspect"
)

var readColumns = Columns[introspect.PoolStatus]{
	{"database", Text, func(p *introspect.PoolStatus) any { return p.Key.Database }},
	{"user", Text, func(p *introspect.PoolStatus) any { return p.Key.ServerUser }},
	{"reads", Int8, func(p *introspect.PoolStatus) any { return p.Reads() }},
	{"on_standby", Int8, func(p *introspect.PoolStatus) any { return p.Stats.Reads.OnStandby }},
	{"on_primary", Int8, func(p *introspect.PoolStatus) any { return p.Reads() - p.Stats.Reads.OnStandby }},
	{"standby_percent", Numeric, standbyPercent},
	{"waits", Int8, func(p *introspect.PoolStatus) any { return p.Stats.Reads.BarrierWait.Count() }},
	{"wait_p50_us", Int8, func(p *introspect.PoolStatus) any { return percentileMicros(&p.Stats.Reads.BarrierWait, 50) }},
	{"wait_p99_us", Int8, func(p *introspect.PoolStatus) any { return percentileMicros(&p.Stats.Reads.BarrierWait, 99) }},
	{"why_primary", Text, func(p *introspect.PoolStatus) any { return NullIfEmpty(formatPrimaryReadReasons(p)) }},
}

// showReads builds SHOW READS. It has a row for each pool that has had a read from a client that may use standbys.
func showReads(x *Request) (*Table, error) {
	rows, err := ask.BriefLaneRows(x.Context, x.Process)
	if err != nil {
		return nil, err
	}
	return readsTable(introspect.MergeLanesByPool(rows)), nil
}

// StandbyReadRows returns the rows of SHOW READS for the given pools.
func StandbyReadRows(pools []*introspect.PoolStatus) []Row { return readsTable(pools).RowMaps() }

func readsTable(pools []*introspect.PoolStatus) *Table {
	t := readColumns.BuildTable(nil)
	for _, p := range pools {
		if p.Reads() > 0 {
			readColumns.addRow(t, p)
		}
	}
	return t
}

func standbyPercent(p *introspect.PoolStatus) any {
	return fmt.Sprintf("%.1f", 100*float64(p.Stats.Reads.OnStandby)/float64(p.Reads()))
}

// formatPrimaryReadReasons returns the column why_primary: the reasons why the pool's reads ran on the primary, as name=count, the most
// frequent first.
func formatPrimaryReadReasons(p *introspect.PoolStatus) string {
	var names []string
	counts := map[string]uint64{}
	for name, n := range p.Stats.Reads.OnPrimaryByReason() {
		if n > 0 {
			names, counts[name] = append(names, name), n
		}
	}
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(counts[b], counts[a]) })
	for i, name := range names {
		names[i] = fmt.Sprintf("%s=%d", name, counts[name])
	}
	return strings.Join(names, ", ")
}
