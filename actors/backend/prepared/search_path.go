package prepared

import (
	"bytes"
	"strings"

	"fencepost/internal/conversation"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// A server analyzes a statement again if search_path differs from that of the statement's last use, and then finds the tables that were
// created meanwhile. On a shared connection, that last use may have been another client's, under the very path to which this client has
// changed. So the server is told to analyze again (docs/dev/decisions/0146-when-shared-plans-are-discarded.md).

// searchPath tracks search_path and the role in the present holder's session.
type searchPath struct {
	// path and role are the values between transactions. An empty path is the server's default.
	path, role string
	// pathChanges and roleChanges hash what the transaction has done to them since. They are 0 if it has done nothing.
	pathChanges, roleChanges uint64
	// changedPathLacksUser is set while the transaction has a path of its own without "$user".
	changedPathLacksUser bool
	// changedAt is the Clock at the last change, or at the start of the lease. batch is the batch of that change.
	changedAt uint64
	batch     uint32
}

// id returns a number that is the same for two moments only if the server searches the same schemas at both.
func (p *searchPath) id() uint64 {
	id := hash(hashSeed^p.pathChanges, []byte(p.path))
	mayHaveUser := p.pathChanges != 0 || p.path == "" || strings.Contains(p.path, "$user")
	if mayHaveUser && !p.changedPathLacksUser {
		id = hash(id*hashPrime^p.roleChanges, []byte(p.role))
	}
	return id
}

// SetSearchPath gives the values that search_path and the role have between the client's transactions. It goes with SetContext.
func (c *Cache) SetSearchPath(path, role string) {
	c.path.path, c.path.role = path, role
	if c.path.batch != c.Conversation.BatchNumber() && !c.Conversation.StaysInTransactionBlock() {
		c.NotePathMayBeUndone() // A Sync may have ended the transaction.
	}
}

// NotePathAssignment notes an assignment in a statement that is being sent.
func (c *Cache) NotePathAssignment(a sqltext.PathAssignment) {
	p := &c.path
	p.changedAt = c.store.Clock.Add(1)
	p.batch = c.Conversation.BatchNumber()
	changes := &p.roleChanges
	if !a.IsRole {
		changes = &p.pathChanges
		p.changedPathLacksUser = a.Value != nil && !bytes.Contains(a.Value, []byte("$user"))
	}
	if a.Value == nil {
		*changes = p.changedAt // No other moment has this number.
		return
	}
	*changes = hash(*changes^hashSeed, a.Value)
}

// NotePathMayBeUndone notes that a transaction may end, or roll back to a savepoint.
func (c *Cache) NotePathMayBeUndone() {
	if c.path.pathChanges != 0 {
		c.NotePathAssignment(sqltext.PathAssignment{Value: []byte("an earlier path, perhaps with $user")})
	}
	if c.path.roleChanges != 0 {
		c.NotePathAssignment(sqltext.PathAssignment{IsRole: true, Value: []byte("an earlier role")})
	}
}

// DiscardPlansMessages leave the client's unnamed statement and portal alone. The first Close messages remove what an error may have left.
var DiscardPlansMessages = func() []byte {
	const name = state.InternalStatementPrefix + "plans"
	return wire.AppendExecuteAndClose(wire.AppendClosePortalAndStatement(nil, name), name, "DISCARD PLANS")
}()

// FollowSearchPath is called for a Bind after Need has returned Ready. It appends DISCARD PLANS if the server may not have analyzed the
// statement since the client has last changed the path under which it runs it.
func (n *Names) FollowSearchPath(out []byte, c *Cache, name []byte) []byte {
	o := n.find(name)
	// DISCARD takes the transaction's snapshot, and fails in a failed transaction. So it may precede only a statement that does the same.
	if isQuery := o.st.facts.Has(sqltext.SingleDML) || o.st.facts.Kind == sqltext.KindSelect; !isQuery {
		return out
	}
	if id := c.path.id(); id != o.pathID {
		o.pathID = id
		o.pathChangedAt = c.path.changedAt
	}
	used := c.newest
	if max(used.parseClock, c.plansDiscardedAt) > o.pathChangedAt {
		return out
	}
	return c.AppendDiscardPlans(out)
}

// AppendDiscardPlans appends DISCARD PLANS as a part of the client's batch.
func (c *Cache) AppendDiscardPlans(out []byte) []byte {
	for m := range wire.Messages(DiscardPlansMessages) {
		c.sent(conversation.PendingMessage{Type: m.Type, Owner: conversation.OwnerInjectedStatement}, op{discardsPlans: true})
	}
	c.plansDiscardedAt = c.store.Clock.Add(1)
	return append(out, DiscardPlansMessages...)
}
