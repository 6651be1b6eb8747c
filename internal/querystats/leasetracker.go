package querystats

import (
	"slices"
	"strings"
	"time"

	"fencepost/internal/cacheline"
)

// LeaseTracker follows the messages that the holder of a server connection sends (trackrequests.go) and the server's answers
// (trackresponses.go), and records statistics in a ShapeTable. All times are measured from one origin, which the caller chooses. The zero
// value is ready for BeginLease.
//
// Answers are matched to statements by their order. A mismatch affects only the statistics, and lasts only until the server has answered
// everything.
type LeaseTracker struct {
	LeaseStart  time.Duration
	Application string // the holder's application name, which the holder keeps up to date

	table        *ShapeTable // nil: nothing is counted
	pool         PoolKey
	poolKey      uint64
	poolKeyTable *ShapeTable // the table whose seed was used to hash poolKey

	pending             []pendingStep // pending[head:] were sent and are not answered yet
	head                int
	lastAnswered        *shapeStats            // the shape of the last statement that was answered
	accountedUntil      time.Duration          // the time up to this point has been recorded
	unrecordedWait      time.Duration          // time waited for the server connection, and not recorded yet
	isIdleInTransaction bool                   // while no step is pending, time counts as idle in a transaction
	isSkipping          bool                   // the server skips to the next Sync, or too many steps are pending
	failing             *OftenFailingStatement // see TakeFailingStatement

	transaction transactionState // according to the answers so far

	requestState
}

// pendingStep is a message, or one statement of a Query, that the server has yet to answer.
type pendingStep struct {
	shape *shapeStats // nil for stepQueryEnd, stepSync and an empty statement
	kind  stepKind
}

type stepKind uint8

const (
	stepParse          stepKind = iota
	stepExecute                 // the first Execute of a portal
	stepFetch                   // a later Execute of the same portal
	stepQueryStatement          // a statement of a Query
	stepQueryEnd                // ReadyForQuery after a Query or FunctionCall
	stepSync                    // ReadyForQuery after a Sync
)

// maxPendingSteps bounds the tracked steps of a pipeline. keptPendingSteps is the largest capacity of LeaseTracker.pending that is kept for
// reuse.
const maxPendingSteps, keptPendingSteps = 1 << 17, 64

// SetPool sets the pool under which the following leases are counted.
func (l *LeaseTracker) SetPool(p PoolKey) {
	if l.pool != p {
		l.pool = p
		l.poolKeyTable = nil
	}
	if l.pending == nil {
		l.pending = cacheline.NewAlignedSlice[pendingStep]()
	}
}

// BeginLease starts a lease. waited is how long the holder has waited for the server connection.
func (l *LeaseTracker) BeginLease(now, waited time.Duration) {
	l.LeaseStart = now
	l.accountedUntil = now
	l.unrecordedWait = waited
	l.transaction = transactionState{}
}

// BeginSending must be called before each series of calls of RecordSentFragment and RecordSentMessage. If no message is unanswered, it
// records the time that has passed up to now.
func (l *LeaseTracker) BeginSending(now time.Duration) {
	if l.head == len(l.pending) {
		l.FlushElapsedTime(now)
	}
}

// BeginRequest must be called before messages are sent to a server that has answered everything. The messages are counted in t, unless t is
// nil.
func (l *LeaseTracker) BeginRequest(t *ShapeTable, now time.Duration) {
	l.FlushElapsedTime(now)
	if t != l.table {
		l.changeTable(t)
	}
	if t != nil && t != l.poolKeyTable {
		l.poolKeyTable = t
		l.poolKey = t.hashPool(l.pool)
	}
	l.clearPending()
}

func (l *LeaseTracker) changeTable(t *ShapeTable) {
	l.table = t
	l.lastAnswered = nil
	l.requestState.reset()
}

// clearPending forgets the pending steps. It releases a large slice, so that stale entries keep at most keptPendingSteps shapes from being
// freed.
func (l *LeaseTracker) clearPending() {
	if cap(l.pending) > keptPendingSteps {
		l.pending = nil
	}
	l.pending = l.pending[:0]
	l.head = 0
	l.isSkipping = false
}

// EndLease ends the lease. If statements are still unanswered, the one that the server is most likely working on counts as an error, and
// the others are not counted.
func (l *LeaseTracker) EndLease(now time.Duration) {
	l.FlushElapsedTime(now)
	if len(l.pending) > 0 || l.unrecordedWait > 0 {
		l.recordUnanswered()
	}
	l.clearPending()
	l.requestState.reset()
	l.lastAnswered = nil
	l.isIdleInTransaction = false
}

func (l *LeaseTracker) recordUnanswered() {
	if s := l.runningShape(); s != nil {
		l.record(s, ShapeCounts{Errors: 1, Waited: l.takeWait()})
	} else if l.lastAnswered != nil && l.unrecordedWait > 0 {
		l.record(l.lastAnswered, ShapeCounts{Waited: l.takeWait()})
	}
}

// FlushElapsedTime records the time that has passed up to now, so that the table also reflects statements and transactions that have not
// ended.
func (l *LeaseTracker) FlushElapsedTime(now time.Duration) {
	if now != l.accountedUntil {
		l.recordTimeUpTo(now)
	}
}

func (l *LeaseTracker) recordTimeUpTo(now time.Duration) {
	took := now - l.accountedUntil
	l.accountedUntil = now
	if took < 0 {
		return
	}
	switch s := l.runningShape(); {
	case s != nil:
		l.record(s, ShapeCounts{Server: took})
	case l.lastAnswered != nil && l.head < len(l.pending):
		l.record(l.lastAnswered, ShapeCounts{Server: took})
	case l.lastAnswered != nil && l.isIdleInTransaction:
		l.record(l.lastAnswered, ShapeCounts{Idle: took})
	}
}

// runningShape returns the shape of the statement that the server is most likely working on, or nil if no statement is pending.
func (l *LeaseTracker) runningShape() (first *shapeStats) {
	for _, s := range l.pending[l.head:] {
		switch {
		case s.kind >= stepQueryEnd && first != nil:
			return first
		case s.shape == nil:
		case !s.shape.isControl:
			return s.shape
		case first == nil:
			first = s.shape
		}
	}
	return first
}

// record adds c to the counts of a shape, which is a statement without its constants and comments. The wait for the server connection is
// charged to the first statement that is not a control statement such as BEGIN, because that statement says what the transaction is about.
func (l *LeaseTracker) record(s *shapeStats, c ShapeCounts) {
	if !s.isInTable {
		s = l.table.getOrInsert(s)
	}
	if !s.isControl {
		c.Waited += l.takeWait()
	}
	s.addCounts(l.Application, &c)
}

func (l *LeaseTracker) takeWait() (waited time.Duration) {
	waited, l.unrecordedWait = l.unrecordedWait, 0
	return waited
}

// CurrentShapeText returns the shape of the statements that the server is working on, or else the shape of the last statement. It returns
// "" if neither is known. A server answers a batch as a whole, so the result lists all statements of the batch.
func (l *LeaseTracker) CurrentShapeText() string {
	var texts []string
	size := 0
	fits := func(text string) bool {
		size += len(text) + len("; ")
		if size > MaxShapeTextBytes && texts != nil {
			return false
		}
		texts = append(texts, text)
		return true
	}
	if l.table == nil && len(l.text) > 0 {
		r := newStatementReader(l.text)
		for text := r.NextShapeText(r.isTruncated, MaxShapeTextBytes); text != "" && fits(text); {
			text = r.NextShapeText(r.isTruncated, MaxShapeTextBytes)
		}
	}
	for _, s := range l.pending[l.head:] {
		if s.kind >= stepQueryEnd && texts != nil {
			break
		}
		if s.shape != nil && !slices.Contains(texts, s.shape.text) && !fits(s.shape.text) {
			break
		}
	}
	if texts == nil && l.lastAnswered != nil {
		return l.lastAnswered.text
	}
	return strings.Join(texts, "; ")
}
