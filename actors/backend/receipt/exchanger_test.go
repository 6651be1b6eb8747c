package receipt

import (
	"bytes"
	"testing"
	"time"

	"fencepost/internal/commitoutcome"
	"fencepost/internal/conversation"
	"fencepost/internal/monotime"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

const now = monotime.Time(time.Hour)

var (
	commit        = wire.AppendQuery(nil, "COMMIT")
	inTransaction = wire.AppendReadyForQuery(nil, wire.TxOpen)
	committed     = wire.AppendReadyForQuery(wire.AppendCommandComplete(nil, "COMMIT"), wire.TxIdle)
	receiptFails  = wire.AppendError(nil, pgerr.Canceled())
)

// committing returns an Exchanger that holds back a client's COMMIT.
func committing(t *testing.T) *Exchanger {
	t.Helper()
	r := new(Exchanger)
	if first := r.Begin(nil, commitoutcome.HoldCommitQuery, commit, commitoutcome.ExchangeOptions{HoldsAnswers: true}); bytes.Contains(first, commit) {
		t.Fatal("the COMMIT goes out before the receipt")
	}
	return r
}

// serverSays feeds messages as a backend does, and returns what the server and the client get.
func serverSays(r *Exchanger, messages []byte, c ConnState) (toServer, toClient []byte) {
	c.Now = now
	c.Outstanding = 1
	for _, a := range conversation.SplitMessages(nil, messages) {
		if r.InterceptsAnswers() {
			out, _ := r.FeedAnswer(&a, c)
			toServer = append(toServer, out...)
		}
	}
	r.DeliverClientAnswers(func(answers conversation.Answers) int {
		toClient = answers.AppendTo(toClient)
		return len(answers)
	})
	return toServer, toClient
}

func TestCommitIsSentOnceAndTheClientSeesOnlyItsAnswer(t *testing.T) {
	r := committing(t)
	toServer, toClient := serverSays(r, inTransaction, ConnState{})
	if !bytes.Equal(toServer, commit) || toClient != nil {
		t.Fatalf("after the receipt's query the server gets %q, and the client %q", toServer, toClient)
	}
	if again := r.CommitWithoutReceipt(); len(again) > 0 {
		t.Errorf("the server also gets %q", again)
	}
	toServer, toClient = serverSays(r, committed, ConnState{})
	if len(toServer) > 0 || !bytes.Equal(toClient, committed) || r.IsUnderWay() {
		t.Errorf("after the commit the server gets %q, and the client %q", toServer, toClient)
	}
}

func TestAnAbandonedCommitIsNeverSent(t *testing.T) {
	r := committing(t)
	r.Abandon()
	toServer, toClient := serverSays(r, inTransaction, ConnState{})
	toServer = append(toServer, r.CommitWithoutReceipt()...)
	if len(toServer) > 0 || len(toClient) > 0 {
		t.Errorf("the server gets %q, and the client %q", toServer, toClient)
	}
}

func TestAFailedReceiptPausesReceiptsUnlessTheClientHasCancelled(t *testing.T) {
	for _, hasCancelled := range []bool{false, true} {
		r := committing(t)
		serverSays(r, receiptFails, ConnState{ClientHasCancelled: hasCancelled})
		if r.IsPausedAfterFailure(now) == hasCancelled {
			t.Errorf("client has cancelled %v: paused %v", hasCancelled, r.IsPausedAfterFailure(now))
		}
		if r.IsPausedAfterFailure(now.Add(pauseAfterFailure)) {
			t.Error("the pause does not end")
		}
	}
}

func TestALostCommitIsAnsweredAsTheServerWould(t *testing.T) {
	r := committing(t)
	serverSays(r, inTransaction, ConnState{})
	if answer := r.BuildMissingCommitAnswer([]conversation.PendingMessage{{Type: wire.MsgQuery}}); !bytes.Equal(answer, committed) {
		t.Errorf("the client gets %q", answer)
	}
}
