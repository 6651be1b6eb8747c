package show

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/survey"
)

// showReads is SHOW READS: a row for each pool that has had such a read.
func showReads(x *Request) (*Table, error) {
	rows, err := ask.BriefLanes(x.Context, x.Process)
	if err != nil {
		return nil, err
	}
	return readsTable(survey.Pools(rows)), nil
}

// ReadsOf are the rows of SHOW READS for these pools.
func ReadsOf(pools []*survey.Pool) []Row { return readsTable(pools).ByName() }

func readsTable(pools []*survey.Pool) *Table {
	t := &Table{Columns: "ssqqqNqqqs", Names: []string{"database", "user", "reads", "on_standby", "on_primary", "standby_percent",
		"waits", "wait_p50_us", "wait_p99_us", "why_primary"}}
	for _, p := range pools {
		c, all := &p.Stats.Reads, p.Reads()
		if all == 0 {
			continue
		}
		at := func(percent uint64) any { return OrNone(uint64(c.Wait.Percentile(percent).Microseconds())) }
		t.Add(p.Key.Database, p.Key.ServerUser, all, c.Standby, all-c.Standby, fmt.Sprintf("%.1f", 100*float64(c.Standby)/float64(all)),
			c.Wait.Count(), at(50), at(99), OrNull(whyPrimary(p)))
	}
	return t
}

// whyPrimary lists the reasons that have occurred, the most frequent first.
func whyPrimary(p *survey.Pool) string {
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
