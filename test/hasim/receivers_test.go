package hasim

import "time"

// The standbys' WAL receivers in histories with resolve_commits. Everything here is guarded by world.mu.

// retryInterval stands for wal_retrieve_retry_interval. It is the least that decision 0024 assumes; PostgreSQL's default is five seconds.
const retryInterval = 2 * time.Second

// upstream is the other end of a WAL receiver's connection. An unlisted clone has no run.
type upstream struct {
	reign *reign
	run   *run
}

// receiver is a standby's present or last connection.
type receiver struct {
	upstream
	lostUpstream time.Time
}

// trackReceivers ends the connections that have lost one of their ends, and makes those that are due, each with a new process.
func (w *world) trackReceivers() {
	if w.resolves {
		for _, s := range w.servers {
			s.trackReceiver()
		}
	}
	for _, s := range w.servers {
		s.show()
	}
}

func (s *server) trackReceiver() {
	if s.life != alive || !s.id.InRecovery {
		s.id.Receiver = 0
		return
	}
	last := &s.wal.receiver
	wanted := s.wal.reign.upstream()
	if s.wal.reign == s.wal.detachedFrom && !s.w.repaired {
		wanted = upstream{}
	}
	if s.id.Receiver != 0 && wanted != last.upstream {
		s.id.Receiver = 0
		last.lostUpstream = time.Now()
	}
	mustWait := wanted.reign == last.reign && time.Since(last.lostUpstream) < retryInterval
	if s.id.Receiver == 0 && wanted.reign != nil && !mustWait {
		s.w.receivers++
		s.id.Receiver = s.w.receivers
		last.upstream = wanted
	}
}

// upstream returns the zero value if no server sends the reign's WAL.
func (r *reign) upstream() upstream {
	switch {
	case r == nil:
		return upstream{}
	case r.of == nil:
		return upstream{reign: r}
	case r.of.wal.reign != r, r.of.wal.run == nil:
		return upstream{}
	}
	return upstream{r, r.of.wal.run}
}

// noteCopied notes that a standby has all commits up to a record.
func (w *world) noteCopied(last *record) {
	for r := last; r != nil && !r.isCopied; r = r.prev {
		r.isCopied = true
		w.copied[r.text] = true
	}
}
