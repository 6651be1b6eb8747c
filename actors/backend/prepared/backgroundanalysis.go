package prepared

import (
	"fencepost/internal/catalog"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
)

// Analysing a text of 12 MiB takes over 100 ms, during which an event loop would serve nobody. So a text above sqltext.MaxAnalyzedBytes is
// analysed by an AnalysisJob, and only the results are used on the loop.

// AnalysisJob analyses a long SQL text outside the event loop. Run may be called on any goroutine. Apply must be called after Run, on the
// loop.
type AnalysisJob struct{ Run, Apply func() }

// textAnalysis is the result of analysing the text of a LongParse.
type textAnalysis struct {
	facts       sqltext.Facts
	sideEffects cachedSideEffects
	// key is the Store's key of a named statement.
	key string
}

// AnalysisJobIfComplete returns the job that analyses the text, once the rest of the text has arrived. The parameter next holds the
// client's bytes that AddChunk has not been given yet. The result is nil if bytes are still missing, if no copy of the text is made, or if
// a job was already returned. While IsBeingAnalysed is true, AddChunk and Finish must not be called. The catalog may be nil.
func (p *LongParse) AnalysisJobIfComplete(next []byte, code *catalog.Catalog) *AnalysisJob {
	if p.collected == nil || p.hasJob || len(next) < p.missingBytes {
		return nil
	}
	p.collected = append(p.collected, next[:p.missingBytes]...)
	p.hasJob = true
	collected, prefixLen, isNamed := p.collected, p.prefixLen, !p.isUnnamed
	budget, isBorrowed := p.names.store.Budget, p.isBorrowed
	if isBorrowed { // The lease may end while the job runs, so the job itself must return the memory.
		p.collected = nil
		p.isBorrowed = false
	}
	found := new(textAnalysis)
	run := func() {
		text := collected[prefixLen:]
		found.facts = sqltext.AnalyzeOversized(text)
		found.sideEffects = cachedSideEffects{request.IndirectEffectsOf(code, text), code.InstanceID()}
		if isNamed {
			found.key = string(collected)
		}
		if isBorrowed {
			budget.Return(collected)
		}
	}
	return &AnalysisJob{Run: run, Apply: func() { p.analysis = found }}
}

// IsBeingAnalysed reports whether AnalysisJobIfComplete has returned a job that has not been applied yet.
func (p *LongParse) IsBeingAnalysed() bool { return p.hasJob && p.analysis == nil }

// ReanalysisJob returns a job that determines the side effects of a long named statement under another catalog, for later calls of
// SideEffects. It returns nil if the client has no long statement of that name, or if a job for that catalog already exists.
func (n *Names) ReanalysisJob(code *catalog.Catalog, name []byte) *AnalysisJob {
	o := n.find(name)
	if o == nil || !o.st.isLong() || o.st.lastJobBy == code.InstanceID() {
		return nil
	}
	statement, text := o.st, o.st.text
	statement.lastJobBy = code.InstanceID()
	found := cachedSideEffects{catalogID: code.InstanceID()}
	return &AnalysisJob{
		Run: func() { found.SideEffects = request.IndirectEffectsOf(code, []byte(text)) },
		Apply: func() {
			if statement.lastJobBy == found.catalogID {
				statement.reach = found
			}
		},
	}
}
