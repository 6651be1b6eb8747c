package backend

import (
	"context"
	"errors"
	"sync"
	"time"

	"fencepost/internal/guard"
	"fencepost/internal/sideconn"
)

// A cancel or a termination may need a short-lived side connection with the pool's login, which counts towards no pool's size. This file
// limits the number of those connections.

const (
	// sideConnsPerQueue is the number of connection slots that one queue has for each host. Each login takes at most one slot, so a single
	// login that hangs blocks no other.
	sideConnsPerQueue = 2
	// sideConnQueueCount is the number of queues in a process: one each for ServerCancelCoordinator, OrphanTerminator and the permission
	// check of package signalbackend. The queues share no slots, so that a burst of permission checks cannot delay the safety check before
	// a cancel, or the terminations that were requested.
	sideConnQueueCount = 3
	// MaxSideConnections is the maximum number of connections that all queues of a process together have to one host.
	MaxSideConnections = sideConnQueueCount * sideConnsPerQueue

	// sideConnSlotTimeout is how long a login waits for a free slot.
	sideConnSlotTimeout = 30 * time.Second
	// sideJobRetryDelay is the pause before the next connection with the same login, if some jobs need another try.
	sideJobRetryDelay = 500 * time.Millisecond
)

var errNoSideConnSlot = errors.New("other logins have kept the short connections to this host busy")

// sideConnQueue runs jobs on short-lived side connections. Jobs with the same login (a sideConnKey) share a connection if they arrive
// before it is established, so a burst of jobs costs about as much as one. The zero value is ready.
type sideConnQueue[Job any] struct {
	mu sync.Mutex // guards the maps and their values; nothing blocks while it is held
	// waiting has an entry for a login as long as a goroutine runs the jobs of that login.
	waiting     map[sideConnKey]*waitingJobs[Job]
	slotsByHost map[string]chan struct{} // a semaphore for each host
}

type sideConnKey struct{ host, addr, database, user string }

type waitingJobs[Job any] struct {
	// target comes from the newest job, because a reload may have changed the password.
	target Target
	jobs   []Job
}

// sideJobFunc runs jobs on conn. If no connection could be opened, it is called with the reason in err instead. It returns the jobs that
// need another try.
type sideJobFunc[Job any] func(ctx context.Context, conn *sideconn.Conn, err error, jobs []Job) (remaining []Job)

// add queues jobs for the login of t, and does not block. All calls for a queue must pass the same dialer and the same work function.
func (q *sideConnQueue[Job]) add(d Dialer, t Target, work sideJobFunc[Job], jobs ...Job) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.waiting == nil {
		q.waiting = map[sideConnKey]*waitingJobs[Job]{}
		q.slotsByHost = map[string]chan struct{}{}
	}
	if q.slotsByHost[t.Host] == nil {
		q.slotsByHost[t.Host] = make(chan struct{}, sideConnsPerQueue)
	}
	login, slots := sideConnKey{t.Host, t.Addr, t.Database, t.User}, q.slotsByHost[t.Host]
	if w := q.waiting[login]; w != nil {
		w.target = t
		w.jobs = append(w.jobs, jobs...)
		return
	}
	q.waiting[login] = &waitingJobs[Job]{t, jobs}
	guard.GoRestartOnPanic(nil, func() { q.runJobs(login, d, slots, work) })
}

// runJobs runs the waiting jobs of a login, with one connection for each batch. It returns when no job is left.
func (q *sideConnQueue[Job]) runJobs(login sideConnKey, d Dialer, slots chan struct{}, work sideJobFunc[Job]) {
	for t, isDue := q.nextTarget(login); isDue; t, isDue = q.nextTarget(login) {
		var remaining []Job
		withSideConn(d, t, slots, func(ctx context.Context, conn *sideconn.Conn, err error) {
			remaining = work(ctx, conn, err, q.takeJobs(login))
		})
		if len(remaining) > 0 {
			q.add(d, t, work, remaining...)
			time.Sleep(sideJobRetryDelay)
		}
	}
}

// nextTarget returns where and how to connect for the jobs that wait under the key login. If no job waits, it removes the key, and isDue is
// false.
func (q *sideConnQueue[Job]) nextTarget(login sideConnKey) (t Target, isDue bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	w := q.waiting[login]
	if len(w.jobs) == 0 {
		delete(q.waiting, login)
	}
	return w.target, len(w.jobs) > 0
}

func (q *sideConnQueue[Job]) takeJobs(login sideConnKey) (jobs []Job) {
	q.mu.Lock()
	defer q.mu.Unlock()
	w := q.waiting[login]
	jobs, w.jobs = w.jobs, nil
	return jobs
}

// withSideConn opens a short-lived connection outside the pools, once slots has room for it. It calls the function use exactly once, with
// the connection or an error. The login and that function share one time limit, which is t.Timeout plus cancelCheckTimeout.
func withSideConn(d Dialer, t Target, slots chan struct{}, use func(context.Context, *sideconn.Conn, error)) {
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	case <-time.After(sideConnSlotTimeout):
		use(context.Background(), nil, errNoSideConnSlot)
		return
	}
	ctx, stop := context.WithTimeout(context.Background(), t.Timeout+cancelCheckTimeout)
	defer stop()
	conn, err := guard.PanicToErrorWithResult(func() (*sideconn.Conn, error) { return OpenSideConn(ctx, d, t) })
	if err == nil {
		defer closeSideConn(conn)
	}
	use(ctx, conn, err)
}

// closeSideConn closes conn and waits for its server process to end, because the next login may need that connection slot on the server.
func closeSideConn(conn *sideconn.Conn) {
	ctx, stop := context.WithTimeout(context.Background(), cancelCheckTimeout)
	defer stop()
	conn.CloseAndWait(ctx)
}

// CoalescedQuery answers many concurrent callers with one query, which is sent only after each of them has called Get. Each CoalescedQuery
// has its own sideConnQueue, which sideConnQueueCount must include. The zero value is ready.
type CoalescedQuery[T any] struct {
	queue sideConnQueue[chan<- coalescedResult[T]]
}

type coalescedResult[T any] struct {
	value T
	err   error
}

// Get blocks until there is a result, or until ctx ends. All callers for a host must pass the same dialer and the same query.
func (s *CoalescedQuery[T]) Get(ctx context.Context, d Dialer, t Target, query func(context.Context, *sideconn.Conn) (T, error)) (none T, _ error) {
	work := func(ctx context.Context, conn *sideconn.Conn, err error, callers []chan<- coalescedResult[T]) []chan<- coalescedResult[T] {
		result := coalescedResult[T]{err: err}
		if err == nil {
			result.value, result.err = guard.PanicToErrorWithResult(func() (T, error) { return query(ctx, conn) })
		}
		for _, caller := range callers {
			caller <- result
		}
		return nil
	}
	answer := make(chan coalescedResult[T], 1)
	s.queue.add(d, t, work, answer)
	select {
	case result := <-answer:
		return result.value, result.err
	case <-ctx.Done():
		return none, ctx.Err()
	}
}
