package relay

import (
	"maps"
	"slices"

	"fencepost/actors/backend"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// SQL can name a statement that the driver has prepared, as in the EXPLAIN EXECUTE of sqlx's macros. The server then gets a copy of that
// statement under the client's name until the transaction ends. The name is not replaced in the SQL, because that SQL may itself be a
// prepared statement that moves between connections, and because the server's errors quote the name.

// exposedStatements is the feature that removes the copies, and the placeholders of deallocate.go.
type exposedStatements struct {
	NoFeature
	lease *Lease
	names map[string]struct{}
	// queryWaits is set while the client's next message is a Query whose copy has been sent.
	queryWaits bool
	// isDeallocating is set while a Query with placeholders in front of it is unanswered. pendingDrops are the names in those of its
	// DEALLOCATE statements that have not succeeded yet, in order.
	isDeallocating bool
	pendingDrops   []string
}

// AfterTransaction implements Feature.
func (x *exposedStatements) AfterTransaction() *OwnQuery {
	if len(x.names) == 0 {
		return nil
	}
	var closes []byte
	for _, name := range slices.Sorted(maps.Keys(x.names)) {
		closes = x.lease.Session.Names.Conceal(closes, name)
	}
	q := OwnMessages(x.lease.purposeAfterAnswer(), wire.AppendSync(closes))
	q.SparesUnnamed = true
	q.Then = func(answers []byte) *pgerr.Error {
		e := FirstError(answers)
		if e == nil {
			clear(x.names)
		}
		return e
	}
	return q
}

// End implements Feature. Copies are left if the lease ends in the middle of a transaction.
func (x *exposedStatements) End() {
	if len(x.names) > 0 {
		x.lease.Backend.SuspectResidue(backend.Irremovable)
	}
}

// canExpose reports whether SQL's name is that of one of the driver's statements. The present message may have to wait for that.
func (r *Pass) canExpose(name string) bool {
	if name == "" || r.Session.Names == nil {
		return false
	}
	return !r.nameIsUncertain() && r.Session.Names.CanExpose(name)
}

// joinExposedStatements puts the feature in force, unless the lease has it already.
func (l *Lease) joinExposedStatements() {
	if l.exposed == nil {
		l.exposed = &exposedStatements{lease: l, names: map[string]struct{}{}}
		l.Join(l.exposed)
	}
}

// expose puts the copy in front of the present message.
func (r *Pass) expose(name string) {
	r.joinExposedStatements()
	r.exposed.names[name] = struct{}{}
	r.BeginEdit()
	r.Out = r.Session.Names.Expose(r.Out, r.Backend.Statements(), name)
}

// exposeForMessage is for a Parse, Bind or Describe of a statement with these facts. Each of them looks up the columns of an EXECUTE.
func (r *Pass) exposeForMessage(facts sqltext.Facts) {
	if name := facts.Executes(); r.canExpose(name) {
		r.expose(name)
	}
}

// exposeForQuery makes a Query wait for its copy. If that Parse fails, the client gets its error, and the server would skip the Query.
// So a Sync takes its place.
func (r *Pass) exposeForQuery(m request.Message, name string) {
	hasWaited := r.exposed != nil && r.exposed.queryWaits
	switch {
	case hasWaited && r.Backend.Statements().Asked():
		r.WaitForAnswers()
	case hasWaited:
		r.exposed.queryWaits = false
		if r.Server.Skipping() {
			r.BeginEdit()
			r.Out = wire.AppendSync(r.Out)
			r.Server.Sent(wire.MsgSync)
			r.LeaveOut(m.Len())
			r.IsTracked = true
			r.Session.DropUnnamed()
		}
	case !r.CanReplaceQuery() || !r.canExpose(name):
	case !r.Server.Answered(): // An error of an earlier message must not pass for that of the copy.
		r.FlushAndWait()
	default:
		r.expose(name)
		r.Out = r.Backend.Statements().AwaitExposed(r.Out, name)
		r.exposed.queryWaits = true
		r.FlushAndWait()
	}
}

// judgeExecuted adds to r.Reach that of the driver's statement which an EXECUTE runs.
func (r *Pass) judgeExecuted(name string) {
	if r.exposed == nil || !r.Session.Names.CanExpose(name) {
		return
	}
	outer := r.Reach
	r.judgeBind([]byte(name))
	r.Reach.Add(outer)
}

// noteExecuted notes what that statement's text shows, when the EXECUTE is sent. For a Bind that still waits, a change of settings
// would outdate the very Parse that it waits for.
func (r *Pass) noteExecuted(name string) {
	if !r.Session.Names.CanExpose(name) {
		return
	}
	if report := r.Session.Names.Facts([]byte(name)).Session; report != nil {
		unknownValue := func(int) []byte { return nil }
		r.NoteEffects(report.Bound(unknownValue), &r.Reach)
	}
}
