package trail

import (
	"math"
	"slices"
	"sort"
	"time"
)

// mark is a position in the WAL and a time.
type mark struct {
	lsn uint64
	at  time.Time
}

// pageSize is PostgreSQL's default XLOG_BLCKSZ.
const pageSize = 8192

// midRecord reports whether a flushed position may lie inside a record, where no replay can end: the WAL writer flushes whole pages.
func midRecord(flushed uint64) bool { return flushed%pageSize == 0 }

// series are marks in the order of position and time.
type series []mark

// maxMarks bounds a series. With that many, thinning takes a few percent off an age.
const maxMarks = 1024

// add appends a mark. A full series gives up the one that leaves the smallest gap for its age, but never its first.
func (s *series) add(m mark) {
	if all := *s; len(all) == maxMarks {
		spare, least := 1, math.Inf(1)
		for i := 1; i < len(all)-1; i++ {
			if gap := float64(all[i+1].at.Sub(all[i-1].at)) / float64(m.at.Sub(all[i].at)); gap < least {
				spare, least = i, gap
			}
		}
		*s = slices.Delete(all, spare, spare+1)
	}
	*s = append(*s, m)
}

func (s series) last() mark { return s[len(s)-1] }

// after is the index of the first mark beyond a position; len(s) for none.
func (s series) after(lsn uint64) int {
	return sort.Search(len(s), func(i int) bool { return s[i].lsn > lsn })
}

// until are the marks that were known at a time, and the first one in any case.
func (s series) until(at time.Time) series {
	return s[:max(1, sort.Search(len(s), func(i int) bool { return s[i].at.After(at) }))]
}
