package standby

import (
	"fmt"
	"slices"
	"testing"

	"fencepost/actors/backend"
	"fencepost/actors/barrier"
	"fencepost/actors/barrier/catchup"
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/wire"
	"fencepost/test/kit/stillloop"
)

// session is a Session without sockets, which notes what it is asked to do.
type session struct {
	status  SessionStatus
	planner Router
	calls   []string
}

func newSession() *session {
	s := &session{status: SessionStatus{Phase: phase.Active}}
	c := &client.Client{LoopState: client.NewLoopState(&shared.Deps{}, stillloop.Loop{}, nil), Route: new(shared.Route), Stats: new(lane.Stats), Target: lane.ReadWrite}
	s.planner = Router{Client: c, Session: new(client.SessionState), Cache: new(RoutingCache), Plan: new(RoutePlan), Checkout: new(lane.Checkout), Owner: s}
	s.planner.Plan.Spec = new(barrier.RouteWaitAndLoginConfig)
	return s
}

// beginRead returns a read that a standby has been sent and has not answered.
func (s *session) beginRead() *RoutedRead {
	b := new(backend.Backend)
	b.Conversation().Reset()
	l := new(relay.Lease)
	l.Begin(s.planner.Client, s.planner.Session, b, nil)
	s.planner.Checkout.Clearance = &catchup.AnyStandby
	read := new(RoutedRead)
	read.joinLease(l, &s.planner)
	read.IsMovableToPrimary = true
	l.Journal.BeginRequest(&l.Route.Failover, false, false)
	l.Journal.RecordSent(wire.AppendQuery(nil, "SELECT * FROM t"))
	l.Server.NoteSent(wire.MsgQuery)
	return read
}

// passFirstRow notes that the client has a part of the answer.
func passFirstRow(read *RoutedRead) {
	row := conversation.SplitMessages(nil, []byte{wire.MsgDataRow, 0, 0, 0, 6, 0, 0})
	read.Journal.RecordAnswers(row)
	read.FilterAnswers(row, backend.AnswerSummary{HasRows: true})
}

func (s *session) note(call ...any)              { s.calls = append(s.calls, fmt.Sprint(call...)) }
func (s *session) Status() SessionStatus         { return s.status }
func (s *session) SendCheckout()                 { s.note("checkout") }
func (s *session) BeginBarrierWait() uint64      { return 1 }
func (s *session) RequestCatalog()               {}
func (s *session) ReleaseBackend(pool.Condition) { s.note("give back") }
func (s *session) CancelAtCheckin()              { s.note("cancel") }
func (s *session) MoveToPrimary(pool.Condition)  { s.note("move") }
func (s *session) FailRead(e *pgerr.Error)       { s.note("fail ", e.Code) }
func (s *session) EndSession(e *pgerr.Error)     { s.note("end ", e.Code) }
func (s *session) EndTurn()                      {}

func (s *session) expect(t *testing.T, calls ...string) {
	t.Helper()
	if !slices.Equal(s.calls, calls) {
		t.Errorf("the session is asked to %q, want %q", s.calls, calls)
	}
}

func TestTheBarriersAnswerChoosesTheServer(t *testing.T) {
	for why, want := range map[reads.ServedByPrimaryReason]lane.Target{0: lane.Standby, reads.StandbysBehind: lane.ReadWrite} {
		s := newSession()
		s.planner.CheckOutStandbyOrPrimary(why)
		s.expect(t, "checkout")
		if checkout := s.planner.Checkout; checkout.Target != want || (checkout.Clearance != nil) != (why == 0) {
			t.Errorf("reason %v: target %v, clearance %v", why, checkout.Target, checkout.Clearance)
		}
	}
}

func TestAReadMovesOnlyBeforeItsAnswerHasBegun(t *testing.T) {
	cannotRepeat := func() bool { return false }
	s := newSession()
	s.beginRead().HandleRecoveryConflict(cannotRepeat)
	s.expect(t, "move")

	s = newSession()
	read := s.beginRead()
	passFirstRow(read)
	if read.TryFallbackToPrimary(backend.StandbyError{FallbackReason: reads.RecoveryConflict}) {
		t.Error("a read of which the client has a row runs again")
	}
	s.expect(t)
}

func TestAnAnswerThatThePrimaryDoesNotConfirmIsNeverPassed(t *testing.T) {
	for _, c := range []struct {
		name    string
		prepare func(*session, *RoutedRead)
		want    []string
	}{
		{"nothing has passed", func(*session, *RoutedRead) {}, []string{"cancel", "move"}},
		{"a row has passed", func(_ *session, read *RoutedRead) { passFirstRow(read) }, []string{"fail 40001"}},
		{"the client has said Terminate", func(s *session, _ *RoutedRead) { s.status.ClientHasTerminated = true }, []string{"cancel", "give back", "end 40001"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSession()
			read := s.beginRead()
			c.prepare(s, read)
			read.confirmation.pending = new(barrier.ConfirmStandbyAnswer)
			read.OnVisibilityVerdict(&barrier.ConfirmResult{Request: new(barrier.ConfirmStandbyAnswer), FailureReason: reads.NoPrimary})
			s.expect(t)
			read.OnVisibilityVerdict(&barrier.ConfirmResult{Request: read.confirmation.pending, FailureReason: reads.NoPrimary})
			s.expect(t, c.want...)
		})
	}
}
