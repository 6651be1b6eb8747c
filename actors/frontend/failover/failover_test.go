package failover

import (
	"slices"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/actors/backend"
	"fencepost/actors/backend/serversession"
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/recovery"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/lane"
	"fencepost/actors/shard"
	"fencepost/internal/conversation"
	"fencepost/internal/monotime"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
	"fencepost/internal/request"
	"fencepost/internal/wire"
	"fencepost/test/kit/actortest"
	"fencepost/test/kit/stillloop"
)

// session is a Session without sockets.
type session struct {
	t       *testing.T
	handler Handler
	status  SessionSnapshot
	stash   []byte
	written []byte
	// checkouts counts the requests for another connection, and plan is that of the last Recovery.
	checkouts int
	plan      recovery.Plan
}

func newSession(t *testing.T) *session {
	deps := &shared.Deps{Log: zerolog.Nop(), Failovers: new(shared.FailoverLog)}
	route := &shared.Route{
		Spec:     &lane.PoolSpec{Shard: new(shard.Shard)},
		Failover: replay.FailoverPolicy{Enabled: true, MaxReconnect: time.Second, MaxBytes: 1 << 10},
	}
	place := client.NewLoopState(deps, stillloop.Loop{}, actortest.NewSystem().Root)
	s := &session{t: t}
	s.status = SessionSnapshot{
		Client:       &client.Client{LoopState: place, UserDatabase: &client.UnknownUserDatabase, Route: route, Mode: shared.TransactionMode},
		State:        new(client.SessionState),
		Buffers:      s,
		PreparedText: func([]byte) []byte { return nil },
		Checkout:     new(lane.Checkout),
	}
	s.connect()
	return s
}

func (s *session) connect() {
	b := backend.New(1, &backend.Deps{Leases: func() backend.CancelLeases { return nil }}, stillloop.Loop{}, nil, nil, nil, backend.Target{})
	b.Session.Init(serversession.DefaultTrackedParams, serversession.LoginInfo{})
	b.Conversation().Reset()
	s.status.Lease = new(relay.Lease)
	s.status.Lease.Begin(s.status.Client, s.status.State, b, nil)
}

// send notes a query as the relay does.
func (s *session) send(sql string) {
	l, query := s.status.Lease, wire.AppendQuery(nil, sql)
	l.Journal.BeginRequest(&s.status.Route.Failover, l.InTransaction(), false)
	l.Journal.RecordSent(query)
	l.Server.NoteSent(wire.MsgQuery)
	l.RequestMayHaveRun = true
	if !l.InTransaction() {
		l.CommitTracker.NoteSentOutsideTransaction(query)
	}
}

func (s *session) begin() {
	s.send("BEGIN")
	s.status.Lease.Server.NoteReadyForQuery(wire.TxOpen)
	s.status.Lease.ResetCommitTracker()
}

func (s *session) lose() NextAction { return s.handler.ConnectionLost(s, "The server has died.") }

func (s *session) expect(next NextAction, step ActionKind, code string) {
	s.t.Helper()
	got := ""
	if next.Err != nil {
		got = next.Err.Code
	}
	if next.Kind != step || got != code {
		s.t.Fatalf("step %d with %q, want step %d with %q", next.Kind, got, step, code)
	}
}

func (s *session) Snapshot() SessionSnapshot                                      { return s.status }
func (s *session) Statements() replay.OfflineStatementStore                       { return s }
func (s *session) Text([]byte) []byte                                             { return nil }
func (s *session) Define(_, _ []byte) *pgerr.Error                                { return nil }
func (s *session) Forget([]byte)                                                  {}
func (s *session) RestashUnanswered(sent []byte)                                  { s.stash = slices.Concat(sent, s.stash) }
func (s *session) DiscardBackend()                                                { s.status.Lease = nil }
func (s *session) CheckInBackend()                                                { s.status.Lease = nil }
func (s *session) CheckOut(monotime.Time)                                         { s.checkouts++ }
func (s *session) RunInternalQuery(*relay.InternalQuery, func([]byte) NextAction) {}
func (s *session) Stashed() []byte                                                { return s.stash }
func (s *session) Stash(p []byte)                                                 { s.stash = p }

func (s *session) RequeueCheckout() {
	s.status.Lease = nil
	s.checkouts++
}

func (s *session) SpawnRecovery(plan recovery.Plan) (*actor.PID, error) {
	s.plan = plan
	return s.status.Root.Spawn(actor.PropsFromFunc(func(actor.Context) {})), nil
}

func (s *session) Write(p []byte) bool {
	s.written = append(s.written, p...)
	return true
}

func TestAnUnansweredWriteIsNeverSentAgain(t *testing.T) {
	for mode, step := range map[shared.PoolMode]ActionKind{shared.TransactionMode: FailRequest, shared.SessionMode: EndSession} {
		s := newSession(t)
		s.status.Mode = mode
		s.send("INSERT INTO t VALUES (1)")
		s.expect(s.lose(), step, pgerr.TransactionOutcomeUnknown)
		if s.checkouts != 0 || s.status.Lease != nil {
			t.Errorf("mode %v: %d checkouts, connection kept: %v", mode, s.checkouts, s.status.Lease != nil)
		}
	}
}

func TestAnIdleClientNoticesNothing(t *testing.T) {
	s := newSession(t)
	s.expect(s.lose(), BecomeIdle, "")
}

func TestALostTransactionFailsUntilItsRollback(t *testing.T) {
	s := newSession(t)
	s.begin()
	s.send("INSERT INTO t VALUES (1)")
	s.expect(s.lose(), FailTransaction, pgerr.AdminShutdown)
	answer := func(sql string) NextAction {
		query := wire.AppendQuery(nil, sql)
		m, _ := request.FirstMessage(query)
		_, next := s.handler.AnswerInLostTransaction(m, query)
		return next
	}
	s.expect(answer("INSERT INTO t VALUES (1)"), FailRequest, pgerr.AdminShutdown)
	s.expect(answer("SELECT 1"), FailRequest, pgerr.InFailedTransaction)
	s.expect(answer("ROLLBACK"), BecomeIdle, "")
	if want := wire.AppendReadyForQuery(wire.AppendCommandComplete(nil, "ROLLBACK"), wire.TxIdle); !slices.Equal(s.written, want) {
		t.Errorf("the client gets %q", s.written)
	}
}

// recoveringRead has lost a SELECT, and has another connection.
func recoveringRead(t *testing.T) *session {
	s := newSession(t)
	s.send("SELECT f() FROM t")
	s.expect(s.lose(), Wait, "")
	if s.checkouts != 1 || len(s.plan.ReadSQL) == 0 {
		t.Fatalf("%d checkouts, and a proof of %q", s.checkouts, s.plan.ReadSQL)
	}
	s.connect()
	s.expect(s.handler.OnReplacementReady(), Wait, "")
	return s
}

func TestAReadWithoutAProofHasAnUnknownOutcome(t *testing.T) {
	s := recoveringRead(t)
	s.expect(s.handler.HandleRecoveryCommand(&recovery.Finished{Result: recovery.Failed, Reason: replay.NotProved}), FailRequest, pgerr.TransactionOutcomeUnknown)

	s = recoveringRead(t)
	s.expect(s.handler.AbortRecovery(pgerr.Canceled()), FailRequest, pgerr.TransactionOutcomeUnknown)
}

func TestAReplayedReadThatWritesHasAnUnknownOutcome(t *testing.T) {
	s := recoveringRead(t)
	s.handler.HandleRecoveryCommand(&recovery.RunInternalQuery{ReadHadNoEffect: true})
	s.expect(s.handler.HandleRecoveryCommand(&recovery.Finished{Result: recovery.ReplayReadOnly}), SendReadOnlyReplay, "")

	refusal := wire.AppendError(nil, &pgerr.Error{Severity: pgerr.SeverityError, Code: pgerr.ReadOnlyTransaction})
	answers := conversation.SplitMessages(nil, wire.AppendReadyForQuery(refusal, wire.TxFailed))
	s.handler.OnReplayAnswers(answers)
	if code := string(answers[0].ErrorFields().Code); code != pgerr.TransactionOutcomeUnknown || answers[1].Body()[0] != wire.TxIdle {
		t.Errorf("the client gets %s and the status %q", code, answers[1].Body())
	}
}
