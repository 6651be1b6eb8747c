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

// CancelAckTimeout is how long a member may take to acknowledge that it has handled a forwarded cancel.
const CancelAckTimeout = 10 * time.Second

// maxPendingCancelsPerMember is how many cancels forwarded to one member may await their acknowledgement. A bound is needed because any
// client can send cancels, with any key, and need not stay connected.
const maxPendingCancelsPerMember = 512

// A member serves clients before it has met all other members, so a cancel with an unknown peer ID waits for that member to appear. Only a
// few cancels may wait, because each occupies one of the listener's slots for cancel requests.
const (
	earlyCancelWait = 2 * time.Second
	maxEarlyCancels = 128
)

// earlyCancel is a cancel that waits for a member with its peer ID to appear.
type earlyCancel struct {
	CancelFor
	until time.Time
}

// forwardCancel sends a cancel to the other members with its peer ID. If no such member is known, the cancel waits for one to appear,
// unless the peer ID is this member's own or maxEarlyCancels are waiting already.
func (f *fleet) forwardCancel(now time.Time, msg *CancelFor) {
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
	if f.sendCancelToKeyIssuers(now, cancel) {
		return
	}
	if awaitsReplies := msg.Answer != nil; awaitsReplies && f.meta.isAddressedBy(cancel.PeerID) {
		cancel.Done() // The sender was only checking that no other member has this member's peer ID, so this does not count as a dropped cancel.
		return
	}
	if f.meta.hasUsedPeerID(cancel.PeerID) || len(f.earlyCancels) >= maxEarlyCancels {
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
		} else if !f.sendCancelToKeyIssuers(now, early.CancelFor) {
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

// sendCancelToKeyIssuers sends a cancel to the other live members that have or had the cancel's peer ID. It returns false if there is none,
// or if the link is not open. Each recipient compares the whole key, so only the right client is affected.
func (f *fleet) sendCancelToKeyIssuers(now time.Time, cancel CancelFor) bool {
	issuers := f.roster.cancelKeyIssuers(cancel.PeerID)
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
	if to.cancels >= maxPendingCancelsPerMember || !f.sendWithRetry(to, outgoing, answered) {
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
		reply, _ := hex.DecodeString(strings.Join(slices.Concat(answer.Rows...), "")) // The consumer validates the reply.
		cancel.Answer(reply)
		done()
	}
	// The timer need not be set, because the next tick is never further away than this deadline.
	f.requests[id] = &request{waits: map[evidence.Boot]*Answer{to.Boot: answer}, deadline: now.Add(CancelAckTimeout), cancels: to, done: over}
}

// cancelArrived hands a cancel from another member to this process's cancel actor, and acknowledges it when that actor is done. The cancel
// is never forwarded again.
func (f *fleet) cancelArrived(ctx actor.Context, now time.Time, from *member, l *message) {
	e := &servedRequest{from: from, request: l.request, deadline: now.Add(CancelAckTimeout), cancel: true}
	if !f.meta.isAddressedBy(l.peerID) || f.attached.Cancels == nil {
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
