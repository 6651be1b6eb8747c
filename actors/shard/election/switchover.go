package election

import (
	"fmt"
	"time"

	"fencepost/internal/role"
)

// longestWait is how long a manager's announcement keeps writes from a server that takes them (decision 0025). Patroni and
// CloudNativePG first run a checkpoint, which can take minutes. The manual promises 4 s, which includes serving the waiting clients.
const longestWait = 3500 * time.Millisecond

// wait is the time for which one announcement keeps writes from one server.
type wait struct {
	host   role.Host // "": writes have not waited yet
	until  time.Time
	isOver bool
}

// leaves reports whether a switchover is about to end the elected server's sessions. For an old primary that has restarted since the
// announcement, that is over.
func (s *Sources) leaves(m *Machine) bool {
	r := s.ruling
	if r == nil || r.Stance != Leaving || !r.names(m.elected) {
		return false
	}
	return r.Next.Is(m.elected.Host, m.elected.Name) || r.started.IsZero() || r.started.Equal(m.elected.rec.Evidence().Started)
}

// holdsWrites reports whether writes to the elected server wait for a switchover.
func (s *Sources) holdsWrites(m *Machine) bool { return s.leaves(m) && !s.ruling.wait.isOver }

// limitWait ends a wait that has lasted too long. It runs after a host is elected. Writes keep waiting while that host is in doubt,
// because it may have stopped without refusing a connection. Only source_ttl limits the webhook's wait: a script chooses its own moment,
// and may promote another server while this one still runs.
func (s *Sources) limitWait(m *Machine) {
	if !s.leaves(m) || s.ruling.Pushes {
		return
	}
	w := &s.ruling.wait
	if w.host != m.elected.Host {
		*w = wait{host: m.elected.Host, until: m.now.Add(longestWait)}
	}
	if w.isOver || m.now.Before(w.until) || m.doubted(m.elected) {
		return
	}
	w.isOver = true
	m.emit(SourceChanged{Why: fmt.Sprintf("%s, but %s still takes writes, so that no longer holds them. Open transactions can fail when the switchover continues",
		s.ruling.says(), w.host), Warn: true})
}
