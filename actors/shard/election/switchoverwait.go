package election

import (
	"fmt"
	"time"

	"fencepost/internal/role"
)

// maxSwitchoverWait is how long a cluster manager's announcement of a switchover holds back writes from a server that still accepts them
// (decision 0025). Patroni and CloudNativePG first run a checkpoint, which can take minutes. The manual promises 4 s, which includes
// serving the waiting clients.
const maxSwitchoverWait = 3500 * time.Millisecond

// switchoverWait is the period in which one announced switchover holds back writes from one server.
type switchoverWait struct {
	host   role.Host // "": writes have not waited yet
	until  time.Time
	isOver bool
}

// isSwitchoverPending reports whether a switchover is about to end the elected server's sessions. It returns false for an old primary that
// has restarted since the announcement.
func (s *Sources) isSwitchoverPending(m *Machine) bool {
	r := s.ruling
	if r == nil || r.Stance != Leaving || !r.names(m.elected) {
		return false
	}
	return r.Next.Is(m.elected.Host, m.elected.Name) || r.started.IsZero() || r.started.Equal(m.elected.rec.Evidence().Started)
}

// holdsWrites reports whether writes to the elected server wait for a switchover.
func (s *Sources) holdsWrites(m *Machine) bool {
	return s.isSwitchoverPending(m) && !s.ruling.wait.isOver
}

// expireSwitchoverWait stops holding back writes for a switchover after maxSwitchoverWait. It runs after each decision. Writes keep waiting
// while the elected host is in doubt, because that host may have stopped without refusing a connection.
//
// A switchover announced by the webhook is limited only by source_ttl. A script chooses its own moment, and may promote another server
// while the elected server still runs.
func (s *Sources) expireSwitchoverWait(m *Machine) {
	if !s.isSwitchoverPending(m) || s.ruling.Pushes {
		return
	}
	w := &s.ruling.wait
	if w.host != m.elected.Host {
		*w = switchoverWait{host: m.elected.Host, until: m.now.Add(maxSwitchoverWait)}
	}
	if w.isOver || m.now.Before(w.until) || m.doubted(m.elected) {
		return
	}
	w.isOver = true
	m.emit(SourceChanged{Why: fmt.Sprintf("%s, but %s still takes writes, so that no longer holds them. Open transactions can fail when the switchover continues",
		s.ruling.says(), w.host), Warn: true})
}
