package prepared

import (
	"fencepost/internal/catalog"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
)

// To analyse a text of 12 MiB takes over 100 ms, during which an event loop would serve nobody. So a text above sqltext.MaxRead is
// analysed by a Job, and only the results are used on the loop.

// Job is such an analysis. Run may be called on any goroutine. Apply is called after it, on the loop.
type Job struct{ Run, Apply func() }

// analysis is what a LongParse needs to know of its text.
type analysis struct {
	facts sqltext.Facts
	reach foundReach
	// key is the Store's key of a named statement.
	key string
}

// Analyse returns the Job for the text if next, the client's bytes that have not been added yet, have all the rest of it. It returns nil
// if there is nothing to do. Add and Finish must then wait while IsBeingAnalysed. code may be nil.
func (p *LongParse) Analyse(next []byte, code *catalog.Catalog) *Job {
	if p.collected == nil || p.hasJob || len(next) < p.missing {
		return nil
	}
	p.collected = append(p.collected, next[:p.missing]...)
	p.hasJob = true
	collected, prefixLen, isNamed := p.collected, p.prefixLen, !p.isUnnamed
	budget, isBorrowed := p.names.store.Budget, p.isBorrowed
	if isBorrowed { // The lease may end meanwhile, so it is for the Job to give the memory back.
		p.collected = nil
		p.isBorrowed = false
	}
	found := new(analysis)
	run := func() {
		text := collected[prefixLen:]
		found.facts = sqltext.ReadLong(text)
		found.reach = foundReach{request.ReachOf(code, text), code.Identity()}
		if isNamed {
			found.key = string(collected)
		}
		if isBorrowed {
			budget.Return(collected)
		}
	}
	return &Job{Run: run, Apply: func() { p.found = found }}
}

// IsBeingAnalysed reports whether the Job of Analyse has not been applied yet.
func (p *LongParse) IsBeingAnalysed() bool { return p.hasJob && p.found == nil }

// AnalyseAgain returns the Job that finds the reach of a long named statement by another catalog, for later calls of Reach. It returns
// nil if there is no such statement, or if a Job for that catalog exists already.
func (n *Names) AnalyseAgain(code *catalog.Catalog, name []byte) *Job {
	o := n.find(name)
	if o == nil || !o.st.isLong() || o.st.lastJobBy == code.Identity() {
		return nil
	}
	statement, text := o.st, o.st.text
	statement.lastJobBy = code.Identity()
	found := foundReach{by: code.Identity()}
	return &Job{
		Run: func() { found.Reach = request.ReachOf(code, []byte(text)) },
		Apply: func() {
			if statement.lastJobBy == found.by {
				statement.reach = found
			}
		},
	}
}
