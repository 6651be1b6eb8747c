package cleanup

import (
	"errors"
	"time"
)

// This file ends the request that a client has left running. It is the first step of a cleanup.

const (
	// FirstCancelRetryDelay is the time after which a statement that has not ended is cancelled again. The delay doubles with each retry.
	// Retries are needed because a server ignores a cancel that arrives before it has begun the statement.
	FirstCancelRetryDelay = 100 * time.Millisecond
	// leavePoolAfter is how long a request that must not be cancelled keeps its place in the pool.
	leavePoolAfter = time.Second
	// maxSafetyCheckInterval limits the growing pause between two safety checks of a request that was unsafe to cancel.
	maxSafetyCheckInterval = 30 * time.Second
)

var errMayCommit = errors.New("its commit may wait for a synchronous standby")

// abandonedRequest is the state of the attempts to end a request that a client has left running.
type abandonedRequest struct {
	// mustCancel says that the request is to be cancelled. If isUrgent is set too, the connection is closed when a safety check forbids the
	// cancel.
	mustCancel, isUrgent bool
	// isCancelUnsafe says that a safety check has forbidden the cancel.
	isCancelUnsafe bool
	// isOutsidePool says that Connection.LeavePool was called.
	isOutsidePool bool
	// cancelDeadline is when the Cleaner stops retrying cancels and closes the connection. isPastCancelDeadline sets it if it is zero, and
	// leaveRunning clears it.
	cancelDeadline time.Time
	// retryDelay is the time until the next cancel or check.
	retryDelay time.Duration
}

// isLeftRunning reports whether the request is left to finish by itself.
func (r *abandonedRequest) isLeftRunning() bool { return !r.mustCancel || r.isCancelUnsafe }

// isPastCancelDeadline reports whether cancelDeadline has passed. If there is no deadline yet, it first sets one, limit from now.
func (r *abandonedRequest) isPastCancelDeadline(now time.Time, limit time.Duration) bool {
	if r.cancelDeadline.IsZero() {
		r.cancelDeadline = now.Add(limit)
		r.retryDelay = FirstCancelRetryDelay
	}
	return !now.Before(r.cancelDeadline)
}

// SetTerminating says whether Fencepost is trying to terminate the server process. Meanwhile the Cleaner postpones its own cancels.
func (c *Cleaner) SetTerminating(awaits bool) { c.isTerminating = awaits }

// IsTerminating reports whether Fencepost is trying to terminate the server process, as SetTerminating has recorded it.
func (c *Cleaner) IsTerminating() bool { return c.isTerminating }

// beginCancels sends the first cancel, or starts the safety check that must precede it. That check finds out whether a cancel could expose
// a commit that no synchronous standby has. Both are postponed while the server process is being terminated, or if a standby's answer was
// left unread.
func (c *Cleaner) beginCancels() {
	switch {
	case c.isTerminating || c.run.AnswerIsHeld: // An answer that the gate holds back has usually arrived completely, and is only unread.
		c.cancelTimer.Set(FirstCancelRetryDelay)
	case c.run.Unanswered.MayCommit && c.run.ChecksBeforeCancel:
		c.checkThenCancel(FirstCancelRetryDelay) // The check is delayed, because most requests end sooner than a check would.
	default:
		c.cancelAndScheduleRetry()
	}
}

// onCancelTimer makes the next attempt to cancel the abandoned request. If the request may commit, it first checks that a cancel is safe
// (CancelSafetyCheckParams). It postpones the attempt while a cancel, such a check or a termination of the server process is under way. If the
// request must not be cancelled, or a check has forbidden the cancel, the connection leaves the pool.
func (c *Cleaner) onCancelTimer() {
	if !c.run.request.mustCancel {
		c.finishOutsidePool()
		return
	}
	if c.run.request.isCancelUnsafe {
		c.leavePool()
	}
	switch cancels := c.deps.Cancels; {
	case cancels.InFlight() > 0 || cancels.IsSafetyCheckRunning() || c.isTerminating:
		c.cancelTimer.Set(FirstCancelRetryDelay)
	case c.run.Unanswered.MayCommit:
		c.checkThenCancel(0)
	default:
		c.cancelAndScheduleRetry()
	}
}

// finishOutsidePool lets a request that commits in several steps finish outside the pool. No time limit applies, because nobody would be
// notified that the request was left half done.
func (c *Cleaner) finishOutsidePool() {
	c.leavePool()
	if !c.run.request.isOutsidePool {
		c.cancelTimer.Set(leavePoolAfter)
	}
}

// cancelAndScheduleRetry sends a cancel and schedules the next one. After cancelDeadline it sends a last cancel and closes the connection.
// The last cancel is needed because closing the socket alone would not end the statement.
func (c *Cleaner) cancelAndScheduleRetry() {
	request := &c.run.request
	if request.isPastCancelDeadline(c.deps.Clock.Now(), c.run.cancelTimeout) {
		c.deps.Connection.Cancel()
		c.deps.Connection.CloseUncleanable(errNotIdleInTime)
		return
	}
	c.cancelTimer.Set(request.retryDelay)
	request.retryDelay *= 2
	c.deps.Connection.Cancel()
}

// OnCancelEnded is called whenever a cancel for the connection is no longer in flight, whoever has sent it.
func (c *Cleaner) OnCancelEnded() {
	if c.run.step == 0 {
		return
	}
	if request := &c.run.request; !request.cancelDeadline.IsZero() && c.cancelTimer.Armed() {
		c.cancelTimer.Set(request.retryDelay / 2) // The pause counts from now, because the answer to this cancel may be on its way.
	}
	c.takeNextStep()
}

// StopWaitingForRequest stops waiting for the last client's request. The request is cancelled, or the connection is closed if a cancel is unsafe.
func (c *Cleaner) StopWaitingForRequest() {
	if !c.isDrainingRequest() {
		return
	}
	request := &c.run.request
	request.mustCancel = true
	request.isUrgent = true
	if request.isCancelUnsafe {
		c.deps.Cancels.AbandonSafetyCheck() // The running check may wait a long time for its login.
	}
	c.cancelTimer.Set(FirstCancelRetryDelay)
}

// isDrainingRequest reports whether a cleanup waits for a request of the last client.
func (c *Cleaner) isDrainingRequest() bool {
	return c.run.step == draining && c.deps.Conversation.PendingCount() > 0
}

func (c *Cleaner) checkThenCancel(delay time.Duration) {
	request, unanswered := &c.run.request, &c.run.Unanswered
	check := CancelSafetyCheckParams{
		Delay:      delay,
		Access:     unanswered.Access,
		IsTimedOut: !unanswered.Deadline.IsZero() && !c.deps.Clock.Now().Add(delay).Before(unanswered.Deadline),
		// Once a cancel was found unsafe, the connection leaves the pool, so nobody waits for the verdict. The check may then take longer,
		// or slow logins would keep the request from ever being cancelled.
		MayOutlastSlowLogin: request.isCancelUnsafe && !request.isUrgent,
	}
	askedInRun := c.runCount
	c.deps.Connection.CheckBeforeCancel(check, func(verdict CancelVerdict) {
		if c.runCount == askedInRun && c.isDrainingRequest() {
			c.onCancelVerdict(verdict)
		}
	})
}

func (c *Cleaner) onCancelVerdict(verdict CancelVerdict) {
	request := &c.run.request
	switch {
	case verdict == StaleVerdict && request.isPastCancelDeadline(c.deps.Clock.Now(), c.run.cancelTimeout):
		// The statements of this pipeline end sooner than a safety check does, so none is ever cancelled. The server will find the socket
		// closed when it sends its next answer.
		c.deps.Connection.CloseUncleanable(errNotIdleInTime)
	case verdict == StaleVerdict:
		c.cancelTimer.Set(FirstCancelRetryDelay)
	case verdict == MayCancel:
		c.cancelAndScheduleRetry()
	case request.isUrgent:
		c.deps.Connection.CloseUncleanable(errMayCommit)
	default:
		c.leaveRunning()
	}
}

// leaveRunning lets a request continue after a safety check has forbidden its cancel, and schedules another check. The verdict can change:
// synchronous_standby_names may be cleared, a full server may accept the check's login later, and query_timeout applies as if the client
// had stayed.
func (c *Cleaner) leaveRunning() {
	request := &c.run.request
	request.isCancelUnsafe = true
	request.cancelDeadline = time.Time{}
	request.retryDelay = min(max(2*request.retryDelay, leavePoolAfter), maxSafetyCheckInterval)
	pause := request.retryDelay
	if untilTimeout := c.run.Unanswered.Deadline.Sub(c.deps.Clock.Now()); untilTimeout > 0 {
		pause = min(pause, untilTimeout)
	}
	c.cancelTimer.Set(pause)
}

// leavePool gives the connection's place in the pool to other clients, because nobody knows how long the request will take. The connection
// stays open until the request ends, so that PAUSE and SWITCHOVER can wait for the request.
func (c *Cleaner) leavePool() {
	request := &c.run.request
	if request.isOutsidePool || c.deps.Connection.Queued() > 0 { // The lane decides what happens to bytes that have not reached the server yet.
		return
	}
	request.isOutsidePool = true
	c.run.closesAfterDrain = true
	c.deps.Connection.LeavePool(request.isCancelUnsafe)
}
