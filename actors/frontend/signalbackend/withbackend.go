package signalbackend

import (
	"bytes"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/conversation"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// leaseFeature handles a client's calls of pg_cancel_backend() and pg_terminate_backend() during one lease. Only the leased connection
// knows the caller's current role, and whether its transaction has failed. So the Query or Execute of a call is held back, and
// ownsql.CancelPermissionQuery runs in its place, in the same batch. The message also waits while the signal is delivered.
//
// The server then gets the original message. It knows no process with that ID, so it answers with a warning and false. leaseFeature
// replaces both with the real result.
type leaseFeature struct {
	relay.BaseFeature
	*caller
	lease *relay.Lease
	// portals are the calls that are bound but not yet executed, by portal name.
	portals map[string]*signalCall

	step step
	// call is the call that is waiting or running.
	call *signalCall
	// permissionRow collects the DataRows that answer signalCall.checkMessages.
	permissionRow []byte
	outcome       callOutcome
	// rewritesResult is set while the server runs a call whose signal Fencepost has already delivered.
	rewritesResult bool
	// awaitsEmptySelect is set from prependEmptySelect until the server has answered the empty SELECT.
	awaitsEmptySelect bool
}

// step is the stage that the handling of the client's current message has reached.
type step uint8

const (
	idle                   step = iota // no message waits
	awaitingEarlierAnswers             // the server has yet to answer earlier messages
	checkingPermission                 // the server is answering permissionMessages
	permissionCheckFailed              // the permission query has failed, and the client has got that error
	delivering                         // the signal is being delivered
	outcomeKnown                       // the call's outcome is known
)

// maxPortals limits how many portals with a call of pg_cancel_backend() or pg_terminate_backend() are tracked for one client.
const maxPortals = 256

const permissionStatementName = state.InternalStatementPrefix + "signal"

// permissionMessages run the permission query under a name, so that the client's unnamed statement and portal survive. The leading Close
// messages remove a statement and portal that an earlier error may have left.
var permissionMessages = wire.AppendExecuteAndClose(wire.AppendClosePortalAndStatement(nil, permissionStatementName), permissionStatementName, ownsql.CancelPermissionQuery)

// checkMessages returns permissionMessages, and a query that shows whether the name of the call's statement has another meaning by now. A
// function can deallocate the statement unseen, and SQL's PREPARE can then take its name.
func (c *signalCall) checkMessages() []byte {
	if len(c.serverName) == 0 {
		return permissionMessages
	}
	const name = permissionStatementName
	messages := wire.AppendMessages(slices.Clone(permissionMessages),
		&pgproto3.Parse{Name: name, Query: ownsql.PreparedBySQLQuery},
		&pgproto3.Bind{DestinationPortal: name, PreparedStatement: name, Parameters: [][]byte{c.serverName}},
		&pgproto3.Execute{Portal: name})
	return wire.AppendClosePortalAndStatement(messages, name)
}

// JoinLease implements relay.LocalResponder.
func (c *caller) JoinLease(l *relay.Lease) {
	c.leased = &leaseFeature{caller: c, lease: l}
	l.AddFeature(&ambiguityCheck{caller: c, lease: l})
	l.AddFeature(c.leased)
}

// OnLeaseEnd implements relay.Feature.
func (l *leaseFeature) OnLeaseEnd() {
	l.step = idle
	l.leased = nil
	l.lastUnknownID = 0
}

// CancelHeldStatement implements relay.LocalResponder.
func (c *caller) CancelHeldStatement() bool {
	if c.leased == nil || c.leased.step != delivering {
		return false
	}
	c.leased.setOutcome(callOutcome{err: pgerr.Canceled()})
	return true
}

func (l *leaseFeature) setOutcome(o callOutcome) relay.ResponderDecision {
	l.outcome = o
	l.step = outcomeKnown
	return relay.ResponderDecision{}
}

// BlocksClientInput implements relay.Feature.
func (l *leaseFeature) BlocksClientInput(bool) bool {
	isDraining := l.step == awaitingEarlierAnswers && l.awaitsAnswers()
	return l.step == checkingPermission || l.step == delivering || isDraining
}

// serverAcceptsMessages reports whether the server would carry out a message now, and whether its answer could be distinguished from other
// answers.
func (l *leaseFeature) serverAcceptsMessages() bool {
	server := l.lease.Server
	return !server.SkipsUntilSync() && !server.CopyingIn() && !server.CannotMatchAnswers()
}

func (l *leaseFeature) awaitsAnswers() bool {
	return l.serverAcceptsMessages() && !l.lease.Server.AllAnswered()
}

// CheckMessage implements relay.Feature.
func (l *leaseFeature) CheckMessage(r *relay.ChunkForwarder, m request.Message) *pgerr.Error {
	switch l.step {
	case checkingPermission, delivering:
		r.IsStopped = true
	case permissionCheckFailed:
		l.step = idle
		if m.Type == wire.MsgQuery { // The server skips messages until a Sync, which a client that sent a Query will not send.
			r.ReplaceMessage(m, wire.AppendSync(nil))
		}
	case outcomeKnown:
		return l.forwardOrFailCall(r, m)
	case idle, awaitingEarlierAnswers:
		l.interceptCall(r, m)
	}
	return nil
}

// interceptCall holds a message back if it executes pg_cancel_backend() or pg_terminate_backend(). It starts the check of the caller's
// permission once all earlier messages are answered.
func (l *leaseFeature) interceptCall(r *relay.ChunkForwarder, m request.Message) {
	if l.step == awaitingEarlierAnswers {
		l.step = idle
	}
	if r.Server.Idle() {
		l.portals = nil
	}
	if !l.serverAcceptsMessages() || !r.IsOutsideReplay() {
		return
	}
	if !m.IsComplete() {
		r.IsStopped = m.NeedsSync() && m.Len() <= maxRequestBytes
		return
	}
	call := l.callOf(r, m)
	switch {
	case call == nil:
	case l.awaitsAnswers():
		l.step = awaitingEarlierAnswers
		sendAndWait(r, nil)
	case call.processID == l.lastUnknownID:
		l.lastUnknownID = 0
	default:
		l.step = checkingPermission
		l.call = call
		l.permissionRow = nil
		sendAndWait(r, call.checkMessages())
	}
}

func (l *leaseFeature) callOf(r *relay.ChunkForwarder, m request.Message) *signalCall {
	switch {
	case m.Type == wire.MsgExecute:
		return l.portals[string(m.ExecutePortalName())]
	case m.Type == wire.MsgQuery && relay.MaySignalServerProcess(r.LastSQL.Facts):
		return parseSignalStatement(m.SQLText()).bind(m)
	}
	return nil
}

// sendAndWait sends Fencepost's own messages and a Flush, and stops the forwarding of the client's messages.
func sendAndWait(r *relay.ChunkForwarder, messages []byte) {
	r.BeginEdit()
	r.EditedOutput = wire.AppendFlush(append(r.EditedOutput, messages...))
	for m := range wire.Messages(messages) {
		r.Server.NoteSent(m.Type)
	}
	r.HasInjectedMessages = true
	r.IsStopped = true
}

// forwardOrFailCall forwards the message that calls pg_cancel_backend() or pg_terminate_backend(), once the call's outcome is known. If the
// outcome is an error, it makes the message fail on the server instead, so that the caller's transaction fails too.
func (l *leaseFeature) forwardOrFailCall(r *relay.ChunkForwarder, m request.Message) *pgerr.Error {
	e := l.outcome.err
	if e == nil {
		l.prependEmptySelect(r, m)
		return nil // Another feature may still make the message wait, so BeforeSend takes the next step.
	}
	return r.Refuse(m, e)
}

// prependEmptySelect puts an empty SELECT in front of a call in a Query. Since PostgreSQL 18, the Execute of the permission query begins an
// implicit transaction block, and only a Query with several statements ends that block. Otherwise the client's later statements would not
// commit.
func (l *leaseFeature) prependEmptySelect(r *relay.ChunkForwarder, m request.Message) {
	hasImplicitBlock := r.Server.TxStatus() == wire.TxIdle && backend.MajorVersion(r.Backend.Login().Params["server_version"]) >= 18
	if m.Type == wire.MsgQuery && hasImplicitBlock && !l.awaitsEmptySelect {
		l.awaitsEmptySelect = true
		r.ReplaceMessage(m, wire.AppendQuery(nil, "SELECT WHERE false;"+strings.TrimSuffix(string(m.SQLText()), "\x00")))
	}
}

// BeforeSend implements relay.Feature.
func (l *leaseFeature) BeforeSend(r *relay.ChunkForwarder, m request.Message) {
	if l.step == outcomeKnown {
		l.step = idle
		l.rewritesResult = l.outcome.targetTag != 0
	}
	if r.Server.SkipsUntilSync() {
		return
	}
	switch m.Type {
	case wire.MsgBind:
		bind, _ := m.AsBind()
		call := l.preparedSignalStatement(bind.Statement).bind(m)
		if call != nil && l.Mode == shared.SessionMode {
			call.serverName = bytes.Clone(bind.Statement)
		}
		l.notePortal(bind.Portal, call)
	case wire.MsgExecute:
		l.notePortal(m.ExecutePortalName(), nil)
	case wire.MsgQuery:
		l.notePortal(nil, nil)
	case wire.MsgClose:
		if object, _ := m.AsDescribeOrClose(); !object.IsStatement() {
			l.notePortal(object.Name, nil)
		}
	}
}

func (l *leaseFeature) notePortal(name []byte, bound *signalCall) {
	name = request.TruncateName(name)
	delete(l.portals, string(name))
	if bound == nil || len(l.portals) >= maxPortals {
		return
	}
	if l.portals == nil {
		l.portals = map[string]*signalCall{}
	}
	l.portals[string(name)] = bound
}

// FilterAnswers implements relay.Feature.
func (l *leaseFeature) FilterAnswers(answers conversation.Answers, seen backend.AnswerSummary) conversation.Answers {
	editsAnswers := l.step == checkingPermission || l.rewritesResult || l.awaitsEmptySelect
	if !editsAnswers && !seen.HasError {
		return answers
	}
	kept := answers[:0]
	for _, a := range answers {
		switch {
		case a.StartsMessage(wire.MsgErrorResponse):
			l.onServerError()
		case l.step == checkingPermission && l.consumePermissionAnswer(&a):
			continue
		case l.awaitsEmptySelect && l.consumeEmptySelectAnswer(&a):
			continue
		case l.rewritesResult && l.rewriteCallAnswer(&a):
			continue
		}
		kept = append(kept, a)
	}
	if l.step == checkingPermission && l.lease.Server.AllAnswered() {
		l.onPermissionAnswered()
	}
	return kept
}

func (l *leaseFeature) onServerError() {
	l.rewritesResult = false
	l.awaitsEmptySelect = false
	if l.step == checkingPermission {
		l.step = permissionCheckFailed
	}
}

// consumePermissionAnswer reports whether an answer belongs to permissionMessages, and collects its row.
func (l *leaseFeature) consumePermissionAnswer(a *conversation.Answer) bool {
	switch a.Type {
	case wire.MsgDataRow:
		l.permissionRow = append(l.permissionRow, a.Bytes...)
		return true
	case wire.MsgParseComplete, wire.MsgBindComplete, wire.MsgCloseComplete, wire.MsgCommandComplete:
		return true
	}
	return false
}

// consumeEmptySelectAnswer reports whether an answer belongs to the empty SELECT that prependEmptySelect has added.
func (l *leaseFeature) consumeEmptySelectAnswer(a *conversation.Answer) bool {
	if a.Type == wire.MsgCommandComplete && !a.IsUnfinished {
		l.awaitsEmptySelect = false
	}
	return a.Type == wire.MsgRowDescription || a.Type == wire.MsgCommandComplete
}

// rewriteCallAnswer replaces the server's result row with the call's real result. It reports true for answers that must be hidden from the
// client: the server's warning, and the unfinished pieces of the row.
func (l *leaseFeature) rewriteCallAnswer(a *conversation.Answer) (isDropped bool) {
	switch {
	case a.StartsMessage(wire.MsgNoticeResponse) && !a.IsUnfinished:
		return string(a.ErrorFields().Code) == pgerr.Warning
	case a.Type != wire.MsgDataRow:
		return false
	case a.IsUnfinished:
		return true
	}
	*a = conversation.NewAnswer(l.call.appendResult(nil, l.outcome))
	l.rewritesResult = false
	return false
}

// onPermissionAnswered starts the delivery of the signal once the server has answered permissionMessages.
func (l *leaseFeature) onPermissionAnswered() {
	var found permission
	for _, row := range wire.Rows(l.permissionRow) {
		if isPreparedBySQL := len(row) == 0; isPreparedBySQL {
			l.setOutcome(callOutcome{})
			return
		}
		found = readPermission(row)
	}
	l.step = delivering
	call := l.call
	isWanted := func() bool { return l.step == delivering && l.call == call }
	l.deliverSignal(call, func() permission { return found }, isWanted, l.setOutcome)
}
