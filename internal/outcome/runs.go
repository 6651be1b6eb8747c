package outcome

import (
	"slices"
	"time"

	"fencepost/internal/role"
)

// maxRuns bounds the runs that a Witness remembers. A client waits for its outcome through only a few of them.
const maxRuns = 16

// run is what the monitors have seen of one Server.
type run struct {
	server   Server
	host     role.Host
	systemID uint64
	// firstAnswered is when its first answer came, and lastAsked when the last probe that it has answered was sent.
	firstAnswered, lastAsked time.Time
	// flushed is how far its WAL is known to have been on disk.
	flushed uint64
}

// runs are those of a shard. The one that has answered last is at the end.
type runs []run

// note takes an answer of a server out of recovery.
func (all *runs) note(o role.Observation) {
	seen := run{server: serverOf(o), host: o.Host, systemID: o.SystemID, firstAnswered: o.Answered, lastAsked: o.Asked, flushed: o.Flushed}
	if earlier, ok := all.find(seen.server); ok {
		seen.firstAnswered = earlier.firstAnswered
	}
	others := slices.DeleteFunc(*all, func(r run) bool { return r.server == seen.server })
	if len(others) == maxRuns {
		others = slices.Delete(others, 0, 1)
	}
	*all = append(others, seen)
}

func (all runs) find(server Server) (found run, ok bool) {
	index := slices.IndexFunc(all, func(r run) bool { return r.server == server })
	if index < 0 {
		return run{}, false
	}
	return all[index], true
}

// noteEnded takes a stream that has just ended. A primary sends only WAL that it has flushed. All of it came from its source if
// that run, and no other, has answered since the stream began.
func (all runs) noteEnded(s Stream) {
	first := slices.IndexFunc(all, func(r run) bool { return !r.lastAsked.Before(s.Since) })
	isOnlyRun := first >= 0 && first == len(all)-1
	if isOnlyRun && s.Source == all[first].server && s.hasBroughtWAL() {
		all[first].flushed = max(all[first].flushed, s.To)
	}
}
