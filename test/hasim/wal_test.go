package hasim

import (
	"slices"
	"time"
)

// The servers' WAL in histories with fresh reads or resolve_commits. A position alone says little: after a promotion two histories have the same ones.
// Everything here is guarded by world.mu.

// record is a commit, a promotion or another entry of the WAL, and with those before it a server's history.
type record struct {
	prev     *record
	lsn      uint64
	timeline uint32
	text     string
	acked    time.Time // when somebody was told of it; zero: nobody was
	// extraXIDs is fakepg.Identity.ExtraXIDs of a server whose WAL ends here.
	extraXIDs uint64

	// With resolve_commits, lastXID is the highest transaction ID in the WAL so far. committedXID is 0 unless the record is a commit.
	lastXID, committedXID uint64
	commits               uint64 // in the history so far
	isCopied              bool   // to a standby
}

// has reports whether a record is part of the history that ends with r.
func (r *record) has(other *record) bool {
	for r != nil && r.lsn > other.lsn {
		r = r.prev
	}
	return r == other
}

// reign is a server's time out of recovery.
type reign struct {
	of       *server
	timeline uint32
	head     *record
	ended    time.Time // zero: it lasts
	// sharesTimeline is set if an earlier reign had the same timeline number.
	sharesTimeline bool
}

// wal is a server's place in the histories.
type wal struct {
	head    *record // written last, or replayed last
	reign   *reign  // its own, or the one that it follows; nil: none yet
	started int64
	delay   time.Duration // of its replay
	// skipsRewind is set while it starts as a standby with all of its WAL.
	skipsRewind bool

	// These are used with resolve_commits. run is nil unless the server is a running primary.
	run                *run
	shutdownCheckpoint *record
	receiver           receiver

	// controlTimeline is the one on which it started. Its control file shows that until a restartpoint, which no history lasts to see.
	controlTimeline uint32
	detachedFrom    *reign // it gets no WAL of that reign; nil: of all
	sendsBackup     bool
}

// writes reports whether the server's reign is its own, and lasts.
func (s *server) writes() bool {
	r := s.wal.reign
	return r != nil && r.of == s && r.ended.IsZero()
}

// track keeps the WAL in step with a change of what the server is.
func (s *server) track() {
	w, l := s.w, &s.wal
	if l.head == nil {
		l.head = w.origin
		if s.id.SystemID != ourCluster {
			l.head = &record{lsn: w.origin.lsn << 1}
		}
	}
	before := l.head
	restarted := l.started != s.id.Started
	if restarted {
		l.controlTimeline = s.id.Timeline
		l.detachedFrom = nil
	}
	switch l.started = s.id.Started; {
	case !s.id.InRecovery && (!s.writes() || l.reign.timeline != s.id.Timeline):
		l.reign = &reign{of: s, timeline: s.id.Timeline, sharesTimeline: w.reigning(s.id.Timeline) != nil}
		w.reigns = append(w.reigns, l.reign)
		s.log("a promotion")
	case s.id.InRecovery && restarted:
		if s.writes() {
			l.reign.ended = time.Now()
		}
		s.id.Received = 0
		if !l.skipsRewind {
			s.rewind()
		}
	}
	if w.resolves {
		s.trackRun(before)
	}
	s.id.LSN = l.head.lsn
	s.id.ExtraXIDs = l.head.extraXIDs
	s.id.Flushes = true
	w.trackReceivers()
}

// rewind makes a server a standby on its timeline, as after pg_rewind or a base backup. Even an ordinary restart begins its replay at
// a checkpoint, and lets clients in before it is where it was.
func (s *server) rewind() {
	l := &s.wal
	if p := s.w.reigning(s.id.Timeline); p != nil && s.id.SystemID == ourCluster {
		l.reign = p
	}
	for l.reign != nil && !l.reign.head.has(l.head) {
		l.head = l.head.prev
	}
	for back := s.w.chance.IntN(30); back > 0 && l.head.prev != nil; back-- {
		l.head = l.head.prev
	}
}

// reigning is the reign on a timeline that a new standby is given: one that lasts before one that is over, the latest first.
func (w *world) reigning(timeline uint32) (found *reign) {
	for _, r := range w.reigns {
		if r.timeline == timeline && r.of != w.foreign && (found == nil || r.ended.IsZero() && r.of.life == alive || !found.ended.IsZero() || found.of.life != alive) {
			found = r
		}
	}
	return found
}

// log writes a record, and flushes the WAL.
func (s *server) log(text string) *record {
	l := &s.wal
	l.head = s.w.nextRecord(l.reign, l.lastRecord(), text)
	if l.run != nil {
		l.run.unflushed = nil
	}
	s.id.ExtraXIDs = l.head.extraXIDs
	l.reign.head, s.id.LSN = l.head, l.head.lsn
	return l.head
}

// forks reports whether a standby has replayed what a primary lacks. PostgreSQL does not follow then. Without world.mu held.
func (s *server) forks(p *server) bool {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	return s.w.hasWAL() && !p.wal.head.has(s.wal.head)
}

// ship sends the standbys of a server what it has written so far. Without world.mu held.
func (s *server) ship() {
	w := s.w
	for _, to := range w.servers {
		w.mu.Lock()
		from, head, delay := s.wal.reign, s.wal.head, to.wal.delay
		if to.id.InRecovery && to.wal.reign == nil && to.id.Timeline == from.timeline && s != w.foreign {
			to.wal.reign = from
		}
		w.trackReceivers()
		follows := to.id.InRecovery && to.wal.reign == from
		w.mu.Unlock()
		if follows {
			w.in(delay, func() { to.replay(from, head) })
		}
	}
}

// replay brings a standby to a record. One with another history only receives it. Without world.mu held.
func (s *server) replay(from *reign, head *record) {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	s.receive(from, head)
}

// receive is replay with world.mu held. It reports whether the WAL has arrived.
func (s *server) receive(from *reign, head *record) bool {
	streams := s.life == alive && s.id.InRecovery && s.wal.reign == from
	lacksReceiver := s.w.resolves && s.id.Receiver == 0
	if !streams || lacksReceiver || time.Now().Before(s.w.severed) {
		return false
	}
	if head.has(s.wal.head) {
		s.wal.head = head
		s.id.LSN = head.lsn
		s.id.ExtraXIDs = head.extraXIDs
		if s.w.resolves {
			s.w.noteCopied(head)
		}
	}
	s.id.Received = head.lsn
	s.show()
	return true
}

// churn changes how far standbys are behind, and has somebody write past Fencepost. A step.
func (w *world) churn() {
	w.mu.Lock()
	if s := pick(w.chance, w.servers...); w.chance.IntN(8) == 0 {
		s.wal.delay = pick(w.chance, 0, 0, time.Millisecond, 5*time.Millisecond, 15*time.Millisecond, 50*time.Millisecond, 500*time.Millisecond, 3*time.Second)
		w.trace("server "+s.addr, "replays with a delay of %v", s.wal.delay)
	}
	primaries := slices.DeleteFunc(slices.Clone(w.servers), func(s *server) bool { return s.life != alive || !s.writes() || w.chance.IntN(3) > 0 })
	for _, s := range primaries {
		r := s.commitPastFencepost()
		if !w.confirmsByWAL() || s.confirm() { // Otherwise it stands for a commit of autovacuum.
			r.acked = time.Now()
		}
		s.show()
	}
	w.mu.Unlock()
	for _, s := range primaries {
		s.ship()
	}
}

// rebuildStrays rebuilds the standbys that follow another server, on the primary's timeline or a later one. Nothing else makes them usable. A step.
func (w *world) rebuildStrays(p *server) {
	for _, s := range w.servers {
		w.mu.Lock()
		followsAnother := s.wal.reign != nil && s.wal.reign != p.wal.reign || !p.wal.head.has(s.wal.head)
		strays := s.id.Timeline > p.id.Timeline || s.id.Timeline == p.id.Timeline && followsAnother
		w.mu.Unlock()
		if strays {
			s.rebuild(p)
		}
	}
}
