package eventloop

import "runtime/debug"

// run is the loop's goroutine, owned by the group and ended by Group.Stop.
func (l *loop) run() {
	for !l.takeTurns() {
	}
	for !l.finish() {
	}
	close(l.ended)
}

// takeTurns goes round until the loop is to end, and then reports true. A turn is: events, timers, ready connections, wait. When
// something panics, the next call takes the turn up where it was left, because each step removes itself from its list before it runs.
func (l *loop) takeTurns() (over bool) {
	defer l.recovered()
	for {
		if l.hasWork() {
			l.runTasks()
		}
		if l.isStopping() {
			return true
		}
		l.handleEvents()
		if l.hasDueTimer() {
			l.fireTimers()
		}
		if l.readyAt < len(l.ready) {
			l.runReady()
		}
		l.wait()
	}
}

// handleEvents handles the events of the last wait. A single one needs no batch.
func (l *loop) handleEvents() {
	if l.arrived > 1 {
		l.batch.run(l)
		return
	}
	if c, ev := l.poll.next(); c != nil {
		l.event(c, ev)
	}
}

func (l *loop) wait() {
	mayBlock := l.readyAt == len(l.ready) && l.at == len(l.queue) && l.handoff.to == nil
	if mayBlock {
		l.waiting.Store(true)
		l.sleeping.Store(true)
		mayBlock = !l.hasTasks() && !l.isStopping()
	}
	l.count.Waits++
	l.arrived = l.poll.wait(mayBlock)
	l.sleeping.Store(false)
	l.readClock()
	l.waiting.Store(false)
}

func (l *loop) hasTasks() bool { return l.posted.Load() != l.taken }

func (l *loop) isStopping() bool { return l.stopping.Load() }

// drain runs tasks until none is left. In a seeded run each task is a step of its own and nothing happens here.
func (l *loop) drain() {
	if l.hasWork() {
		l.runTasks()
	}
}

func (l *loop) hasWork() bool { return l.handoff.to != nil || l.at < len(l.queue) || l.hasTasks() }

func (l *loop) runTasks() {
	if l.sim != nil {
		return
	}
	for range drainLimit {
		if l.handoff.to != nil {
			l.deliverHandoff()
			continue
		}
		if l.at == len(l.queue) && !(l.hasTasks() && l.refill()) {
			return
		}
		t := l.queue[l.at]
		l.queue[l.at] = task{}
		l.at++
		l.runTask(t)
	}
}

func (l *loop) runTask(t task) {
	if t.mb != nil {
		t.mb.run()
	} else {
		t.fn()
	}
}

// refill swaps the two task slices.
func (l *loop) refill() bool {
	spare := l.queue[:0]
	l.mu.Lock()
	if len(l.in) == 0 {
		l.mu.Unlock()
		return false
	}
	if cap(spare) > 1024 && len(l.in) < cap(spare)/8 {
		spare = nil // grown by a burst that is over
	}
	l.queue, l.in, l.at, l.taken = l.in, spare, 0, l.posted.Load()
	l.mu.Unlock()
	return true
}

// recovered is deferred around every turn and step: it turns a panic in somebody's code into that somebody's failure.
func (l *loop) recovered() {
	reason := recover()
	if reason == nil {
		return
	}
	stack := debug.Stack()
	l.count.Panics++
	o := l.owner
	l.owner, l.running = owner{}, nil
	if o.c != nil {
		o.mb = o.c.mb
	}
	if o.mb == nil || !o.mb.fail(reason, o.message, stack) {
		if o.c != nil {
			o.c.Close()
		}
		if o.sock != nil {
			o.sock.Close()
		}
		l.panicked(reason, stack)
	}
	if c := l.active; c != nil { // its event was not worked off
		l.active = nil
		l.settle(c)
		if c.due() {
			l.wantTurn(c)
		}
	}
}

func (l *loop) panicked(reason any, stack []byte) {
	if l.opt.Panicked != nil {
		l.opt.Panicked(reason, stack)
	}
}

// finish runs what was accepted before the end and closes everything. It reports false if it has to be called again
// because something panicked.
func (l *loop) finish() (done bool) {
	defer l.recovered()
	for l.handoff.to != nil || l.at < len(l.queue) || l.refill() || !l.seal() {
		if l.handoff.to != nil {
			l.deliverHandoff()
			continue
		}
		if l.at == len(l.queue) {
			continue // posted while we looked
		}
		if l.surplus++; l.surplus == stopLimit {
			l.seal()
		}
		t := l.queue[l.at]
		l.queue[l.at] = task{}
		l.at++
		l.runTask(t)
	}
	for len(l.acceptors) > 0 {
		l.acceptors[0].Close()
	}
	for len(l.conns) > 0 {
		l.conns[len(l.conns)-1].Close()
	}
	l.publish()
	l.poll.close()
	l.batch.closeBatcher()
	return true
}

// seal makes Post refuse from now on, unless a task was accepted meanwhile that must run first. After stopLimit tasks it
// does so in any case: what was accepted until then still runs, but nothing can keep the loop from ending.
func (l *loop) seal() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopped = l.stopped || len(l.in) == 0 || l.surplus >= stopLimit
	return l.stopped && len(l.in) == 0
}
