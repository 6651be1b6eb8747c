package relay

import (
	"fencepost/internal/reads"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// This file shows package prepared the descriptions of a client that may read on a lagging standby (prepared/descriptions.go).

// rememberDescription is called for a Describe of a statement, when the server has that statement.
func (r *Pass) rememberDescription(name []byte) {
	names := r.Session.Names
	if r.Reading == reads.Lagging || names.HasDescriptions() {
		r.BeginEdit()
		r.Out = names.RememberDescription(r.Out, r.Backend.Statements(), name)
	}
}

// recallDescription is called for a Bind, before the server is given its statement.
func (r *Pass) recallDescription(m request.Message, name []byte) {
	r.Session.Names.RecallDescription(r.Backend.Statements(), name, r.describesPortalOf(m))
}

// LacksDescription reports whether a message binds a read whose rows the client may decode by a description that is no longer kept.
func (r *Pass) LacksDescription(m request.Message) bool {
	names := r.Session.Names
	if m.Type != wire.MsgBind || r.Reading != reads.Lagging || !names.HasForgottenDescriptions() {
		return false
	}
	bind, _ := m.Bind()
	isRead := names.Facts(bind.Statement).Kind == sqltext.Select
	return isRead && !r.describesPortalOf(m) && names.LacksDescription(bind.Statement, nil)
}

func (r *Pass) describesPortalOf(bind request.Message) bool {
	rest := r.Rest()
	next, _ := request.First(rest[min(bind.Len(), len(rest)):])
	return next.DescribesPortal()
}
