package walhistory

import (
	"math"
	"slices"
	"sort"
	"time"
)

// lsnSample is a position in the WAL and a time.
type lsnSample struct {
	lsn uint64
	at  time.Time
}

// walPageSize is PostgreSQL's default XLOG_BLCKSZ.
const walPageSize = 8192

// mayBeMidRecord reports whether a flushed position may lie inside a record, where no replay can end: the WAL writer flushes whole pages.
func mayBeMidRecord(flushed uint64) bool { return flushed%walPageSize == 0 }

// lsnSeries is a list of samples, in ascending order of both position and time.
type lsnSeries []lsnSample

// maxSamples limits the length of an lsnSeries. With this many samples, dropping some makes a measured age only a few percent too small.
const maxSamples = 1024

// add appends a sample. A full series first drops the sample whose removal leaves the smallest gap relative to its age. The first sample is
// never dropped.
func (s *lsnSeries) add(m lsnSample) {
	if all := *s; len(all) == maxSamples {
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

func (s lsnSeries) last() lsnSample { return s[len(s)-1] }

// indexAfter returns the index of the first sample beyond a position, or len(s) if there is none.
func (s lsnSeries) indexAfter(lsn uint64) int {
	return sort.Search(len(s), func(i int) bool { return s[i].lsn > lsn })
}

// knownAt returns the samples that were taken up to a time. The result always includes the first sample.
func (s lsnSeries) knownAt(at time.Time) lsnSeries {
	return s[:max(1, sort.Search(len(s), func(i int) bool { return s[i].at.After(at) }))]
}
