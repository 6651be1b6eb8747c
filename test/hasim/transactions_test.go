package hasim

import (
	"cmp"
	"time"

	"fencepost/internal/commitoutcome"
)

// The servers' transaction IDs in histories with resolve_commits. As in PostgreSQL, recovery knows only the IDs in the WAL that it has
// replayed, and gives out all later ones again. Everything here is guarded by world.mu.

// run is a primary's time from its start, promotion or crash recovery until it stops. It holds what a crash loses.
type run struct {
	// lastXID was given out last, and lastEnded is the highest ID that has ended.
	lastXID, lastEnded uint64
	// unflushed is the last record, if that is not on disk yet. No standby has such a record.
	unflushed *record
	open      map[uint32]*transaction // by the process of the session
}

// transaction is one that has an ID.
type transaction struct {
	xid  uint64
	text string
	from *process
	// commit is nil unless it has committed.
	commit *record
	// inquiry is the last one about its ID before its client was answered, or nil.
	inquiry *inquiry
}

// trackRun begins or ends a run after a change of what the server is. recoveryEnd is where its WAL ended before that change.
func (s *server) trackRun(recoveryEnd *record) {
	l := &s.wal
	if s.life != alive || !s.writes() {
		l.run = nil
		return
	}
	if l.run != nil {
		return
	}
	l.run = &run{lastXID: l.head.lastXID, lastEnded: l.head.lastXID, open: map[uint32]*transaction{}}
	s.id.RecoveryEnd = recoveryEnd.lsn
	if l.head == l.shutdownCheckpoint {
		s.id.RecoveryEnd = 0
	}
	s.log("the end of recovery")
	for range s.w.chance.IntN(6) { // Applications that bypass Fencepost may be the first to take the free IDs.
		s.commitPastFencepost()
	}
}

// commitPastFencepost is a whole transaction of somebody else.
func (s *server) commitPastFencepost() *record {
	r := s.log("a write past Fencepost")
	if run := s.wal.run; run != nil {
		run.lastXID++
		run.lastEnded = run.lastXID
		r.markCommit(run.lastXID)
	}
	return r
}

func (r *record) markCommit(xid uint64) {
	r.committedXID = xid
	r.commits++
	r.lastXID = max(r.lastXID, xid)
}

// lastRecord is the end of the WAL, flushed or not.
func (l *wal) lastRecord() *record {
	if l.run == nil {
		return l.head
	}
	return cmp.Or(l.run.unflushed, l.head)
}

// transactionOf returns nil if the session has not written, or if its server has stopped since.
func (s *server) transactionOf(pid uint32) *transaction {
	if s.wal.run == nil {
		return nil
	}
	return s.wal.run.open[pid]
}

// checkpointForShutdown saves the last ID in the WAL, and sends all of that to the standbys. Without world.mu held.
func (s *server) checkpointForShutdown() {
	s.w.mu.Lock()
	l := &s.wal
	if l.run == nil {
		s.w.mu.Unlock()
		return
	}
	checkpoint := s.log("a shutdown checkpoint")
	checkpoint.lastXID = l.run.lastXID
	l.shutdownCheckpoint = checkpoint
	from := l.reign
	s.w.mu.Unlock()
	for _, standby := range s.w.servers {
		standby.replay(from, checkpoint)
	}
}

// transactions implements fakepg.Transactions. Its methods take world.mu.
type transactions struct{ *server }

func (s transactions) Write(pid uint32, text string, isLogged bool) {
	w := s.w
	w.mu.Lock()
	defer w.mu.Unlock()
	run := s.wal.run
	if run == nil {
		return
	}
	t := run.open[pid]
	if t == nil {
		run.lastXID++
		t = &transaction{xid: run.lastXID, from: w.ends[session{s.server, pid}].from}
		run.open[pid] = t
		w.byXID[t.xid] = append(w.byXID[t.xid], t)
	}
	t.text = text
	if isLogged {
		run.unflushed = w.nextRecord(s.wal.reign, s.wal.lastRecord(), "a changed row")
		run.unflushed.lastXID = max(run.unflushed.lastXID, t.xid)
	}
	w.trace("server "+s.addr, "transaction %d writes %q, and the WAL ends at %X", t.xid, text, s.wal.lastRecord().lsn)
}

func (s transactions) End(pid uint32) {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	if t := s.transactionOf(pid); t != nil {
		s.wal.run.lastEnded = max(s.wal.run.lastEnded, t.xid)
		delete(s.wal.run.open, pid)
		s.show()
	}
}

func (s transactions) Receipt(pid uint32) (xid, position uint64) {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	if t := s.transactionOf(pid); t != nil {
		xid = t.xid
	}
	return xid, s.wal.lastRecord().lsn
}

func (s transactions) Status(pid uint32, xid uint64) commitoutcome.XactStatus {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	if s.wal.run == nil || xid == 0 {
		return ""
	}
	status := s.statusOf(xid)
	s.w.trace("server "+s.addr, "transaction %d is %s, and recovery ended at %X", xid, status, s.id.RecoveryEnd)
	end := s.w.ends[session{s.server, pid}]
	sent := time.Unix(0, end.sent.Load())
	s.w.inquired(end.from, xid, &inquiry{of: s.wal.reign, sent: sent, status: status})
	return status
}

func (s transactions) HasUnloggedTable() bool { return s.w.plan.hasUnloggedTable }

func (s *server) statusOf(xid uint64) commitoutcome.XactStatus {
	if xid > s.wal.run.lastEnded {
		return commitoutcome.StatusInProgress
	}
	for _, t := range s.wal.run.open {
		if t.xid == xid {
			return commitoutcome.StatusInProgress
		}
	}
	for r := s.wal.head; r != nil && r.lastXID >= xid; r = r.prev {
		if r.committedXID == xid {
			return commitoutcome.StatusCommitted
		}
	}
	return commitoutcome.StatusAborted
}
