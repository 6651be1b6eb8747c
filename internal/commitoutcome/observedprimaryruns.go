package commitoutcome

import (
	"slices"
	"time"

	"fencepost/internal/role"
)

// maxRuns bounds how many values of PrimaryRun a FailoverHistory remembers. Only a few restarts or promotions can happen while a client
// waits for its outcome.
const maxRuns = 16

// observedRun is what the monitors have seen of one PrimaryRun: a primary's life from one start, promotion or crash recovery to the next.
type observedRun struct {
	server   PrimaryRun
	host     role.Host
	systemID uint64
	// firstAnswered is when the run's first answer to a probe arrived. lastAsked is when the last probe that it answered was sent.
	firstAnswered, lastAsked time.Time
	// flushed is how far the run's WAL is known to have been on disk.
	flushed uint64
}

// runHistory lists the observed runs of a shard's primaries. A run lasts from one start, promotion or crash recovery to the next. The run
// that has answered a probe last is at the end.
type runHistory []observedRun

// recordProbe records an answer from a server that is out of recovery.
func (all *runHistory) recordProbe(o role.Observation) {
	seen := observedRun{server: primaryRunOf(o), host: o.Host, systemID: o.SystemID, firstAnswered: o.Answered, lastAsked: o.Asked, flushed: o.Flushed}
	if earlier, ok := all.find(seen.server); ok {
		seen.firstAnswered = earlier.firstAnswered
	}
	others := slices.DeleteFunc(*all, func(r observedRun) bool { return r.server == seen.server })
	if len(others) == maxRuns {
		others = slices.Delete(others, 0, 1)
	}
	*all = append(others, seen)
}

func (all runHistory) find(server PrimaryRun) (found observedRun, ok bool) {
	index := slices.IndexFunc(all, func(r observedRun) bool { return r.server == server })
	if index < 0 {
		return observedRun{}, false
	}
	return all[index], true
}

// recordEndedStream is called when a standby has stopped streaming. It raises the known flushed position of the primary to the end of the
// WAL received, since a primary sends only WAL that it has flushed.
//
// It does so only if the whole stream came from the PrimaryRun s.Upstream. That is the case if this run, and no other, has answered a probe
// since the stream began.
func (all runHistory) recordEndedStream(s WALRangeOfOneStream) {
	first := slices.IndexFunc(all, func(r observedRun) bool { return !r.lastAsked.Before(s.Since) })
	isOnlyRun := first >= 0 && first == len(all)-1
	if isOnlyRun && s.Upstream == all[first].server && s.hasBroughtWAL() {
		all[first].flushed = max(all[first].flushed, s.To)
	}
}
