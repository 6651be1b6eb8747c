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

// The readers of SQL copy the body of a DO, so the allocated bytes show who has read the text. Only a Job may.
func TestLongTextIsAnalysedOnlyByJobs(t *testing.T) {
	const size = 2 * sqltext.MaxRead
	text := []byte("DO $$BEGIN PERFORM setseed(0.5);" + strings.Repeat(" ", size) + "END$$" + emptyText)
	first, last := text[:size], text[size:]
	for _, name := range []string{"", "s"} {
		n, s := clientOnServer(new(smallBudget))
		var long *LongParse
		if name == "" {
			long = n.BeginLongUnnamed(&s.cache, len(text), sqltext.Unread())
		} else {
			_, long = n.BeginLongNamed(nil, &s.cache, []byte(name), len(text), "", 10)
		}
		onLoop := func(what string, f func()) {
			if bytes := allocated(f); bytes > size/4 {
				t.Errorf("statement %q: %s has allocated %d bytes", name, what, bytes)
			}
		}
		reaches := func(c *catalog.Catalog, wantKnown bool) {
			reach, known := n.Reach(c, []byte(name))
			if reach.Does&catalog.Sticks == 0 || known != wantKnown {
				t.Errorf("statement %q reaches %v, known %t", name, reach.Does, known)
			}
		}
		var job *Job
		onLoop("its arrival", func() {
			long.Add(first)
			job = long.Analyse(last, catalog.None)
		})
		if bytes := allocated(job.Run); bytes < size {
			t.Errorf("the job has allocated only %d bytes", bytes)
		}
		onLoop("its end", func() {
			job.Apply()
			long.Add(last)
			long.Finish(nil, &s.cache, catalog.None)
			reaches(catalog.None, true)
		})
		onLoop("another catalog", func() {
			reaches(catalog.TextOnly, false)
			job = n.AnalyseAgain(catalog.TextOnly, []byte(name))
		})
		if name != "" {
			job.Run()
			job.Apply()
			onLoop("a later Bind", func() { reaches(catalog.TextOnly, true) })
		}
	}
}
