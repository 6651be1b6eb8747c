package frontend

import (
	"fencepost/actors/backend/prepared" // Without a direct import, the compiler cannot inline that package's methods.
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/resetrewrite"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// This file answers a request without a server, for answerpinginfullpool.go and offertolocalresponder.go. It updates the session as if the request had been
// relayed.

// answerLocally answers the request at the front of the stash. Whatever the client has sent after that request is read next, as a separate
// request.
func (f *Frontend) answerLocally(r request.LocallyAnswered) {
	if r.ParseMessage.Text != nil {
		if e := f.localStatements().Define(r.ParseMessage.Name, r.ParseMessage.Text); e != nil {
			f.refuseRequest(e)
			return
		}
	}
	answer := r.AnswerBytes
	switch {
	case !r.IsComplete:
	case f.opening != nil:
		answer = wire.AppendReadyForQuery(answer, wire.TxOpen)
	default:
		answer = wire.AppendReadyForQuery(answer, wire.TxIdle)
		f.countTransaction(0)
	}
	f.countLocalAnswer(r, answer) // This comes first, because it needs the texts of the statements that the request closes.
	f.updateStatementsLocally(r)
	f.Conn.Stash(f.Conn.Stashed()[r.Len:])
	f.becomeIdle()
	f.Conn.Write(answer)
}

func (f *Frontend) countLocalAnswer(r request.LocallyAnswered, answer []byte) {
	if r.ParseMessage.Text != nil {
		f.Stats.Parses++
	}
	if r.BindsPortal {
		f.Stats.Binds++
	}
	if r.IsComplete {
		f.Stats.Queries++
		f.Stats.Query.Observe(0)
	}
	f.Stats.Received += uint64(r.Len)
	f.Stats.Sent += uint64(len(answer))
	f.QueryStats.CountLocalAnswer(&f.Client, &f.session, f.Conn.Stashed()[:r.Len], answer)
}

// updateStatementsLocally changes the client's prepared statements as a server would have done for the request.
func (f *Frontend) updateStatementsLocally(r request.LocallyAnswered) {
	statements := f.localStatements()
	for _, name := range r.ClosedStatements {
		statements.Forget(name)
	}
	if r.IsQuery { // Unlike any other Query, an empty Query leaves the unnamed portal alone.
		statements.Forget(nil)
	}
	if r.DescribesPortal {
		f.session.DescribesPortals = true
	}
	wouldEndLease := r.IsComplete && f.opening == nil && !f.session.InSessionMode
	if wouldEndLease && f.session.PreparedNames != nil && f.MaxPreparedStatements() == 0 {
		f.session.PreparedNames.Cleared()
	}
}

// prepareStatementsOnBackend is for a client in session mode that has prepared statements in locally answered requests. It prepares them on
// the client's server connection, and continues with sendFirstRequest. From then on only the server keeps the client's statements.
func (f *Frontend) prepareStatementsOnBackend() {
	messages := buildParseRequest(f.session.PreparedNames)
	for sent := range wire.Messages(messages) {
		m, _ := request.FirstMessage(sent.Whole)
		f.lease.SessionModeStatements().NoteSent(m, sqltext.Analyze(m.SQLText(), nil))
	}
	f.runInternalQuery(relay.NewInternalBatch(relay.BeforeRequest, messages), func(f *Frontend, answers []byte) {
		if e := relay.FirstError(answers); e != nil {
			f.fail(e)
			return
		}
		f.session.PreparedNames.Drop()
		f.session.PreparedNames = nil
		f.sendFirstRequest()
	})
}

// buildParseRequest returns a Parse for each of a client's prepared statements, followed by a Sync.
func buildParseRequest(names *prepared.Names) []byte { return wire.AppendSync(names.AppendParses(nil)) }

// localStatements changes a client's prepared statements while it has no server connection. It implements replay.OfflineStatementStore.
type localStatements struct {
	*client.Client
	session *client.SessionState
	// reset may be nil. It must forget each statement that is replaced or closed, or it would add its SET statements to the next statement
	// that reuses the name of a prepared RESET.
	reset *resetrewrite.Rewriter
}

func (f *Frontend) localStatements() localStatements {
	return localStatements{&f.Client, &f.session, f.reset}
}

func (o localStatements) Text(name []byte) []byte {
	if o.session.PreparedNames == nil {
		return nil
	}
	return o.session.PreparedNames.Known(name)
}

func (o localStatements) Define(name, text []byte) *pgerr.Error {
	e := o.session.EnsurePreparedNames(o.LoopState).Define(name, text, o.session.SearchPathKey(o.Deps.TrackedParams))
	if e == nil {
		o.reset.ForgetStatement(name)
	}
	return e
}

func (o localStatements) Forget(name []byte) {
	if o.session.PreparedNames != nil {
		o.session.PreparedNames.Forget(name)
	}
	o.reset.ForgetStatement(request.TruncateName(name))
}

// preparedText returns the text of one of the client's prepared statements, or nil if that is not known.
func (f *Frontend) preparedText(name []byte) []byte {
	switch {
	case f.hasServerInSessionMode() && f.lease.SessionModeStatements().MayHaveSQLPrepared:
		return nil
	case f.hasServerInSessionMode():
		return f.lease.SessionModeStatements().Find(name).Text
	case f.session.PreparedNames == nil:
		return nil
	}
	return f.session.PreparedNames.AppendText(nil, name)
}
