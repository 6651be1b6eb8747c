package catalog

import (
	"fmt"
	"slices"
	"strings"
)

// selection is a set of chunks. It has an entry for each section.
type selection []spans

// spans are runs of ranges of OIDs, in ascending order.
type spans []oidSpan

type oidSpan struct{ first, last uint32 }

var everything = inAllSections(spans{{0, lastRange}})

func inAllSections(s spans) selection { return slices.Repeat(selection{s}, len(plainSections)) }

// selectChunks selects at least the given chunks, which are in ascending order.
func selectChunks(ids []chunkID) selection {
	s := inAllSections(nil)
	for _, id := range ids {
		if i := id.section(); i < len(s) {
			s[i] = s[i].with(id.oidRange(), id.oidRange())
		}
	}
	return s
}

// selectAround selects, in all sections, the ranges near those of some chunks and all from the highest one on.
func selectAround(ids []chunkID, highest uint32) selection {
	const margin = 2
	var ranges []uint32
	for _, id := range ids {
		ranges = append(ranges, id.oidRange())
	}
	slices.Sort(ranges)
	var s spans
	for _, r := range ranges {
		s = s.with(r-min(r, margin), min(r+margin, lastRange))
	}
	return inAllSections(s.with(highest, lastRange))
}

func (s selection) has(id chunkID) bool {
	covers := func(run oidSpan) bool { return run.first <= id.oidRange() && id.oidRange() <= run.last }
	return id.section() < len(s) && slices.ContainsFunc(s[id.section()], covers)
}

// with adds a span that neither begins nor ends before the last one. Past a limit it extends the last one, so that queries stay short.
func (s spans) with(first, last uint32) spans {
	const most = 32
	if n := len(s); n == most || n > 0 && first <= s[n-1].last+1 {
		s[n-1].last = last
		return s
	}
	return append(s, oidSpan{first, last})
}

// condition returns SQL that continues a WHERE clause, and holds if the OID in a column is in one of the spans.
func (s spans) condition(column string) string {
	if s[0] == (oidSpan{0, lastRange}) {
		return ""
	}
	var terms []string
	for _, run := range s {
		terms = append(terms, fmt.Sprintf(`%s BETWEEN '%d' AND '%d'`, column, run.first<<rangeBits, run.last<<rangeBits|(1<<rangeBits-1)))
	}
	return ` AND (` + strings.Join(terms, ` OR `) + `)`
}
