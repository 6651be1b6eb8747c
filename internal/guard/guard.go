// Package guard is the only way in which Fencepost starts a goroutine or recovers from a panic.
//
// A panic is logged and counted where it is caught. It then goes to whoever depends on the work:
//
//	Go, AfterFunc, AfterDone   to the Owner; for an actor's goroutine that is strategy.Owner
//	Group                      to the goroutine that waits for the group
//	Run, Call, Get             to the caller, as a value
//	Contain                    to nobody: the caller goes on
//	Loop                       to nobody: the function runs again
//
// Guarded code must release its locks and sockets with defer.
package guard

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// Owner is told of a panic, on the goroutine that had it and after the deferred calls. It answers those who wait for the work.
type Owner func(*Panic)

// LogOnly is the Owner of work that nobody waits for, or whose deferred calls have already given the answer.
func LogOnly(*Panic) {}

// Go runs work on a new goroutine.
func Go(owner Owner, work func()) {
	go owner.Run(work)
}

// AfterFunc is time.AfterFunc with an owner.
func AfterFunc(owner Owner, d time.Duration, work func()) *time.Timer {
	return time.AfterFunc(d, func() { owner.Run(work) })
}

// AfterDone is context.AfterFunc with an owner.
func AfterDone(ctx context.Context, owner Owner, work func()) (stop func() bool) {
	return context.AfterFunc(ctx, func() { owner.Run(work) })
}

// Run runs work on the caller's goroutine, and hands a panic to the owner.
func (o Owner) Run(work func()) {
	if p := Run(work); p != nil {
		Contain(func() { o(p) }) // A panic of the owner itself can only be logged.
	}
}

// Run runs work on the caller's goroutine. It returns nil unless work panics.
func Run(work func()) (p *Panic) {
	defer func() {
		if reason := recover(); reason != nil {
			p = Caught(reason)
		}
	}()
	work()
	return nil
}

// Call runs work on the caller's goroutine. It returns the error of work, or a *Panic.
func Call(work func() error) (err error) {
	if p := Run(func() { err = work() }); p != nil {
		return p
	}
	return err
}

// Get is Call for work with a result.
func Get[T any](work func() (T, error)) (result T, err error) {
	if p := Run(func() { result, err = work() }); p != nil {
		return result, p
	}
	return result, err
}

// Contain is Run for a caller that goes on in the same way after a panic.
func Contain(work func()) { _ = Run(work) }

// Locked runs work with a lock held, which a panic does not leave locked.
func Locked(mu *sync.Mutex, work func()) {
	mu.Lock()
	defer mu.Unlock()
	work()
}

// Loop runs work on a new goroutine until it returns. After a panic it runs work again, with a Backoff, unless done is closed.
// done may be nil.
func Loop(done <-chan struct{}, work func()) {
	go Repeat(done, work)
}

// Repeat is Loop on the caller's goroutine.
func Repeat(done <-chan struct{}, work func()) {
	var backoff Backoff
	for Run(work) != nil {
		select {
		case <-done:
			return
		case <-time.After(backoff.Next(time.Now())):
		}
	}
}

// Group is a sync.WaitGroup whose goroutines belong to the one that waits. Use it for work that ends by itself, because a panic is
// passed on only when all have ended. The zero value is ready.
type Group struct {
	running sync.WaitGroup
	first   atomic.Pointer[Panic]
}

// Go runs work on a new goroutine.
func (g *Group) Go(work func()) {
	g.running.Go(func() { g.first.CompareAndSwap(nil, Run(work)) })
}

// Wait blocks until all goroutines have ended. If one has panicked, Wait panics in its place, so that nobody uses half a result.
func (g *Group) Wait() {
	g.running.Wait()
	if p := g.first.Swap(nil); p != nil {
		panic(p)
	}
}
