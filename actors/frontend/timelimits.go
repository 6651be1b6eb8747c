package frontend

import (
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/lane"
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
		limit(f, now)
		f = next
	}
	s.Loop.SetTimer(&s.limits, limitsPeriod)
}

// limit ends what takes too long. Sessions that hold a server connection between transactions are not idle in the sense of
// client_idle_timeout, as with PgBouncer.
func limit(f *Frontend, now moment) {
	if f.phase == attaching && exceeds(now.Sub(f.connected), f.route.Query) && f.deps.Settings.Load().LikePgBouncer {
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
	switch f.phase {
	case idle:
		if f.requested == 0 {
			f.requested = now // it has just logged in
		} else if exceeds(took, l.Idle) {
			f.fail(pgerr.ClientIdleTimeout())
		}
	case doomed:
		if exceeds(took, l.IdleTransaction) {
			f.fail(pgerr.IdleTransactionTimeout())
		} else if exceeds(now.Sub(f.txBegan), l.Transaction) {
			f.fail(pgerr.TransactionTimeLimit())
		}
	case waiting:
		switch {
		case exceeds(took, l.Query):
			f.takeBack()
			f.refuse(waitedInVain(f))
		case exceeds(took, l.Notify) && !f.timedOut:
			f.timedOut = true
			f.conn.Write(wire.AppendNotice(nil, pgerr.Queued()))
		}
	case replaying:
		if exceeds(took, l.Query) && f.failover.pending() {
			f.refuse(pgerr.QueryTimeout())
		} else {
			limitHolder(f, now, l)
		}
	case active, applyingParams, inspecting, moving:
		limitHolder(f, now, l)
	}
}

// waitedInVain is the error for query_timeout in the queue. Where only an operator can give the shard a primary, the hint says how.
func waitedInVain(f *Frontend) *pgerr.Error {
	if v := f.route.Spec.Shard.View(); v.Elected == "" && v.Hint != "" {
		return pgerr.QueryTimeout().WithHint("Nothing was sent, so it is safe to retry. " + v.Hint)
	}
	return pgerr.QueryTimeout()
}

func exceeds(took, limit time.Duration) bool { return limit > 0 && took > limit }

// limitHolder is limit for a session that has a backend. A statement that takes too long is cancelled: then the server says what became
// of it, and the session goes on.
func limitHolder(f *Frontend, now moment, l *TimeLimits) {
	t, running := &f.backend.Tracker, f.phase == active
	if running && t.Idle() {
		return
	}
	between := running && t.Answered()
	took := now.Sub(f.requested)
	switch {
	case running && exceeds(now.Sub(f.txBegan), l.Transaction):
		overtime(f, pgerr.TransactionTimeLimit())
	case between && exceeds(took, l.IdleTransaction):
		overtime(f, pgerr.IdleTransactionTimeout())
	case between || !exceeds(took, l.Query):
	case running && t.NeedsSync() && !f.backend.Flushed && !f.terminated && f.scanner.AtBoundary():
		f.backend.Flushed = true // perhaps nothing runs, and the server keeps its answers back
		f.backend.Write(flush)
	case f.deps.Settings.Load().LikePgBouncer:
		overtime(f, pgerr.QueryNotCanceled().WithHint("The request took longer than query_timeout and is being cancelled."))
	case took > l.Query+cancelEffect:
		overtime(f, pgerr.QueryNotCanceled())
	case running && !f.timedOut && !f.backend.Interrupting:
		f.timedOut = true
		f.deps.Log.Info().Uint64("client", f.id).Str("user", f.user).Str("database", f.database).Dur("query_timeout", l.Query).Msg("statement cancelled: it took longer than query_timeout")
		interrupt(f)
	}
}

// interrupt cancels what runs, for query_timeout. The client's further requests wait until the cancel has arrived: it could hit their commit.
func interrupt(f *Frontend) {
	b := f.backend
	b.Interrupting = true
	holds := func() bool { return f.backend == b && f.phase != ended }
	f.cancelBackend(&backend.Cancel{
		MayCommit: mayHaveCommitted(f, f.phase),
		Spared: func() {
			if holds() {
				overtime(f, pgerr.CommitWaits())
			}
		},
		Done: func() {
			switch {
			case holds() && b.Spoiled(): // it may arrive at any time
				overtime(f, pgerr.QueryNotCanceled())
			case holds():
				b.Interrupting = false
				fallthrough
			case f.phase == idle:
				f.conn.Resume()
			}
		},
	})
}

// overtime ends a session whose backend is to be had again soon, whatever runs there.
func overtime(f *Frontend, e *pgerr.Error) {
	f.checkin.Cancel = true
	f.fail(e)
}

// takeBack ends the wait for a backend. A grant that crosses it is given back.
func (f *Frontend) takeBack() {
	f.root.Send(f.lane, &lane.Abandon{Checkout: f.checkout})
	f.checkout = nil
	f.req++
}
