package cluster

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/cluster/evidence"
	"fencepost/cluster/fleetorders"
)

// PauseLease is how long each heartbeat of a switchover makes a member's writes wait.
const PauseLease = fleetorders.SwitchoverTTL

// request is an operation that members are asked for.
type request struct {
	waits    map[evidence.Boot]*Answer
	answers  []*Answer
	deadline time.Time
	reply    chan<- OperationResult
	cancels  *member    // it is a cancel for this member
	done     func()     // of a cancel
	settings *member    // it asked for the settings of this member only
	asked    uint64     // the digest of those settings
	rows     [][]string // of the pages that have arrived
}

// servedRequest is an operation that this member is asked for.
type servedRequest struct {
	from     *member
	request  uint64
	deadline time.Time
	cancel   bool
	digest   []byte // of the asker's roll; nil if it sent none
}

const (
	defaultTimeout = 10 * time.Second
	maxServed      = 1024
)

func (f *fleet) operate(ctx actor.Context, now time.Time, msg *Operate) {
	timeout := cmp.Or(max(msg.Timeout, 0), defaultTimeout)
	f.requestID++
	id := f.requestID
	r := &request{waits: make(map[evidence.Boot]*Answer), deadline: now.Add(timeout), reply: msg.Reply}
	f.requests[id] = r
	asked := slices.DeleteFunc(f.roster.sorted(), func(m *member) bool { return m.state != Alive || m.farewell })
	digest := f.rosterDigest()
	for _, m := range asked { // before a member can answer
		a := &Answer{Member: m.Member, Boot: m.Boot, Address: m.node.addr.String(), IsSelf: m.self}
		r.answers = append(r.answers, a)
		r.waits[m.Boot] = a
	}
	for _, m := range asked {
		switch l := (&message{kind: requestMessage, request: id, left: timeout, verb: msg.Verb, args: msg.Args, tail: digest}); {
		case m.self:
			f.serve(ctx, now, m, l)
		case f.post(m, l) == nil:
			f.recordAnswer(id, m.Boot, "the request could not be sent", nil)
		}
	}
	f.finish(id)
	f.arm(now)
}

// serve has this member's Operations do something.
func (f *fleet) serve(ctx actor.Context, now time.Time, from *member, l *message) {
	if f.attached.Operations == nil || len(f.served) >= maxServed {
		f.respond(&servedRequest{from: from, request: l.request}, &OperationDone{Err: "the member cannot do that now"})
		return
	}
	f.requestID++
	e := &servedRequest{from: from, request: l.request, deadline: now.Add(min(l.left, time.Hour)), digest: l.tail}
	f.served[f.requestID] = e
	ctx.Send(f.attached.Operations, &Operation{ID: f.requestID, Verb: l.verb, Args: l.args, From: from.Member,
		Deadline: e.deadline, Reply: ctx.Self()})
}

func (f *fleet) requestArrived(ctx actor.Context, now time.Time, from *member, l *message) {
	f.counts.requests++
	if l.verb != settingsVerb {
		f.serve(ctx, now, from, l)
		return
	}
	page := cmp.Or(strings.Join(l.args, ""), "0")
	f.respond(&servedRequest{from: from, request: l.request}, &OperationDone{Rows: f.comparableSettingsRows(from, f.settingsPages[page])})
}

func (f *fleet) operationDone(now time.Time, msg *OperationDone) {
	if msg.Paused {
		f.store.paused.Store(new(now.Add(PauseLease)))
	}
	e := f.served[msg.ID]
	if e == nil {
		f.counts.late++
		return
	}
	delete(f.served, msg.ID)
	f.respond(e, msg)
}

func (f *fleet) respond(e *servedRequest, msg *OperationDone) {
	if e.from.self {
		f.recordAnswer(e.request, e.from.Boot, msg.Err, msg.Rows)
		f.finish(e.request)
		return
	}
	l := &message{kind: answerMessage, request: e.request, err: msg.Err, rows: msg.Rows}
	if e.digest != nil && !bytes.HasPrefix(e.digest, f.rosterDigest()) {
		l.tail = f.store.annex(time.Now())
	}
	if _, err := l.encode(); err != nil {
		l.err, l.rows = "it was done, but the answer is too long", nil
		l.tail = nil
	}
	if message := f.post(e.from, l); message != nil && e.cancel {
		f.link.sendPacket(packet{message, []node{e.from.node}}) // as a datagram, too: it is waited for
	}
}

func (f *fleet) answerArrived(from *member, l *message) {
	if r := f.requests[l.request]; r != nil && r.settings == from {
		f.settingsPageArrived(l.request, l.rows)
		return
	}
	f.recordAnswer(l.request, from.Boot, l.err, l.rows)
	f.finish(l.request)
}

// recordAnswer records a member's answer to a request.
func (f *fleet) recordAnswer(id uint64, b evidence.Boot, err string, rows [][]string) {
	r := f.requests[id]
	if r == nil || r.waits[b] == nil {
		f.counts.late++
		return
	}
	r.waits[b].Err, r.waits[b].Rows = err, rows
	delete(r.waits, b)
}

// finish answers a request when every answer is there.
func (f *fleet) finish(id uint64) {
	r := f.requests[id]
	if r == nil || len(r.waits) > 0 || r.settings != nil {
		return
	}
	delete(f.requests, id) // late answers find no request, so the caller gets exactly one result
	if r.cancels != nil {  // a cancel has no result; its end frees a place below maxPendingCancelsPerMember
		r.cancels.cancels--
		r.done()
		return
	}
	var result OperationResult
	for _, a := range r.answers {
		result.Answers = append(result.Answers, *a)
	}
	answer(r.reply, result)
}

func (f *fleet) undelivered(msg *undelivered) {
	f.counts.undelivered++
	f.journal.noteAs(zerolog.WarnLevel, "a message to a member could not be sent", msg.err.Error(), lateMessagesText, "")
	if msg.request != 0 {
		f.recordAnswer(msg.request, msg.to, "the member cannot be reached", nil)
		f.finish(msg.request)
	}
}

// forsake ends the wait for a member that is gone.
func (f *fleet) forsake(m *member) {
	for _, id := range slices.Sorted(maps.Keys(f.requests)) {
		if r := f.requests[id]; r.waits[m.Boot] != nil {
			f.recordAnswer(id, m.Boot, "the member is gone", nil)
			f.finish(id)
		} else if r.settings == m {
			delete(f.requests, id)
		}
	}
}

func (f *fleet) firstDeadline() (first time.Time) {
	for _, r := range f.requests {
		if first.IsZero() || r.deadline.Before(first) {
			first = r.deadline
		}
	}
	return first
}

func (f *fleet) expireRequests(now time.Time) {
	for _, id := range slices.Sorted(maps.Keys(f.requests)) {
		if r := f.requests[id]; !now.Before(r.deadline) {
			f.failRequest(id, r, "no answer in time")
		}
	}
	maps.DeleteFunc(f.served, func(_ uint64, e *servedRequest) bool { return now.After(e.deadline) })
}

func (f *fleet) failRequest(id uint64, r *request, why string) {
	if r.settings != nil {
		r.settings.asked = 0 // again at the next occasion
		delete(f.requests, id)
		return
	}
	for _, b := range slices.SortedFunc(maps.Keys(r.waits), func(a, b evidence.Boot) int { return slices.Compare(a[:], b[:]) }) {
		f.recordAnswer(id, b, why, nil)
	}
	f.finish(id)
}

// abandonRequests answers all requests under way, because this member leaves.
func (f *fleet) abandonRequests() {
	f.abandonEarlyCancels()
	for _, id := range slices.Sorted(maps.Keys(f.requests)) {
		f.failRequest(id, f.requests[id], "this member is leaving the fleet")
	}
}
