package prepared

import (
	"runtime"
	"strings"
	"testing"

	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
)

// allocated counts the bytes that f allocates.
func allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// The readers of SQL copy the body of a DO, so the allocated bytes show who has read the text. Only a AnalysisJob may.
func TestLongTextIsAnalysedOnlyByJobs(t *testing.T) {
	const size = 2 * sqltext.MaxAnalyzedBytes
	text := []byte("DO $$BEGIN PERFORM setseed(0.5);" + strings.Repeat(" ", size) + "END$$" + emptyText)
	first, last := text[:size], text[size:]
	for _, name := range []string{"", "s"} {
		n, s := clientOnServer(new(smallBudget))
		var long *LongParse
		if name == "" {
			long = n.BeginLongUnnamed(&s.cache, len(text), sqltext.UnanalyzedFacts())
		} else {
			_, long = n.BeginLongNamed(nil, &s.cache, []byte(name), len(text), "", 10)
		}
		onLoop := func(what string, f func()) {
			if bytes := allocated(f); bytes > size/4 {
				t.Errorf("statement %q: %s has allocated %d bytes", name, what, bytes)
			}
		}
		reaches := func(c *catalog.Catalog, wantKnown bool) {
			reach, known := n.SideEffects(c, []byte(name))
			if reach.Flags&catalog.LeavesHiddenState == 0 || known != wantKnown {
				t.Errorf("statement %q reaches %v, known %t", name, reach.Flags, known)
			}
		}
		var job *AnalysisJob
		onLoop("its arrival", func() {
			long.AddChunk(first)
			job = long.AnalysisJobIfComplete(last, catalog.NotLoaded)
		})
		if bytes := allocated(job.Run); bytes < size {
			t.Errorf("the job has allocated only %d bytes", bytes)
		}
		onLoop("its end", func() {
			job.Apply()
			long.AddChunk(last)
			long.Finish(nil, &s.cache, catalog.NotLoaded)
			reaches(catalog.NotLoaded, true)
		})
		onLoop("another catalog", func() {
			reaches(catalog.AssumeHarmless, false)
			job = n.ReanalysisJob(catalog.AssumeHarmless, []byte(name))
		})
		if name != "" {
			job.Run()
			job.Apply()
			onLoop("a later Bind", func() { reaches(catalog.AssumeHarmless, true) })
		}
	}
}
