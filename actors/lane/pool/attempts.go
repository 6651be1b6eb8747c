package pool

import (
	"time"

	"fencepost/internal/monotime"
)

// Answer is what a server said to a login that failed.
type Answer uint8

// The answers.
const (
	NoAnswer Answer = iota // nothing, or that it is starting or stopping: it is worth waiting for
	Busy                   // an error that may be over at the next attempt
	Denied                 // an error that waiting does not change
	NotAsked               // nothing, because no client needed the login and the password was withheld
	Crowded                // that it is full, while other pools have connections there that may make way
)

const (
	// firstRetry is the wait after the first failed connect; it doubles up to Config.RetryMax.
	firstRetry = 100 * time.Millisecond
	// setbackMax bounds the wait after backends that were of no use: the server can be reached, and may become of use at any moment.
	setbackMax = time.Second
	// busyEnough is how many attempts in a row a server answers with Busy before its waiters are refused.
	busyEnough = 2
	// crowdedEnough is how many attempts may fail before Crowded counts as Busy. A closed connection keeps its place for a moment.
	crowdedEnough = 3
	// busyRetry is the wait for a busy server's next attempt: long enough for a burst to pass, short enough for who waits.
	busyRetry = 500 * time.Millisecond
	// sessionPatience is how long a waiter of a pool of sessions hopes for the end of one, while the server denies new logins.
	sessionPatience = time.Second
)

// attempts is what came of the last connects, and when the next may be.
type attempts struct {
	next     monotime.Time // none before this
	failures int           // failed in a row; those that failed together count once
	refused  int           // … to which the server answered with an error: from busyEnough on, waiters are refused
	denied   bool          // … that waiting does not change
	setbacks int           // backends that were of no use after they had been opened, since one was
	// nextSpare is when backends may again be opened ahead of demand. A waiter does not wait for it.
	nextSpare monotime.Time
}

func (a *attempts) due(now monotime.Time) bool { return now >= a.next }

// doubtful reports whether what is opened next may be of no use.
func (a *attempts) doubtful() bool { return a.failures+a.setbacks > 0 }

func (a *attempts) failed(now monotime.Time, retryMax time.Duration, said Answer) {
	if said == Crowded {
		said = Busy
		if a.failures < crowdedEnough {
			said = NoAnswer
		}
	}
	first := a.due(now)
	if first {
		a.next = now.Add(backOff(a.failures, retryMax))
		if said == Busy {
			a.next = now.Add(busyRetry)
		}
		a.failures++
	}
	switch {
	case said == NoAnswer:
		a.refused, a.denied = 0, false
	case said == Denied:
		a.refused, a.denied = busyEnough, true
	case first:
		a.refused++
	}
}

// withheld notes a login that has not asked the server. Waiters would make the pool repeat it at once.
func (a *attempts) withheld(now monotime.Time, retryMax time.Duration, hasWaiters bool) {
	a.nextSpare = now.Add(max(retryMax, setbackMax))
	if hasWaiters {
		a.next = max(a.next, now.Add(setbackMax))
	}
}

func (a *attempts) succeeded() {
	a.nextSpare = 0
	if a.failures, a.refused = 0, 0; a.setbacks == 0 {
		a.next = 0
	}
}

func (a *attempts) setback(now monotime.Time, retryMax time.Duration) {
	if a.due(now) {
		a.next = now.Add(min(backOff(a.setbacks, retryMax), setbackMax))
		a.setbacks++
	}
}

func backOff(before int, most time.Duration) time.Duration {
	wait := firstRetry << min(before, 20)
	if most > 0 {
		wait = min(wait, most)
	}
	return wait
}

// Refuses reports whether the server has turned the last logins away and no connection is open that may become free: until
// the next attempt no client needs to wait.
func (m *Machine) Refuses(now monotime.Time) bool {
	return m.attempts.refused >= busyEnough && !m.attempts.due(now) && !m.paused && m.Failing()
}

// turnAway refuses who waits for a server that refuses.
func (m *Machine) turnAway(now monotime.Time) {
	if m.attempts.refused < busyEnough || m.waiters.n == 0 {
		return
	}
	all := m.Refuses(now)
	for w := m.waiters.first; w != nil; {
		next := w.next
		if all || m.attempts.denied && m.cfg.Sessions && !m.paused && now.Sub(w.Enqueued) >= sessionPatience {
			m.waiters.remove(w)
			m.emit(Effect{Kind: Refuse, Waiter: w, Why: WhyRefused})
		}
		w = next
	}
}
