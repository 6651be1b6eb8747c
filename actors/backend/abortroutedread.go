package backend

import (
	"errors"
	"time"

	"fencepost/internal/reads"
)

// This file aborts a routed read, which is a read that a standby serves in place of the primary. An abort needs both a close and a cancel.
// A cancel does not end an idle transaction, nor a server process that is blocked in a write to its socket. A close does not end a
// statement that computes or waits for a lock.

// ReasonToAbortRead says why a routed read, which a standby serves in place of the primary, must be aborted. The zero value means no abort.
type ReasonToAbortRead uint8

// The reasons for aborting a routed read. readAbortErrors describes each.
const (
	BlocksWALReplay ReasonToAbortRead = iota + 1
	WaitsForStandbyOnlyLock
	PrimaryLost
)

var readAbortErrors = [...]error{
	BlocksWALReplay:         errors.New("its read may hold up the standby's replay"),
	WaitsForStandbyOnlyLock: errors.New("its read waits for a lock that only the standby has"),
	PrimaryLost:             errors.New("the primary was lost during its fresh read"),
}

// maxAbortDrainBytes limits how much of an unfinished row an abort still reads from the server, even if the client accepts no more output.
// If the rest of the row is longer, the client's session ends.
const maxAbortDrainBytes = 16 << 20

// RoutedReadStart returns when the standby began to serve the current routed read, even if the read's client has left. It returns false if
// the backend serves no routed read.
func (b *Backend) RoutedReadStart() (time.Time, bool) {
	isInUse := b.phase == held || b.phase == left || b.phase == cleaning
	return b.holding.routedRead.startedAt, isInUse && b.servesRoutedRead()
}

// ReadAbortCause returns why the read that this standby served in place of the primary was aborted, or 0 if it was not. The cause comes
// from the lane's Yield message. After an abort the connection is closed, either at once or when isAbortDrainDone is true.
func (b *Backend) ReadAbortCause() ReasonToAbortRead { return b.holding.routedRead.abortCause }

// abortRoutedRead aborts the read that this standby serves in place of the primary, as the lane's message m demands. It does nothing if the
// read that m refers to has ended or is already aborted, or if the holder cannot give up the connection now.
func (b *Backend) abortRoutedRead(m *Yield) {
	since, isRoutedRead := b.RoutedReadStart()
	isSameRead := isRoutedRead && since.Equal(m.Began)
	if !isSameRead || b.conversation.Idle() || b.ReadAbortCause() != 0 {
		return
	}
	if b.phase == held && !b.holding.routedRead.client.MayAbortRead() {
		return
	}
	b.holding.routedRead.abortCause = m.Cause
	b.holding.routedRead.lastError = StandbyError{FallbackReason: reads.RecoveryConflict}
	if b.phase != held || b.conversation.AtMessageBoundary() {
		b.end(true, readAbortErrors[m.Cause])
		return
	}
	// The client has received part of a message, so it could not parse an error now. The cancel makes the server send the rest of the
	// message from its buffer.
	b.holding.gateRules |= abortReadRule
	b.holding.routedRead.abortedAtByte = b.conversation.BytesConsumed()
	b.cancelReadBeforeClose()
	b.conn.Resume()
}

// isAbortDrainDone reports whether the connection of an aborted read can be closed now. That is the case when the message that was
// incomplete at the abort has ended, or has exceeded maxAbortDrainBytes.
func (b *Backend) isAbortDrainDone() bool {
	if b.ReadAbortCause() == 0 {
		return false
	}
	return b.AtBoundary() || b.conversation.BytesConsumed()-b.holding.routedRead.abortedAtByte > maxAbortDrainBytes
}

// cancelReadBeforeClose cancels the read that this standby serves in place of the primary, if it may still be running. The connection must
// not be used again.
func (b *Backend) cancelReadBeforeClose() {
	read := &b.holding.routedRead
	mayRun := b.conversation.PendingCount() > 0 && !read.needsNoCancel
	if !mayRun || b.writes || len(b.login.Secret) == 0 { // On an elected server, a cancel could hit a commit.
		return
	}
	read.needsNoCancel = true
	b.Cancels.cancelBeforeClose(b.serverProcess())
}
