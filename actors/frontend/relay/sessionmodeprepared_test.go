package relay

import (
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/actors/frontend/client"
	"fencepost/internal/conversation"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// statementsRig plays a client in session mode and its server.
type statementsRig struct{ *SessionModeStatements }

func newStatementsRig() statementsRig {
	l := Lease{Session: new(client.SessionState)}
	l.Server = new(conversation.Conversation)
	l.Server.Reset()
	return statementsRig{l.SessionModeStatements()}
}

func (r statementsRig) send(messages ...pgproto3.FrontendMessage) {
	for _, message := range messages {
		m, _ := request.FirstMessage(wire.AppendMessages(nil, message))
		r.NoteSent(m, sqltext.Analyze(m.SQLText(), nil))
		r.server.NoteSent(m.Type)
	}
}

// succeed sends a batch, and answers each of its messages.
func (r statementsRig) succeed(messages ...pgproto3.FrontendMessage) {
	r.send(append(messages, &pgproto3.Sync{})...)
	answers := map[byte]byte{wire.MsgParse: wire.MsgParseComplete, wire.MsgClose: wire.MsgCloseComplete}
	for range messages {
		r.server.MatchAnswerToPending(answers[r.server.OldestPending().Type])
	}
	r.server.NoteReadyForQuery(wire.TxIdle)
}

// fail sends a batch, and answers it with an error.
func (r statementsRig) fail(messages ...pgproto3.FrontendMessage) {
	r.send(append(messages, &pgproto3.Sync{})...)
	r.server.MatchAnswerToPending(wire.MsgErrorResponse)
	r.server.NoteReadyForQuery(wire.TxIdle)
	r.noteFailure(nil)
}

func closeOf(name string) *pgproto3.Close {
	return &pgproto3.Close{ObjectType: wire.ObjectStatement, Name: name}
}

func TestSessionStatementsInAPipeline(t *testing.T) {
	r := newStatementsRig()
	r.succeed(&pgproto3.Parse{Name: "s", Query: "CALL p()"})
	r.send(closeOf("s"), &pgproto3.Parse{Name: "s", Query: "SELECT 1"})
	if found := r.Find([]byte("s")); found.mayMultiCommit || found.Text == nil {
		t.Errorf("a Bind in the batch of the Parse gets %+v", found)
	}
	r.send(&pgproto3.Sync{})
	if found := r.Find([]byte("s")); !found.mayMultiCommit || found.Text != nil {
		t.Errorf("a Bind in the next batch gets %+v", found)
	}
}

func TestSessionStatementsAreBounded(t *testing.T) {
	r := newStatementsRig()
	for i := range 2 * maxSessionModeStatements {
		name := fmt.Sprint("closed", i)
		r.succeed(&pgproto3.Parse{Name: name, Query: "SELECT 1"})
		r.fail(closeOf(name))
	}
	r.succeed(&pgproto3.Parse{Name: "new", Query: "SELECT 1"})
	if r.Find([]byte("new")).Text == nil {
		t.Error("closed names have filled the table")
	}

	for i := range 2 * maxSessionModeStatements {
		r.succeed(&pgproto3.Parse{Name: fmt.Sprint("kept", i), Query: "SELECT 1"})
	}
	r.succeed(&pgproto3.Parse{Name: "last", Query: "CALL p()"})
	if len(r.ifAllSucceed) > maxSessionModeStatements || !r.Find([]byte("last")).mayMultiCommit {
		t.Errorf("the table has %d names, and the last is %+v", len(r.ifAllSucceed), r.Find([]byte("last")))
	}
}

// A Parse cannot replace a named statement, whatever its own name turns out to be.
func TestSessionStatementsOutliveAParseWithoutItsName(t *testing.T) {
	r := newStatementsRig()
	r.succeed(&pgproto3.Parse{Name: "s", Query: "SELECT 1"})
	m, _ := request.FirstMessage(wire.AppendMessages(nil, &pgproto3.Parse{Name: "other", Query: "SELECT 2"})[:wire.HeaderSize+2])
	r.NoteSent(m, sqltext.UnanalyzedFacts())
	if r.Find([]byte("s")).Text == nil {
		t.Error("the statement is forgotten")
	}
}
