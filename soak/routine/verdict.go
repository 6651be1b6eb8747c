package routine

import (
	"fmt"
	"time"

	"fencepost/soak/rig/figures"
)

const (
	// maxLoginsPerPool is for one stage. It is enough for a member to start from nothing.
	maxLoginsPerPool = 4
	// catalogPeriod is how often a member may log in to check a catalog. It is half of the default catalog_interval.
	catalogPeriod = 5 * time.Second
)

func (r *record) problems() (p figures.Problems) {
	for _, err := range r.troubles.All() {
		p = append(p, err.Error())
	}
	if faults, _ := r.book.Compare(r.found); len(faults) > 0 {
		p = append(p, fmt.Sprintf("%d wrong writes, the first: %s", len(faults), faults[0]))
	}
	for _, s := range r.subscriptions.All() {
		n, missed := s.firstMissed()
		p.If(missed, "%s did not get notification %d in its turn, although it was connected", s.client, n)
	}
	for _, s := range r.stages {
		for _, problem := range r.problemsOf(s) {
			p = append(p, s.name+": "+problem)
		}
	}
	return append(p, r.problemsWithLimit()...)
}

// problemsOfStage lets a long run show the current stage's problems without waiting for the verdict.
func (r *record) problemsOfStage() figures.Problems {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.problemsOf(r.current())
}

func (r *record) problemsWithLimit() (p figures.Problems) {
	if r.limit == 0 {
		return nil
	}
	for _, s := range r.stages {
		p.If(s.connections == 0, "%s: no connection was counted at any server", s.name)
		p.If(s.connections > r.limit, "%s: a server had %d connections, more than the limit of %d", s.name, s.connections, r.limit)
	}
	return p
}

func (r *record) problemsOf(s *stage) (p figures.Problems) {
	p.If(s.sharedLocks > 0, "two jobs held one lock, %d times", s.sharedLocks)
	for _, err := range s.lostCancels {
		p = append(p, err.Error())
	}
	serverPools := s.members * (1 + tenants)
	maxLogins := maxLoginsPerPool * serverPools
	p.If(s.logins.other > maxLogins, "%d server logins, more than %d", s.logins.other, maxLogins)
	maxCatalogLogins := maxLogins + serverPools*int(s.lasted/catalogPeriod)
	p.If(s.logins.catalog > maxCatalogLogins, "%d logins for catalogs, more than %d", s.logins.catalog, maxCatalogLogins)
	for _, headline := range s.pagesNotGreen {
		p = append(p, "a status page is not green: "+headline)
	}
	p = append(p, s.alarms()...)
	for _, c := range r.clients {
		t := s.tallies[c]
		if len(t.failures) > 0 {
			p = append(p, fmt.Sprintf("%s had %d failed requests, the first at %s", c, len(t.failures), t.failures[0]))
		}
		p.If(r.judgesGaps && t.longestGap > s.gapLimit(c), "%s was not served for %.1f s, while the direct client could write", c, t.longestGap.Seconds())
	}
	return p
}

// firstMissed returns the first notification that did not arrive, or in whose place another one came.
func (s subscription) firstMissed() (n int64, missed bool) {
	next := s.firstDue
	if len(s.received) > 0 {
		next = min(next, s.received[0])
	}
	for _, got := range s.received {
		if got != next {
			return next, true
		}
		next++
	}
	return next, next <= s.lastDue
}
