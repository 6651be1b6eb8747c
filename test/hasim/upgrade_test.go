package hasim

import (
	"encoding/json"
	"time"

	"fencepost/actors/shard"
)

// After an upgrade two processes serve clients on one machine. The old one lingers until the history ends. If either is restarted,
// that is one more upgrade.

// shareEvery is the supervisor's.
const shareEvery = 250 * time.Millisecond

func (w *process) upgradeDuringFault() {
	w.in(w.upTo(pick(w.rand, time.Second, 6*time.Second)), func() { w.members[w.place].upgrade() })
	w.in(time.Second, func() { w.eitherProcess().memorableFault() })
	w.in(time.Second+w.upTo(5*time.Second), func() { w.eitherProcess().disturbUpgrade() })
	w.last(9 * time.Second)
}

// eitherProcess is one of those that are on this one's machine now.
func (w *process) eitherProcess() *process {
	p := w.members[w.place]
	if q := p.sibling(); q != nil {
		return pick(w.rand, p, q)
	}
	return p
}

func (w *process) disturbUpgrade() {
	switch w.rand.IntN(6) {
	case 0:
		w.commandAnyTime()
	case 1:
		w.standStill()
	case 2: // The machine reboots, so only the file that both have written is left.
		if q := w.sibling(); q != nil {
			q.restartWith(w.plan.files)
		}
		w.restartWith(w.plan.files)
	}
}

// upgrade starts a successor beside this process, unless a machine has two processes already.
func (w *process) upgrade() {
	if len(w.members) > w.plan.members || w.dead.Load() {
		return
	}
	p := w.newProcess(len(w.members))
	p.machine = w.machine
	w.mu.Lock()
	w.members = append(w.members, p)
	w.mu.Unlock()
	p.joinSibling()
	p.start()
	p.trace("event", "started beside the process at place %d", w.place)
}

// sibling is the other living process on the machine, or nil.
func (w *process) sibling() *process {
	for _, q := range w.others() {
		if q.machine == w.machine {
			return q
		}
	}
	return nil
}

// joinSibling gives a process that has not started what the other one on its machine knows, and begins their exchange.
func (w *process) joinSibling() {
	q := w.sibling()
	if q == nil {
		return
	}
	if !q.frozen.Load() {
		w.inherit(q, 0)
		w.shard.InheritMatchingRecords(q.knowledge())
		w.oracle.offered(w.shard.SharedRecord().Record)
	}
	w.keepSharing(q)
}

func (w *process) keepSharing(with *process) {
	time.AfterFunc(shareEvery, func() {
		w.later(0, func() {
			if !w.over.Load() && !w.dead.Load() && !with.dead.Load() {
				w.share()
				w.keepSharing(with)
			}
		})
	})
}

// share is one exchange of records. A frozen process finds the question when it wakes, and has not answered. A step.
func (w *process) share() {
	q := w.sibling()
	if q == nil || w.frozen.Load() || w.off(noSharing) {
		return
	}
	q.learnFrom(w)
	if !q.frozen.Load() {
		w.learnFrom(q)
	}
}

func (w *process) learnFrom(q *process) {
	for _, r := range w.shard.SharedRecord().RecordsOfSameShard(q.knowledge()) {
		w.system.Root.Send(w.shardPID, &shard.Learn{Record: r})
	}
}

// knowledge is what another process receives from this one.
func (w *process) knowledge() (received []shard.SharedRecord) {
	text, err := json.Marshal([]shard.SharedRecord{w.shard.SharedRecord()})
	if err == nil {
		err = json.Unmarshal(text, &received)
	}
	if err != nil {
		w.problem("its knowledge does not pass as JSON: %v", err)
	}
	return received
}

// shareAfterCommand is what the console does once the shard has answered FORGET or ACCEPT.
func (w *process) shareAfterCommand(message any) {
	switch message.(type) {
	case *shard.Forget, *shard.Accept:
		if w.sibling() != nil {
			w.later(0, w.share)
		}
	}
}

// isRejectedBySibling reports whether a write went to a server that has lost at the machine's other process, which has had time to say so.
func (w *process) isRejectedBySibling(c written) bool {
	q := w.sibling()
	if q == nil || q.frozen.Load() {
		return false
	}
	q.oracle.mu.Lock()
	defer q.oracle.mu.Unlock()
	w.mu.Lock()
	defer w.mu.Unlock()
	lost := q.oracle.copies.lost[c.on.addr]
	// Either process lifts the bar when its own last primary follows the copy.
	isLifted := w.nowFollows(q.oracle.copies.primary, c.on) || w.nowFollows(w.formerPrimary, c.on)
	hasLost := lost.Timeline == c.timeline && w.answerer(lost) == c.on && !isLifted
	wasTold := c.sent.Sub(later(lost.Answered, w.meeting(q))) > contact
	return hasLost && wasTold && !w.somebodySaidSo(c.on, lost.Answered)
}
