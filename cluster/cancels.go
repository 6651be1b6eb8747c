package cluster

import (
	"encoding/hex"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/cluster/evidence"
)

// CancelWait is how long the member that a cancel is for may take to say that it has been dealt with.
const CancelWait = 10 * time.Second

// maxCancels is how many cancels for one member may wait for that. Any client can send them, with any key, and need not stay.
const maxCancels = 512

// A member serves clients before it has met all others, so a cancel with an unknown number waits for its member to appear. Only a few
// may wait, because each takes one of the listener's places for cancel requests.
const (
	earlyCancelWait = 2 * time.Second
	maxEarlyCancels = 128
)

// earlyCancel is a cancel that waits for a member with its number.
type earlyCancel struct {
	CancelFor
	until time.Time
}

// cancelFor passes a cancel on, or keeps it until its member is known.
func (f *fleet) cancelFor(now time.Time, msg *CancelFor) {
	cancel := *msg
	if cancel.Done == nil {
		cancel.Done = func() {}
	}
	if cancel.Answer == nil {
		cancel.Answer = func([]byte) {}
	}
	if len(cancel.Key) == 0 || f.closing {
		f.dropCancel(cancel)
		return
	}
	if f.sendToIssuers(now, cancel) {
		return
	}
	if awaitsReplies := msg.Answer != nil; awaitsReplies && f.meta.hasIssued(cancel.PeerID) {
		cancel.Done() // The sender has only made sure that no other member has its number, so nothing is lost.
		return
	}
	if f.meta.hasIssued(cancel.PeerID) || len(f.earlyCancels) >= maxEarlyCancels {
		f.dropCancel(cancel)
		return
	}
	f.earlyCancels = append(f.earlyCancels, earlyCancel{cancel, now.Add(earlyCancelWait)})
}

func (f *fleet) dropCancel(cancel CancelFor) {
	f.counts.cancelsUnknown++
	cancel.Done()
}

// retryEarlyCancels drops the cancels that have waited too long, and sends those whose member has appeared.
func (f *fleet) retryEarlyCancels(now time.Time) {
	waiting := f.earlyCancels
	f.earlyCancels = nil
	for _, early := range waiting {
		if !now.Before(early.until) {
			f.dropCancel(early.CancelFor)
		} else if !f.sendToIssuers(now, early.CancelFor) {
			f.earlyCancels = append(f.earlyCancels, early)
		}
	}
}

// earlyCancelDeadline is when the oldest waiting cancel is dropped. It is zero if none waits.
func (f *fleet) earlyCancelDeadline() time.Time {
	if len(f.earlyCancels) == 0 {
		return time.Time{}
	}
	return f.earlyCancels[0].until
}

func (f *fleet) abandonEarlyCancels() {
	for _, early := range f.earlyCancels {
		f.dropCancel(early.CancelFor)
	}
	f.earlyCancels = nil
}

// sendToIssuers sends a cancel to every member that has or had its number, and returns false if there is none. Each of them compares
// the whole key, so only the right client is affected.
func (f *fleet) sendToIssuers(now time.Time, cancel CancelFor) bool {
	issuers := f.roster.issuers(cancel.PeerID)
	if len(issuers) == 0 || f.link == nil {
		return false
	}
	unanswered := len(issuers)
	for _, to := range issuers {
		f.sendCancel(now, to, cancel, func() {
			unanswered--
			if unanswered == 0 {
				cancel.Done()
			}
		})
	}
	return true
}

// sendCancel sends a cancel to one member. The actor calls done once, when the member has answered or will not answer.
func (f *fleet) sendCancel(now time.Time, to *member, cancel CancelFor, done func()) {
	f.requestID++
	id := f.requestID
	answered := make(chan struct{})
	outgoing := &message{kind: cancelMessage, request: id, peerID: cancel.PeerID, key: slices.Clone(cancel.Key)}
	if to.cancels >= maxCancels || !f.sendWithRetry(to, outgoing, answered) {
		f.counts.cancelsRefused++
		f.counts.dropped++
		cancel.Answer(nil)
		done()
		return
	}
	f.counts.cancelsSent++
	to.cancels++
	answer := &Answer{}
	over := func() {
		close(answered)
		reply, _ := hex.DecodeString(strings.Join(slices.Concat(answer.Rows...), "")) // The receiver checks what it gets.
		cancel.Answer(reply)
		done()
	}
	// The timer need not be set, because the next tick is never further away than this deadline.
	f.requests[id] = &request{waits: map[evidence.Boot]*Answer{to.Boot: answer}, deadline: now.Add(CancelWait), cancels: to, done: over}
}

// cancelArrived gives a cancel to the process's own; it is never passed on.
func (f *fleet) cancelArrived(ctx actor.Context, now time.Time, from *member, l *message) {
	e := &servedRequest{from: from, request: l.request, deadline: now.Add(CancelWait), cancel: true}
	if !f.meta.hasIssued(l.peerID) || f.attached.Cancels == nil {
		f.counts.cancelsUnknown++
		f.respond(e, &OperationDone{})
		return
	}
	if len(f.served) >= maxServed {
		f.counts.cancelsRefused++
		f.respond(e, &OperationDone{})
		return
	}
	f.counts.cancelsReceived++
	f.requestID++
	id, root, self := f.requestID, ctx.ActorSystem().Root, ctx.Self()
	f.served[id] = e
	result := &OperationDone{ID: id}
	answer := func(reply []byte) { result.Rows = [][]string{{hex.EncodeToString(reply)}} } // Rows must be valid text.
	done := func() { root.Send(self, result) }
	ctx.Send(f.attached.Cancels, &CancelFor{PeerID: l.peerID, Key: l.key, Answer: answer, Done: sync.OnceFunc(done)})
}
