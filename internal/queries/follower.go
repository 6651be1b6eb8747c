package queries

import (
	"slices"
	"strings"
	"time"

	"fencepost/internal/cacheline"
)

// Follower follows what the holder of a server connection sends (requests.go) and is answered (answers.go). All times are since one origin,
// the caller's. The zero value is ready for Begin.
//
// Answers are matched to statements by their order. Where that goes wrong only figures suffer, and only until the server is at rest.
type Follower struct {
	Began       time.Duration
	Application string // of the holder, who keeps it current

	table   *Table // nil: nothing is counted
	pool    Pool
	poolKey uint64
	seeded  *Table // whose poolKey that is

	open   []step // from head on: sent and not answered
	head   int
	last   *shape           // that was answered
	mark   time.Duration    // up to which time is booked
	waited time.Duration    // for the server connection, and not booked yet
	idles  bool             // with nothing open, time counts as idle in a transaction
	deaf   bool             // the server skips to the next Sync, or too much is open
	broken *BrokenStatement // see TakeBroken

	transaction transaction // as far as the server has answered

	requests
}

// step is something that the server is to answer.
type step struct {
	shape *shape // nil for an end, and for an empty statement
	kind  kind
}

type kind uint8

const (
	parse    kind = iota
	execute       // the first Execute of a portal
	fetch         // a further one
	part          // a statement of a Query
	queryEnd      // ReadyForQuery after a Query or FunctionCall
	batchEnd      // ReadyForQuery after a Sync
)

// maxOpen bounds the steps of a pipeline; keptOpen is the memory for them that stays.
const maxOpen, keptOpen = 1 << 17, 64

// SetPool names the pool of the next leases.
func (l *Follower) SetPool(p Pool) {
	if l.pool != p {
		l.pool, l.seeded = p, nil
	}
	if l.open == nil {
		l.open = cacheline.NewList[step]()
	}
}

// Begin starts a lease for which its holder has waited so long.
func (l *Follower) Begin(now, waited time.Duration) {
	l.Began, l.mark, l.waited = now, now, waited
	l.transaction = transaction{}
}

// BeginSending is told before each series of calls of Sent and SentWhole.
func (l *Follower) BeginSending(now time.Duration) {
	if l.head == len(l.open) {
		l.Settle(now)
	}
}

// Request is told before the messages to a server at rest. They are counted in t, if that is not nil.
func (l *Follower) Request(t *Table, now time.Duration) {
	l.Settle(now)
	if t != l.table {
		l.changeTable(t)
	}
	if t != nil && t != l.seeded {
		l.seeded, l.poolKey = t, t.keyOf(l.pool)
	}
	l.rest()
}

func (l *Follower) changeTable(t *Table) {
	l.table, l.last = t, nil
	l.requests.forget()
}

// rest forgets the open steps. Their memory keeps no more than keptOpen shapes from being freed.
func (l *Follower) rest() {
	if cap(l.open) > keptOpen {
		l.open = nil
	}
	l.open, l.head, l.deaf = l.open[:0], 0, false
}

// End ends the lease. A statement that is not answered by then counts as an error.
func (l *Follower) End(now time.Duration) {
	l.Settle(now)
	if len(l.open) > 0 || l.waited > 0 {
		l.bookLeftovers()
	}
	l.rest()
	l.requests.forget()
	l.last, l.idles = nil, false
}

func (l *Follower) bookLeftovers() {
	if s := l.running(); s != nil {
		l.book(s, Counts{Errors: 1, Waited: l.takeWait()})
	} else if l.last != nil && l.waited > 0 {
		l.book(l.last, Counts{Waited: l.takeWait()})
	}
}

// Settle books the time up to now, so that the table also shows what is not over.
func (l *Follower) Settle(now time.Duration) {
	if now != l.mark {
		l.bookTimeUpTo(now)
	}
}

func (l *Follower) bookTimeUpTo(now time.Duration) {
	took := now - l.mark
	l.mark = now
	if took < 0 {
		return
	}
	switch s := l.running(); {
	case s != nil:
		l.book(s, Counts{Server: took})
	case l.last != nil && l.head < len(l.open):
		l.book(l.last, Counts{Server: took})
	case l.last != nil && l.idles:
		l.book(l.last, Counts{Idle: took})
	}
}

// running is the statement that the server most likely works on; nil if none is open.
func (l *Follower) running() (first *shape) {
	for _, s := range l.open[l.head:] {
		switch {
		case s.kind >= queryEnd && first != nil:
			return first
		case s.shape == nil:
		case !s.shape.framing:
			return s.shape
		case first == nil:
			first = s.shape
		}
	}
	return first
}

// book adds to a shape. The wait goes to the first statement that says what the transaction is about.
func (l *Follower) book(s *shape, c Counts) {
	if !s.listed {
		s = l.table.list(s)
	}
	if !s.framing {
		c.Waited += l.takeWait()
	}
	s.book(l.Application, &c)
}

func (l *Follower) takeWait() (waited time.Duration) {
	waited, l.waited = l.waited, 0
	return waited
}

// Query is the shape of what the server works on, or else of the last statement; "" if that is not known. A server answers a batch as a
// whole, so all its statements are named.
func (l *Follower) Query() string {
	var texts []string
	size := 0
	fits := func(text string) bool {
		if size += len(text) + len("; "); size > MaxText && texts != nil {
			return false
		}
		texts = append(texts, text)
		return true
	}
	if l.table == nil && len(l.text) > 0 {
		r := read(l.text)
		for text := r.ShapeText(r.cut, MaxText); text != "" && fits(text); {
			text = r.ShapeText(r.cut, MaxText)
		}
	}
	for _, s := range l.open[l.head:] {
		if s.kind >= queryEnd && texts != nil {
			break
		}
		if s.shape != nil && !slices.Contains(texts, s.shape.text) && !fits(s.shape.text) {
			break
		}
	}
	if texts == nil && l.last != nil {
		return l.last.text
	}
	return strings.Join(texts, "; ")
}
