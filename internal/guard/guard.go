// Package guard is the only way in which Fencepost starts a goroutine or recovers from a panic. The exception is that the event loops call
// recover themselves (see RecordPanic).
//
// A panic is logged and counted where it is caught. It then goes to whoever depends on the work:
//
//	Go, AfterFunc, AfterContextDone      to the PanicHandler; an actor's goroutine uses supervision.PanicForwarder
//	Group                                to the goroutine that waits for the group
//	CatchPanic, PanicToError             to the caller, as a value
//	LogPanicAndContinue                  to nobody: the caller continues
//	GoRestartOnPanic, RunRestartOnPanic  to nobody: the function runs again
//
// Guarded code must release its locks and sockets with defer.
package guard

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// PanicHandler is called after a panic, on the goroutine that panicked and after the deferred calls have run. Its job is to answer whoever
// waits for the failed work.
type PanicHandler func(*Panic)

// LogOnly is the PanicHandler for work that nobody waits for, or whose deferred calls have already sent the answer.
func LogOnly(*Panic) {}

// Go runs work on a new goroutine, and passes a panic to the PanicHandler.
func Go(onPanic PanicHandler, work func()) {
	go onPanic.Run(work)
}

// AfterFunc is like time.AfterFunc, but passes a panic of work to the PanicHandler.
func AfterFunc(onPanic PanicHandler, d time.Duration, work func()) *time.Timer {
	return time.AfterFunc(d, func() { onPanic.Run(work) })
}

// AfterContextDone is like context.AfterFunc, but passes a panic of work to the PanicHandler.
func AfterContextDone(ctx context.Context, onPanic PanicHandler, work func()) (stop func() bool) {
	return context.AfterFunc(ctx, func() { onPanic.Run(work) })
}

// Run runs work on the caller's goroutine, and passes a panic to the handler.
func (o PanicHandler) Run(work func()) {
	if p := CatchPanic(work); p != nil {
		LogPanicAndContinue(func() { o(p) }) // A panic of the handler itself can only be logged.
	}
}

// CatchPanic runs work on the caller's goroutine. It returns nil unless work panics.
func CatchPanic(work func()) (p *Panic) {
	defer func() {
		if reason := recover(); reason != nil {
			p = RecordPanic(reason)
		}
	}()
	work()
	return nil
}

// PanicToError runs work on the caller's goroutine. It returns the error of work, or a *Panic.
func PanicToError(work func() error) (err error) {
	if p := CatchPanic(func() { err = work() }); p != nil {
		return p
	}
	return err
}

// PanicToErrorWithResult is like PanicToError, for work that also returns a result.
func PanicToErrorWithResult[T any](work func() (T, error)) (result T, err error) {
	if p := CatchPanic(func() { result, err = work() }); p != nil {
		return result, p
	}
	return result, err
}

// LogPanicAndContinue runs work on the caller's goroutine, and only logs and counts a panic. It is for a caller that continues in the same
// way whether or not work has panicked.
func LogPanicAndContinue(work func()) { _ = CatchPanic(work) }

// WithLock runs work with mu held, and unlocks mu even if work panics.
func WithLock(mu *sync.Mutex, work func()) {
	mu.Lock()
	defer mu.Unlock()
	work()
}

// GoRestartOnPanic runs work on a new goroutine until work returns. After a panic it waits as RestartBackoff prescribes and runs work
// again, unless the channel done is closed. That channel may be nil.
func GoRestartOnPanic(done <-chan struct{}, work func()) {
	go RunRestartOnPanic(done, work)
}

// RunRestartOnPanic is like GoRestartOnPanic, but runs on the caller's goroutine.
func RunRestartOnPanic(done <-chan struct{}, work func()) {
	var backoff RestartBackoff
	for CatchPanic(work) != nil {
		select {
		case <-done:
			return
		case <-time.After(backoff.NextDelay(time.Now())):
		}
	}
}

// Group is a sync.WaitGroup that passes a panic of its goroutines to the caller of Wait. Use it only for work that ends by itself, because
// a panic is passed on only when all the goroutines have ended. The zero value is ready to use.
type Group struct {
	running    sync.WaitGroup
	firstPanic atomic.Pointer[Panic]
}

// Go runs work on a new goroutine.
func (g *Group) Go(work func()) {
	g.running.Go(func() { g.firstPanic.CompareAndSwap(nil, CatchPanic(work)) })
}

// Wait blocks until all goroutines have ended. If any of them has panicked, Wait panics too, so that the caller cannot use a partial
// result.
func (g *Group) Wait() {
	g.running.Wait()
	if p := g.firstPanic.Swap(nil); p != nil {
		panic(p)
	}
}
