package catalog

import (
	"fmt"
	"slices"
	"strings"
)

// chunkSelection is a set of chunk IDs. It has one entry for each catalogSection, with the OID ranges that are selected in that section.
type chunkSelection []oidSpans

// oidSpans is a list of spans in ascending order.
type oidSpans []oidSpan

// oidSpan is a run of consecutive OID ranges. first and last are inclusive, and are range numbers (chunkID.oidRange), not OIDs.
type oidSpan struct{ first, last uint32 }

var allChunks = inAllSections(oidSpans{{0, lastOIDRange}})

func inAllSections(s oidSpans) chunkSelection {
	return slices.Repeat(chunkSelection{s}, len(basicSections))
}

// selectChunks returns a selection that includes at least the given chunks. ids must be in ascending order.
func selectChunks(ids []chunkID) chunkSelection {
	s := inAllSections(nil)
	for _, id := range ids {
		if i := id.section(); i < len(s) {
			s[i] = s[i].withSpan(id.oidRange(), id.oidRange())
		}
	}
	return s
}

// selectAround selects, in all sections, the OID ranges near those of the given chunks. It also selects the range whose number is the
// parameter highest and all later ranges, where new objects appear.
func selectAround(ids []chunkID, highest uint32) chunkSelection {
	const margin = 2
	var ranges []uint32
	for _, id := range ids {
		ranges = append(ranges, id.oidRange())
	}
	slices.Sort(ranges)
	var s oidSpans
	for _, r := range ranges {
		s = s.withSpan(r-min(r, margin), min(r+margin, lastOIDRange))
	}
	return inAllSections(s.withSpan(highest, lastOIDRange))
}

func (s chunkSelection) has(id chunkID) bool {
	covers := func(run oidSpan) bool { return run.first <= id.oidRange() && id.oidRange() <= run.last }
	return id.section() < len(s) && slices.ContainsFunc(s[id.section()], covers)
}

// withSpan appends a span, which must neither begin nor end before the last span of s. Once s has 32 spans, it extends the last span
// instead, so that queries stay short.
func (s oidSpans) withSpan(first, last uint32) oidSpans {
	const most = 32
	if n := len(s); n == most || n > 0 && first <= s[n-1].last+1 {
		s[n-1].last = last
		return s
	}
	return append(s, oidSpan{first, last})
}

// sqlCondition returns an AND condition to append to a WHERE clause. The condition is true if the OID in column is in one of the spans. The
// result is "" if the spans cover all OIDs.
func (s oidSpans) sqlCondition(column string) string {
	if s[0] == (oidSpan{0, lastOIDRange}) {
		return ""
	}
	var terms []string
	for _, run := range s {
		terms = append(terms, fmt.Sprintf(`%s BETWEEN '%d' AND '%d'`, column, run.first<<oidRangeBits, run.last<<oidRangeBits|(1<<oidRangeBits-1)))
	}
	return ` AND (` + strings.Join(terms, ` OR `) + `)`
}
