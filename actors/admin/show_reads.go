package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"fencepost/actors/admin/ask"
)

// Reads counts the reads of the pool's clients that may use standbys.
func (p *PoolRow) Reads() (all uint64) {
	for _, n := range p.Stats.Reads.Primary() {
		all += n
	}
	return all + p.Stats.Reads.Standby
}

// showReads is SHOW READS: a row for each pool that has had such a read.
func showReads(x *execution) (*table, error) {
	ctx, cancel := x.limited()
	defer cancel()
	rows, err := ask.BriefLanes(ctx, x.ops)
	if err != nil {
		return nil, err
	}
	return readsTable(Pools(rows)), nil
}

// ReadsOf are the rows of SHOW READS for these pools.
func ReadsOf(pools []*PoolRow) []Row { return readsTable(pools).byName() }

func readsTable(pools []*PoolRow) *table {
	t := &table{columns: "ssqqqNqqqs", names: []string{"database", "user", "reads", "on_standby", "on_primary", "standby_percent",
		"waits", "wait_p50_us", "wait_p99_us", "why_primary"}}
	for _, p := range pools {
		c, all := &p.Stats.Reads, p.Reads()
		if all == 0 {
			continue
		}
		at := func(percent uint64) any { return orNone(uint64(c.Wait.Percentile(percent).Microseconds())) }
		t.row(p.Key.Database, p.Key.ServerUser, all, c.Standby, all-c.Standby, fmt.Sprintf("%.1f", 100*float64(c.Standby)/float64(all)),
			c.Wait.Count(), at(50), at(99), orNull(whyPrimary(p)))
	}
	return t
}

// whyPrimary lists the reasons that have occurred, the most frequent first.
func whyPrimary(p *PoolRow) string {
	var names []string
	counts := map[string]uint64{}
	for name, n := range p.Stats.Reads.Primary() {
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
