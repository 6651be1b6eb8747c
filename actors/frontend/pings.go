package frontend

import (
	"fencepost/actors/backend"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/lane"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// An empty request waits for a server connection like any other. If the pool is full, the lane checks the server on another connection,
// and this file then answers the request (docs/dev/decisions/0108-pings.md).

// WaitsWithEmptyRequest implements lane.Client.
func (f *Frontend) WaitsWithEmptyRequest() bool {
	_, isEmpty := f.readEmpty()
	return isEmpty
}

// readEmpty reports whether the client waits with a request whose answer and effects need no server connection.
func (f *Frontend) readEmpty() (request.Empty, bool) {
	if f.phase != phase.Waiting || !f.isAtOrdinaryWork() {
		return request.Empty{}, false
	}
	empty, isEmpty := f.Reader.ReadEmpty(f.Conn.Stashed(), f.session.Prepared())
	if !isEmpty {
		return empty, false
	}
	// In session mode a responder keeps statements of its own, so it must see every Parse.
	hidesStatement := f.Mode == shared.Session && f.responder != nil && empty.Parsed.Text != nil
	hasMoved := f.opening != nil && f.opening.moved != nil
	needsServer := hidesStatement || hasMoved || f.Replicates()
	return empty, !needsServer && relayAllows(f.Route, !empty.IsQuery, empty.Len)
}

// echoed answers the empty request. What the client has sent after it is read next, and takes its own turn.
func (f *Frontend) echoed(m *lane.Echoed) {
	if f.phase != phase.Waiting || m.Req != f.req {
		return
	}
	empty, isEmpty := f.readEmpty()
	if !isEmpty { // A reload has changed the rules, so the request is read again.
		f.becomeIdle()
		return
	}
	if e := f.applyEmpty(empty); e != nil {
		f.refuse(e)
		return
	}
	answer := empty.Answer
	switch {
	case !empty.IsComplete:
	case f.opening != nil:
		answer = wire.AppendReadyForQuery(answer, wire.TxOpen)
	default:
		answer = wire.AppendReadyForQuery(answer, wire.TxIdle)
		f.countTransaction(0)
	}
	f.countEmpty(empty, answer)
	f.Conn.Stash(f.Conn.Stashed()[empty.Len:])
	f.becomeIdle()
	f.Conn.Write(answer)
}

// applyEmpty does to the client's statements and its portal what a server would do. After an error nothing has changed.
func (f *Frontend) applyEmpty(empty request.Empty) *pgerr.Error {
	statements := f.session.Offline(&f.Client)
	if empty.Parsed.Text != nil {
		if e := statements.Define(empty.Parsed.Name, empty.Parsed.Text); e != nil {
			return e
		}
		f.reset.Forget(empty.Parsed.Name)
	}
	for _, name := range empty.Closed {
		statements.Forget(name)
		f.reset.Forget(name)
	}
	if empty.IsQuery { // Unlike any other Query, it leaves the unnamed portal alone.
		f.session.DropUnnamed()
		f.reset.Forget(nil)
	}
	if empty.DescribesPortal {
		f.session.DescribesPortals = true
	}
	if empty.Binds && f.opening != nil {
		f.opening = openingOf(backend.Begin{Form: backend.PingedBegin, Modes: f.opening.begin.Modes})
	}
	wouldEndLease := empty.IsComplete && f.opening == nil && !f.session.InSessionMode
	if wouldEndLease && f.session.Names != nil && f.StatementLimit() == 0 {
		f.session.Names.Cleared()
	}
	return nil
}

// handOverStatements prepares the statements of earlier pings on the connection of a client in session mode, and goes on with activate.
// From then on only the server keeps that client's statements.
func (f *Frontend) handOverStatements() {
	messages := wire.AppendSync(f.session.Names.AppendParses(nil))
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

func (f *Frontend) countEmpty(empty request.Empty, answer []byte) {
	if empty.Parsed.Text != nil {
		f.Stats.Parses++
	}
	if empty.Binds {
		f.Stats.Binds++
	}
	if empty.IsComplete {
		f.Stats.Queries++
		f.Stats.Query.Observe(0)
	}
	f.Stats.Received += uint64(empty.Len)
	f.Stats.Sent += uint64(len(answer))
}
