package querystats

import (
	"cmp"
	"slices"
	"time"
)

// RowKey identifies a ReportRow.
type RowKey struct {
	PoolKey
	ID          uint64 // the shape's hash, equal in all processes of one version; 0 for the "other" row
	Application string // set only if the rows are split by application
}

// ReportRow is a copy of the statistics of one query shape. Statements have the same shape if they differ only in details such as
// constants, comments and white space.
type ReportRow struct {
	RowKey
	Query string
	ShapeCounts
	Share float64 // of the time for which the pool's connections were held, from 0 to 1; set by MergeRows
}

// Rows returns a row for each query shape, which groups statements that differ only in details such as constants. With byApplication it
// returns a row for each combination of shape and application.
func (t *ShapeTable) Rows(byApplication bool) []ReportRow {
	rows := make([]ReportRow, 0, len(t.shapes)+len(t.overflowShapes))
	for _, s := range slices.Concat(t.shapes, t.overflowShapes) {
		add := func(application string, c ShapeCounts) {
			if c != (ShapeCounts{}) {
				rows = append(rows, ReportRow{RowKey: RowKey{s.pool, s.id, application}, Query: s.text, ShapeCounts: c})
			}
		}
		if !byApplication {
			add("", s.total)
			continue
		}
		for _, a := range s.applications {
			add(a.name(), a.ShapeCounts)
		}
		add(OverflowLabel, s.ofEvictedApplications)
	}
	return rows
}

// MergeRows adds up the rows of several ShapeTables. It keeps at most maxRows rows of individual query shapes. It adds the rest to the
// catch-all "other" rows, which do not count towards maxRows. The result is sorted by the time for which server connections were held, the
// longest first.
func MergeRows(rows []ReportRow, maxRows int) []ReportRow {
	var shapes, others []ReportRow
	for _, r := range sumByKey(rows) {
		if r.ID == 0 {
			others = append(others, r)
		} else {
			shapes = append(shapes, r)
		}
	}
	if len(shapes) > maxRows {
		heaviestFirst(shapes, maxRows, func(r *ReportRow) *ShapeCounts { return &r.ShapeCounts })
		for _, r := range shapes[maxRows:] {
			r.ID = 0
			r.Query = OverflowLabel
			others = append(others, r)
		}
		shapes = shapes[:maxRows]
	}
	all := append(shapes, sumByKey(others)...)
	held := map[PoolKey]time.Duration{}
	for i := range all {
		held[all[i].PoolKey] += all[i].ConnectionHeldTime()
	}
	for i := range all {
		all[i].Share = float64(all[i].ConnectionHeldTime()) / float64(max(held[all[i].PoolKey], 1))
	}
	slices.SortStableFunc(all, func(a, b ReportRow) int { return cmp.Compare(b.ConnectionHeldTime(), a.ConnectionHeldTime()) })
	return all
}

// sumByKey adds up the rows that have the same RowKey.
func sumByKey(rows []ReportRow) (sums []ReportRow) {
	at := make(map[RowKey]int, len(rows))
	for i := range rows {
		if k, ok := at[rows[i].RowKey]; ok {
			sums[k].add(&rows[i].ShapeCounts)
		} else {
			at[rows[i].RowKey], sums = len(sums), append(sums, rows[i])
		}
	}
	return sums
}
