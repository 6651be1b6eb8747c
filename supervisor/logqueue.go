package supervisor

import (
	"fmt"
	"io"
	"sync"
	"time"
)

// LogQueue is a writer for log lines that a stalled pipe or disk cannot hold up, so event loops may use it. Lines are
// gathered for a moment and written together by one goroutine, so that a line costs a copy and not a thread's wake-up;
// what does not fit while the reader is slow is dropped and counted.
type LogQueue struct {
	out    io.Writer
	gather time.Duration
	wake   chan struct{}
	done   chan struct{}

	mu      sync.Mutex // guards the fields below; nothing is written while it is held
	lines   []byte
	spare   []byte
	dropped int
	closed  bool
	awake   bool // the goroutine will look at lines without being woken

	// Of a prompt queue.
	written chan struct{} // closed when lines have been written; nil: no writer waits for them
	earned  time.Time     // when the waits so far are within logWaitShare
	stalled bool          // a wait has timed out, and no write has ended since
}

const (
	logGather = 20 * time.Millisecond
	logMax    = 4 << 20 // bytes waiting

	logWait      = 50 * time.Millisecond // the longest wait for one line, and the credit of an idle queue
	logWaitShare = 100                   // writers wait for one part in so many of the time
)

// NewLogQueue starts the goroutine, which Close ends.
func NewLogQueue(out io.Writer) *LogQueue { return newLogQueue(out, logGather) }

// NewPromptLogQueue is NewLogQueue for PgBouncer's scripts, which read the log right behind an event: Write waits for its line, within
// logWait and logWaitShare. Decision 0020.
func NewPromptLogQueue(out io.Writer) *LogQueue { return newLogQueue(out, 0) }

func newLogQueue(out io.Writer, gather time.Duration) *LogQueue {
	q := &LogQueue{out: out, gather: gather, wake: make(chan struct{}, 1), done: make(chan struct{})}
	go q.run()
	return q
}

// Write queues one line. It always reports success.
func (q *LogQueue) Write(line []byte) (int, error) {
	q.mu.Lock()
	if q.closed || len(q.lines)+len(line) > logMax {
		q.dropped++
		q.mu.Unlock()
		return len(line), nil
	}
	q.lines = append(q.lines, line...)
	if !q.awake {
		q.awake = true
		q.wake <- struct{}{} // has room: the last one was taken before awake was cleared
	}
	if q.gather == 0 && !q.stalled && time.Until(q.earned) < logWait*logWaitShare {
		q.await()
	}
	q.mu.Unlock()
	return len(line), nil
}

// await releases mu until the queued lines are written or logWait is over.
func (q *LogQueue) await() {
	if q.written == nil {
		q.written = make(chan struct{})
	}
	written, began := q.written, time.Now()
	q.mu.Unlock()
	select {
	case <-written:
	case <-time.After(logWait):
	}
	q.mu.Lock()
	select {
	case <-written:
	default:
		q.stalled = true
	}
	q.earned = began.Add(max(q.earned.Sub(began), 0) + min(time.Since(began), logWait)*logWaitShare)
}

func (q *LogQueue) run() {
	defer close(q.done)
	for range q.wake {
		q.flush()
	}
	q.flush()
}

// flush waits a moment for more lines and writes them all.
func (q *LogQueue) flush() {
	for {
		q.mu.Lock()
		closed := q.closed
		q.mu.Unlock()
		if !closed {
			time.Sleep(q.gather)
		}
		q.mu.Lock()
		lines, dropped, written := q.lines, q.dropped, q.written
		q.lines, q.dropped, q.written = q.spare[:0], 0, nil
		if len(lines) == 0 {
			q.spare = lines
			q.awake = false
			q.mu.Unlock()
			return
		}
		q.spare = nil
		q.mu.Unlock()
		if dropped > 0 {
			lines = fmt.Appendf(lines, `{"level":"warn","dropped":%d,"message":"log lines dropped: the reader is slow"}`+"\n", dropped)
		}
		_, _ = q.out.Write(lines) // where logs cannot be written nothing can be said of it
		q.mu.Lock()
		if q.stalled = false; written != nil {
			close(written)
		}
		if cap(lines) <= 1<<20 {
			q.spare = lines
		}
		q.mu.Unlock()
	}
}

// Close writes what is queued and ends the goroutine. Lines written later are dropped.
func (q *LogQueue) Close() error {
	q.mu.Lock()
	was := q.closed
	q.closed = true
	q.mu.Unlock()
	if !was {
		close(q.wake)
	}
	<-q.done
	return nil
}
