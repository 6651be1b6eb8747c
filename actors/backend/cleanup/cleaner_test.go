package cleanup

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"fencepost/actors/backend/receipt"
	"fencepost/actors/backend/serversession"
	"fencepost/internal/conversation"
	"fencepost/internal/wire"
)

// rig plays the backend, its cancels and its clock. It notes what the server and the pool see.
type rig struct {
	t       *testing.T
	cleaner Cleaner
	server  conversation.Conversation
	session serversession.State
	events  []string

	now      time.Time
	timers   []*timer
	inFlight int
	spoiled  bool
	verdict  func(CancelVerdict)
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, now: time.Unix(1e9, 0)}
	r.server.Reset()
	r.session.Init(serversession.DefaultTrackedParams, serversession.LoginInfo{})
	r.cleaner.Bind(Deps{Connection: r, Cancels: r, Clock: r, Conversation: &r.server, Session: &r.session, Receipts: new(receipt.Exchanger)})
	return r
}

func (r *rig) note(event string) { r.events = append(r.events, event) }

func (r *rig) Write(messages []byte) {
	for m := range wire.Messages(messages) {
		if m.Type == wire.MsgQuery {
			r.note(strings.TrimSuffix(string(m.Body), "\x00"))
		} else {
			r.note(string(m.Type))
		}
	}
}

func (r *rig) Cancel() {
	r.inFlight++
	r.note("cancel")
}

func (r *rig) CheckBeforeCancel(_ CancelSafetyCheckParams, then func(CancelVerdict)) {
	r.verdict = then
	r.note("check")
}

func (r *rig) Close(error, bool) {
	r.cleaner.Stop()
	r.note("close")
}

func (r *rig) CloseUncleanable(why error) { r.Close(why, false) }
func (r *rig) LeavePool(bool)             { r.note("leave pool") }
func (r *rig) OnCleaned()                 { r.note("cleaned") }
func (r *rig) Queued() int                { return 0 }
func (r *rig) InFlight() int              { return r.inFlight }
func (r *rig) HasUnconfirmedCancel() bool { return r.spoiled }
func (r *rig) IsSafetyCheckRunning() bool { return r.verdict != nil }
func (r *rig) AbandonSafetyCheck()        { r.verdict = nil }
func (r *rig) Now() time.Time             { return r.now }

type timer struct {
	r    *rig
	fire func()
	due  time.Time
}

func (r *rig) NewTimer(fire func()) Timer {
	t := &timer{r: r, fire: fire}
	r.timers = append(r.timers, t)
	return t
}

func (t *timer) Set(after time.Duration) { t.due = t.r.now.Add(after) }
func (t *timer) Stop()                   { t.due = time.Time{} }
func (t *timer) Armed() bool             { return !t.due.IsZero() }

func (r *rig) wait(d time.Duration) {
	for end := r.now.Add(d); r.now.Before(end); {
		r.now = r.now.Add(10 * time.Millisecond)
		for _, t := range r.timers {
			if t.Armed() && !t.due.After(r.now) {
				t.Stop()
				t.fire()
			}
		}
	}
}

// answer ends the oldest query with this transaction status.
func (r *rig) answer(status byte, hasError bool) {
	r.t.Helper()
	if !r.server.NoteReadyForQuery(status) {
		r.t.Fatal("no query waits for an answer")
	}
	r.cleaner.OnAnswers(AnswerSummary{HasReadyForQuery: true, HasError: hasError})
}

func (r *rig) endCancel() {
	r.inFlight--
	r.cleaner.OnCancelEnded()
}

func (r *rig) endCheck(verdict CancelVerdict) {
	then := r.verdict
	r.verdict = nil
	then(verdict)
}

// expect compares the events since its last call.
func (r *rig) expect(want ...string) {
	r.t.Helper()
	if fmt.Sprintf("%q", r.events) != fmt.Sprintf("%q", want) {
		r.t.Fatalf("got %q, want %q", r.events, want)
	}
	r.events = nil
}

// leaveRunning begins the cleanup after a client that has left a query running.
func (r *rig) leaveRunning(situation ConnState) {
	r.server.NoteSent(wire.MsgQuery)
	situation.CancelsOnDisconnect = true
	situation.ChecksBeforeCancel = true
	r.cleaner.Start(Options{ResetQuery: "DISCARD ALL", CancelTimeout: time.Second}, situation)
}

func TestNothingRunsOnTheConnectionWhileACancelIsInFlight(t *testing.T) {
	r := newRig(t)
	r.leaveRunning(ConnState{})
	r.expect("cancel")
	r.answer(wire.TxFailed, true)
	r.wait(time.Minute)
	r.expect()
	r.endCancel()
	r.expect("ROLLBACK")
	r.answer(wire.TxIdle, false)
	r.expect("DISCARD ALL")
	r.answer(wire.TxIdle, false)
	r.expect("cleaned")
}

func TestACancelThatMayStillArriveClosesTheConnection(t *testing.T) {
	r := newRig(t)
	r.leaveRunning(ConnState{})
	r.answer(wire.TxIdle, false)
	r.spoiled = true
	r.endCancel()
	r.expect("cancel", "close")
}

func TestAResetThatFailsOrHangsClosesTheConnection(t *testing.T) {
	r := newRig(t)
	r.cleaner.Start(Options{ResetQuery: "DISCARD ALL"}, ConnState{})
	r.answer(wire.TxIdle, true)
	r.expect("DISCARD ALL", "close")

	r = newRig(t)
	r.cleaner.Start(Options{ResetQuery: "DISCARD ALL"}, ConnState{})
	r.wait(InternalQueryTimeout)
	r.expect("DISCARD ALL", "close")
}

func TestABatchWithoutItsSyncFailsBeforeItEnds(t *testing.T) {
	r := newRig(t)
	r.server.NoteSent(wire.MsgExecute)
	r.cleaner.Start(Options{}, ConnState{})
	r.expect(string(wire.MsgParse), string(wire.MsgSync))
}

func TestACommitThatMustNotBeCancelledLeavesThePool(t *testing.T) {
	r := newRig(t)
	r.leaveRunning(ConnState{Unanswered: UnansweredRequests{MayCommit: true}})
	r.endCheck(MustNotCancel)
	r.wait(leavePoolAfter)
	r.expect("check", "leave pool", "check")
	r.answer(wire.TxIdle, false)
	r.expect("close")
	r.endCheck(MayCancel)
	r.expect()
}

func TestHurryClosesInsteadOfCancellingACommit(t *testing.T) {
	r := newRig(t)
	r.leaveRunning(ConnState{Unanswered: UnansweredRequests{MayCommit: true}})
	r.cleaner.StopWaitingForRequest()
	r.endCheck(MustNotCancel)
	r.expect("check", "close")
}

func TestARequestThatCommitsInStepsIsLeftToFinish(t *testing.T) {
	r := newRig(t)
	r.leaveRunning(ConnState{Unanswered: UnansweredRequests{MayCommit: true, CommitsInSteps: true}})
	r.wait(time.Minute)
	r.expect("leave pool")
}

func TestASessionThatHasBecomeReadOnlyIsPreparedForDiscardAll(t *testing.T) {
	r := newRig(t)
	r.session.NoteParameterStatus([]byte(serversession.ReadOnlyParam + "\x00on\x00"))
	r.cleaner.Start(Options{ResetQuery: "DISCARD ALL"}, ConnState{})
	r.expect("SET default_transaction_isolation = 'read committed'", "DISCARD ALL")
}
