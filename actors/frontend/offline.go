package frontend

import (
	"fencepost/actors/backend/prepared" // Without a direct import, the compiler cannot inline the methods that settle calls.
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/reset"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// This file answers a request without a server, for pings.go and respond.go. It does to the session what relaying would have done.

// answerOffline answers the request that the stash begins with. What the client has sent after it is read next, and takes its own turn.
func (f *Frontend) answerOffline(r request.Offline) {
	if r.Parsed.Text != nil {
		if e := f.offlineStatements().Define(r.Parsed.Name, r.Parsed.Text); e != nil {
			f.refuse(e)
			return
		}
	}
	answer := r.Answer
	switch {
	case !r.IsComplete:
	case f.opening != nil:
		answer = wire.AppendReadyForQuery(answer, wire.TxOpen)
	default:
		answer = wire.AppendReadyForQuery(answer, wire.TxIdle)
		f.countTransaction(0)
	}
	f.countOffline(r, answer) // It needs the texts of the statements that the request closes.
	f.finishOffline(r)
	f.Conn.Stash(f.Conn.Stashed()[r.Len:])
	f.becomeIdle()
	f.Conn.Write(answer)
}

func (f *Frontend) countOffline(r request.Offline, answer []byte) {
	if r.Parsed.Text != nil {
		f.Stats.Parses++
	}
	if r.Binds {
		f.Stats.Binds++
	}
	if r.IsComplete {
		f.Stats.Queries++
		f.Stats.Query.Observe(0)
	}
	f.Stats.Received += uint64(r.Len)
	f.Stats.Sent += uint64(len(answer))
	f.Counts.CountAnsweredHere(&f.Client, &f.session, f.Conn.Stashed()[:r.Len], answer)
}

// finishOffline leaves the client's statements as a server would.
func (f *Frontend) finishOffline(r request.Offline) {
	statements := f.offlineStatements()
	for _, name := range r.Closed {
		statements.Forget(name)
	}
	if r.IsQuery { // An empty Query leaves the unnamed portal alone, unlike any other.
		statements.Forget(nil)
	}
	if r.DescribesPortal {
		f.session.DescribesPortals = true
	}
	wouldEndLease := r.IsComplete && f.opening == nil && !f.session.InSessionMode
	if wouldEndLease && f.session.Names != nil && f.StatementLimit() == 0 {
		f.session.Names.Cleared()
	}
}

// handOverStatements prepares the statements of such requests on the connection of a client in session mode, and goes on with activate.
// From then on only the server keeps that client's statements.
func (f *Frontend) handOverStatements() {
	messages := requestToPrepare(f.session.Names)
	for sent := range wire.Messages(messages) {
		m, _ := request.First(sent.Whole)
		f.lease.SessionStatements().Note(m, sqltext.Read(m.Text(), nil))
	}
	f.ask(relay.OwnMessages(relay.BeforeRequest, messages), func(f *Frontend, answers []byte) {
		if e := relay.FirstError(answers); e != nil {
			f.fail(e)
			return
		}
		f.session.Names.Drop()
		f.session.Names = nil
		f.activate()
	})
}

// requestToPrepare has a Parse for each of a client's statements.
func requestToPrepare(names *prepared.Names) []byte { return wire.AppendSync(names.AppendParses(nil)) }

// offlineStatements changes a client's prepared statements while it has no server connection. It implements replay.Statements.
type offlineStatements struct {
	*client.Client
	session *client.State
	// reset, which may be nil, would otherwise add its SET statements to whatever has the name of a RESET next.
	reset *reset.Redirection
}

func (f *Frontend) offlineStatements() offlineStatements {
	return offlineStatements{&f.Client, &f.session, f.reset}
}

func (o offlineStatements) Text(name []byte) []byte {
	if o.session.Names == nil {
		return nil
	}
	return o.session.Names.Known(name)
}

func (o offlineStatements) Define(name, text []byte) *pgerr.Error {
	e := o.session.Statements(o.Place).Define(name, text, o.session.SearchPath(o.Deps.Names))
	if e == nil {
		o.reset.Forget(name)
	}
	return e
}

func (o offlineStatements) Forget(name []byte) {
	if o.session.Names != nil {
		o.session.Names.Forget(name)
	}
	o.reset.Forget(request.Significant(name))
}
