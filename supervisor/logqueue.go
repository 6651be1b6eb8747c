package supervisor

import (
	"bytes"
	"fmt"
	"io"
	"sync"
	"time"

	"fencepost/actors/frontend/client"
	"fencepost/internal/guard"
)

// LogQueue is a writer for log lines that a stalled pipe or disk cannot hold up, so event loops may use it. Lines are
// gathered for a moment and written together by one goroutine, so that a line costs a copy and not a thread's wake-up;
// what does not fit while the reader is slow is dropped and counted.
type LogQueue struct {
	out    io.Writer
	gather time.Duration
	wake   chan struct{}
	hurry  chan struct{} // ends the wait for logRoutine
	done   chan struct{}

	mu      sync.Mutex // guards the fields below; nothing is written while it is held
	lines   []byte
	spare   []byte
	dropped int
	closed  bool
	awake   bool // the goroutine will look at lines without being woken
	urgent  bool // lines may not wait for logRoutine

	// Of a prompt queue.
	written chan struct{} // closed when lines have been written; nil: no writer waits for them
	earned  time.Time     // when the waits so far are within logWaitShare
	stalled bool          // a wait has timed out, and no write has ended since
}

const (
	logGather = 20 * time.Millisecond
	// Lines on clients that come and go wait this long, unless another line follows or they fill logBatch. Each write wakes a thread.
	logRoutine = 250 * time.Millisecond
	logBatch   = 32 << 10
	logMax     = 4 << 20 // bytes waiting

	logWait      = 50 * time.Millisecond // the longest wait for one line, and the credit of an idle queue
	logWaitShare = 100                   // writers wait for one part in so many of the time
)

// NewLogQueue starts the goroutine, which Close ends.
func NewLogQueue(out io.Writer) *LogQueue { return newLogQueue(out, logGather) }

// NewPromptLogQueue is NewLogQueue for log_wait, and so for PgBouncer's scripts, which read the log right behind an event: Write waits for its line, within
// logWait and logWaitShare. Decision 0020.
func NewPromptLogQueue(out io.Writer) *LogQueue { return newLogQueue(out, 0) }

func newLogQueue(out io.Writer, gather time.Duration) *LogQueue {
	q := &LogQueue{out: out, gather: gather, wake: make(chan struct{}, 1), hurry: make(chan struct{}, 1), done: make(chan struct{})}
	guard.GoRestartOnPanic(nil, q.run)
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
	if !q.urgent && (len(q.lines) >= logBatch || !routine(line)) {
		q.urge()
	}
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

func routine(line []byte) bool {
	return bytes.HasSuffix(line, []byte(client.LogMsgLoggedIn+"\"}\n")) || bytes.HasSuffix(line, []byte(client.LogMsgDisconnected+"\"}\n"))
}

// urge is called with mu held.
func (q *LogQueue) urge() {
	q.urgent = true
	select {
	case q.hurry <- struct{}{}:
	default:
	}
}

// linger waits for more lines.
func (q *LogQueue) linger() {
	q.mu.Lock()
	closed := q.closed
	q.mu.Unlock()
	if closed || q.gather == 0 {
		return
	}
	select {
	case <-q.hurry:
		time.Sleep(q.gather)
	case <-time.After(logRoutine):
	}
}

func (q *LogQueue) run() {
	for range q.wake {
		guard.RunRestartOnPanic(nil, q.flush) // Nobody wakes this goroutine again before a flush has ended.
	}
	guard.LogPanicAndContinue(q.flush)
	close(q.done)
}

// flush waits a moment for more lines and writes them all.
func (q *LogQueue) flush() {
	for {
		q.linger()
		q.mu.Lock()
		lines, dropped, written := q.lines, q.dropped, q.written
		q.lines, q.dropped, q.written, q.urgent = q.spare[:0], 0, nil, false
		if len(lines) == 0 {
			if q.spare = lines; cap(q.lines)+cap(q.spare) > logBatch { // a crowd is over
				q.lines, q.spare = nil, nil
			}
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
	q.urge()
	q.mu.Unlock()
	if !was {
		close(q.wake)
	}
	<-q.done
	return nil
}
