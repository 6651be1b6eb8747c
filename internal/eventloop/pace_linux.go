package eventloop

import (
	"time"

	"fencepost/internal/monotime"
)

const (
	wakeCredit = 10 * time.Millisecond // of raw waiting, which costs about as much as one blocking wait
	parkCredit = 4 * time.Millisecond  // the same for a wait in Go's network poller
	busyCredit = 16 * wakeCredit       // a login or a short transaction alone stays below it
	maxCredit  = 20 * wakeCredit
)

// pace chooses how an Epoll loop waits. A busy loop keeps its processor and wakes every rawWait; a calm one gives it away for each wait.
// Each change from calm to busy makes Go's sysmon wake some 60 times, so changes are rare: a loop is busy from about 100 wake-ups a second
// on (250 if it parks), and calm again at most maxCredit after the last (docs/dev/decisions/0009-stop-the-world.md).
type pace struct {
	until monotime.Time // when the credit is used up
	busy  bool
}

// step accounts for the last wait, and reports whether the next one is raw.
func (p *pace) step(now monotime.Time, hadEvents, parks bool) (busy bool) {
	credit := max(p.until.Sub(now), 0)
	p.busy = credit >= busyCredit || p.busy && credit > 0
	switch {
	case hadEvents && parks:
		p.until = now.Add(min(credit+parkCredit, maxCredit))
	case hadEvents:
		p.until = now.Add(min(credit+wakeCredit, maxCredit))
	}
	return p.busy
}
