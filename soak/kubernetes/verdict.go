package kubernetes

import (
	"fmt"

	"fencepost/soak/rig/figures"
)

func (r *record) problems() (p figures.Problems) {
	for _, s := range r.results {
		for _, problem := range s.problems() {
			p = append(p, fmt.Sprintf("%s, %s: %s", r.kind, s.name, problem))
		}
	}
	if len(r.wrongWrites) > 0 {
		p = append(p, fmt.Sprintf("%s: %d wrong writes, the first: %s", r.kind, len(r.wrongWrites), r.wrongWrites[0]))
	}
	p.If(r.acknowledgedWrites == 0, "%s: no acknowledged write was compared with the database", r.kind)
	return p
}

func (s *result) problems() (p figures.Problems) {
	p = append(p, s.findings...)
	if broken := s.unexcused(); len(broken) > 0 {
		p = append(p, fmt.Sprintf("%d requests failed against the promise, the first: %s", len(broken), broken[0].describe()))
	}
	for _, a := range s.alerts {
		p.Unless(s.promise.allows(a), "the alert %s was %s", a.name, a.state)
	}
	return p
}

// unexcused returns the failed requests that break the stage's promise.
func (s *result) unexcused() (broken []request) {
	for _, failed := range s.failed {
		if !s.promise.excuses(failed, s.shutdown) {
			broken = append(broken, failed)
		}
	}
	return broken
}
