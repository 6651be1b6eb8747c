package frontend

import (
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/phase"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// TimeLimits are how long a client may take over what it does; 0 is no limit.
type TimeLimits struct {
	Query           time.Duration // query_timeout: from a request to its answer
	IdleTransaction time.Duration // idle_transaction_timeout: between two statements of a transaction
	Transaction     time.Duration // transaction_timeout
	Idle            time.Duration // client_idle_timeout: between transactions, without a server connection
	Notify          time.Duration // query_wait_notify: in the queue, before the client is told
}

const (
	// limitsPeriod is how often the sessions of a loop are looked at, if there are limits at all: no session has a timer of its own.
	limitsPeriod = 250 * time.Millisecond
	// cancelEffect is how long a statement that was cancelled for query_timeout may take to end. Then its session does.
	cancelEffect = 5 * time.Second
)

// watchLimits looks at all sessions now and again while the settings have any TimeLimits.
func (s *Sessions) watchLimits() {
	if !s.Deps.Settings.Load().TimeLimits {
		s.Loop.StopTimer(&s.limits)
		return
	}
	now := s.place.now()
	for f := s.first; f != nil; {
		next := f.next
		f.limit(now)
		f.endTurn()
		f = next
	}
	s.Loop.SetTimer(&s.limits, limitsPeriod)
}

// limit ends what takes too long. Sessions that hold a server connection between transactions are not idle in the sense of
// client_idle_timeout, as with PgBouncer.
func (f *Frontend) limit(now moment) {
	if f.phase == phase.Attaching && exceeds(now.Sub(f.connected), f.route.Query) && f.deps.Settings.Load().LikePgBouncer {
		f.fail(pgerr.QueryTimeout())
		return
	}
	if f.route == nil || f.startup != nil {
		return // a login has limits of its own
	}
	if f.sessions.suspended {
		return // the delay is ours
	}
	l := &f.route.TimeLimits
	took := now.Sub(f.requested)
	if f.phase == phase.Doomed || f.phase == phase.Idle && f.begun != backend.NoBegin {
		if e := l.limitBlock(now.Sub(f.txBegan), took); e != nil {
			f.fail(e)
		}
		return
	}
	switch f.phase {
	case phase.Idle:
		if f.requested == 0 {
			f.requested = now // it has just logged in
		} else if exceeds(took, l.Idle) {
			f.fail(pgerr.ClientIdleTimeout())
		}
	case phase.Waiting:
		switch {
		case exceeds(took, l.Query):
			f.takeBack(waitedInVain(f.route))
		case exceeds(took, l.Notify) && !f.timedOut:
			f.timedOut = true
			f.conn.Write(wire.AppendNotice(nil, pgerr.Queued()))
		}
	case phase.Active, phase.Asking:
		if exceeds(took, l.Query) && f.asked.on(replaying) && f.failover.pending() {
			f.refuse(pgerr.QueryTimeout())
		} else {
			f.limitHolder(now, l)
		}
	}
}

// limitBlock returns the error for a client that has been inside a block without a server, or idle there, for too long.
func (l *TimeLimits) limitBlock(inBlock, idle time.Duration) *pgerr.Error {
	switch {
	case exceeds(idle, l.IdleTransaction):
		return pgerr.IdleTransactionTimeout()
	case exceeds(inBlock, l.Transaction):
		return pgerr.TransactionTimeLimit()
	}
	return nil
}

// waitedInVain is the error for query_timeout in the queue. Where only an operator can give the shard a primary, the hint says how.
func waitedInVain(r *Route) *pgerr.Error {
	if v := r.Spec.Shard.View(); v.Elected == "" && v.Hint != "" {
		return pgerr.QueryTimeout().WithHint("Nothing was sent, so it is safe to retry. " + v.Hint)
	}
	return pgerr.QueryTimeout()
}

func exceeds(took, limit time.Duration) bool { return limit > 0 && took > limit }

// limitHolder is limit for a session that has a backend. A statement that takes too long is cancelled: then the server says what became
// of it, and the session goes on.
func (f *Frontend) limitHolder(now moment, l *TimeLimits) {
	t, running := &f.backend.Tracker, f.phase == phase.Active
	if running && t.Idle() {
		return
	}
	between := running && t.Answered()
	took := now.Sub(f.requested)
	switch {
	case running && exceeds(now.Sub(f.txBegan), l.Transaction):
		f.kill(pgerr.TransactionTimeLimit())
	case between && exceeds(took, l.IdleTransaction):
		f.kill(pgerr.IdleTransactionTimeout())
	case between || !exceeds(took, l.Query):
	case running && t.NeedsSync() && !f.backend.Flushed && !f.terminated && f.scanner.AtBoundary():
		f.backend.Flushed = true // perhaps nothing runs, and the server keeps its answers back
		f.backend.Write(flush)
	case f.deps.Settings.Load().LikePgBouncer:
		f.kill(pgerr.QueryNotCanceled().WithHint("The request took longer than query_timeout and is being cancelled."))
	case took > l.Query+cancelEffect:
		f.kill(pgerr.QueryNotCanceled())
	case running && !f.timedOut && !f.backend.Interrupting:
		f.timedOut = true
		f.about(f.deps.Log.Info()).Dur("query_timeout", l.Query).Msg("statement cancelled: it took longer than query_timeout")
		f.interrupt()
	}
}
