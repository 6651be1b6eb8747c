package backend

import (
	"errors"
	"time"

	"fencepost/internal/guard"
	"fencepost/internal/reads"
	"fencepost/internal/wire"
)

// This file ends a read for which a standby stands in. It takes both a close and a cancel. A cancel does not end an idle transaction, nor
// a server process that is blocked in a write to its socket. A close does not end a statement that computes or waits for a lock.

// YieldCause is why such a read must end. The zero value is none.
type YieldCause uint8

// The causes.
const (
	BlocksReplay YieldCause = iota + 1
	Stranded
	PrimaryLost
)

var yieldErrors = [...]error{
	BlocksReplay: errors.New("its read may hold up the standby's replay"),
	Stranded:     errors.New("its read waits for a lock that only the standby has"),
	PrimaryLost:  errors.New("the primary was lost during its fresh read"),
}

const (
	// maxYieldBytes bounds the rest of a row that is read for a client that takes no more. After a longer one its session ends.
	maxYieldBytes = 16 << 20
	// finalCancels is how many cancels are sent, because a server ignores one that arrives between two messages of a request.
	finalCancels = 3
)

// StandsInSince returns when the standby got the read that it serves in place of the primary, even if its client has left. It reports
// false if there is none.
func (b *Backend) StandsInSince() (time.Time, bool) {
	isInUse := b.phase == held || b.phase == left || b.phase == cleaning
	return b.holding.standIn.since, isInUse && b.standsIn()
}

// Yielded says why the connection was closed for a Yield. It is 0 if it was not.
func (b *Backend) Yielded() YieldCause { return b.holding.standIn.yielded }

func (b *Backend) yield(m *Yield) {
	since, standsIn := b.StandsInSince()
	isSameRead := standsIn && since.Equal(m.Began)
	if !isSameRead || b.conversation.Idle() || b.Yielded() != 0 {
		return
	}
	if b.phase == held && !b.holding.standIn.client.MayYield() {
		return
	}
	b.holding.standIn.yielded = m.Cause
	b.holding.standIn.refusal = Refusal{Reason: reads.Conflict}
	if b.phase != held || b.conversation.AtBoundary() {
		b.end(true, yieldErrors[m.Cause])
		return
	}
	// The client has a part of a message, and could not read an error now. The cancel makes the server send the rest from its buffer.
	b.holding.rules |= yieldRule
	b.holding.standIn.yieldedAt = b.conversation.BytesPassed()
	b.cancelForGood()
	b.conn.Resume()
}

// hasFinishedYielding reports whether the message that was incomplete at a Yield has ended, or is too long to wait for.
func (b *Backend) hasFinishedYielding() bool {
	if b.Yielded() == 0 {
		return false
	}
	return b.AtBoundary() || b.conversation.BytesPassed()-b.holding.standIn.yieldedAt > maxYieldBytes
}

// cancelForGood cancels the read on a connection that nobody will use again, so it needs no cancel lease. Its goroutine ends after
// finalCancels, or at the first that fails.
func (b *Backend) cancelForGood() {
	standIn := &b.holding.standIn
	mayRun := b.conversation.Outstanding() > 0 && !standIn.isStopped
	if !mayRun || b.writes || len(b.login.Secret) == 0 { // On an elected server, a cancel could hit a commit.
		return
	}
	standIn.isStopped = true
	deps, to := b.deps, b.cancelTarget()
	key := wire.CancelKey{PID: b.login.PID, Secret: b.login.Secret}
	limit := deps.CancelLimit()
	deps.Cancels.Add(1)
	guard.Go(guard.LogOnly, func() {
		defer deps.Cancels.Add(-1)
		for i := range finalCancels {
			<-time.After(time.Duration(i) * firstCancelRetry)
			if deps.Dialer.Cancel(to, key, limit).Err != nil {
				return
			}
		}
	})
}
