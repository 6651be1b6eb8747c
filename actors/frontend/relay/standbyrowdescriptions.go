package relay

import (
	"fencepost/internal/reads"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// This file lets package prepared remember the row descriptions that a client has received, if the client may read on a lagging standby
// (actors/backend/prepared/matchearlierdescribe.go).

// rememberRowDescription arranges to save the server's answer to the client's Describe of the named statement, for recallRowDescription in
// a later lease. That is needed if the client may read on a lagging standby. The server must already have the statement.
func (r *ChunkForwarder) rememberRowDescription(name []byte) {
	names := r.Session.PreparedNames
	if r.ReadMode == reads.ModeLagging || names.HasDescriptions() {
		r.BeginEdit()
		r.EditedOutput = names.RememberDescription(r.EditedOutput, r.Backend.Statements(), name)
	}
}

// recallRowDescription makes the statement of a Bind expect the columns that were described to the client in an earlier lease. It is called
// before the statement is prepared on the server.
func (r *ChunkForwarder) recallRowDescription(m request.Message, name []byte) {
	r.Session.PreparedNames.AdoptEarlierDescribedTypes(r.Backend.Statements(), name, r.isFollowedByDescribePortal(m))
}

// BindNeedsEvictedRowDescription reports whether m is the Bind of a SELECT whose rows the client may decode by an earlier RowDescription, of which
// Fencepost no longer has a copy. It can be true only with reads = "lagging".
func (r *ChunkForwarder) BindNeedsEvictedRowDescription(m request.Message) bool {
	names := r.Session.PreparedNames
	if m.Type != wire.MsgBind || r.ReadMode != reads.ModeLagging || !names.HasEvictedDescriptions() {
		return false
	}
	bind, _ := m.AsBind()
	isRead := names.Facts(bind.Statement).Kind == sqltext.KindSelect
	return isRead && !r.isFollowedByDescribePortal(m) && names.LacksDescription(bind.Statement, nil)
}

func (r *ChunkForwarder) isFollowedByDescribePortal(bind request.Message) bool {
	rest := r.RestOfChunk()
	next, _ := request.FirstMessage(rest[min(bind.Len(), len(rest)):])
	return next.DescribesPortal()
}
