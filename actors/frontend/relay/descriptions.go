package relay

import (
	"fencepost/internal/reads"
	"fencepost/internal/request"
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
	names := r.Session.Names
	if !names.HasDescriptions() {
		return
	}
	rest := r.Rest()
	next, _ := request.First(rest[min(m.Len(), len(rest)):])
	names.RecallDescription(r.Backend.Statements(), name, next.DescribesPortal())
}
