package queries

import (
	"cmp"
	"slices"
	"time"
)

// Name is what a row counts.
type Name struct {
	Pool
	ID          uint64 // of the shape, the same in each process of a version; 0 for Other
	Application string // only in rows by application
}

// Row is a copy of what is known of a shape.
type Row struct {
	Name
	Query string
	Counts
	Share float64 // of the time for which the pool's connections were held, from 0 to 1; set by Merge
}

// Rows returns a row for each shape, or for each application of each.
func (t *Table) Rows(byApplication bool) []Row {
	rows := make([]Row, 0, len(t.shapes)+len(t.others))
	for _, s := range slices.Concat(t.shapes, t.others) {
		add := func(application string, c Counts) {
			if c != (Counts{}) {
				rows = append(rows, Row{Name: Name{s.pool, s.id, application}, Query: s.text, Counts: c})
			}
		}
		if !byApplication {
			add("", s.total)
			continue
		}
		for _, a := range s.applications {
			add(a.name(), a.Counts)
		}
		add(Other, s.unnamed)
	}
	return rows
}

// Merge adds up the rows of several tables. It returns at most so many beside those of Other, which gets the rest, ordered by the time for
// which they held server connections.
func Merge(rows []Row, most int) []Row {
	var shapes, others []Row
	for _, r := range sum(rows) {
		if r.ID == 0 {
			others = append(others, r)
		} else {
			shapes = append(shapes, r)
		}
	}
	if len(shapes) > most {
		heaviestFirst(shapes, most, func(r *Row) *Counts { return &r.Counts })
		for _, r := range shapes[most:] {
			r.ID, r.Query = 0, Other
			others = append(others, r)
		}
		shapes = shapes[:most]
	}
	all := append(shapes, sum(others)...)
	held := map[Pool]time.Duration{}
	for i := range all {
		held[all[i].Pool] += all[i].Held()
	}
	for i := range all {
		all[i].Share = float64(all[i].Held()) / float64(max(held[all[i].Pool], 1))
	}
	slices.SortStableFunc(all, func(a, b Row) int { return cmp.Compare(b.Held(), a.Held()) })
	return all
}

// sum adds up rows of the same name.
func sum(rows []Row) (sums []Row) {
	at := make(map[Name]int, len(rows))
	for i := range rows {
		if k, ok := at[rows[i].Name]; ok {
			sums[k].add(&rows[i].Counts)
		} else {
			at[rows[i].Name], sums = len(sums), append(sums, rows[i])
		}
	}
	return sums
}
