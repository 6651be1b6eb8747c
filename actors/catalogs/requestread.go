package catalogs

import (
	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/lane"
)

// RequestReadIfDue sends a ReadRequest to the ReaderSupervisor, if the Watch permits a read of the catalog now. It must be called on
// from.Loop.
func RequestReadIfDue(root *actor.RootContext, catalogs *actor.PID, from lane.CatalogReadRequest) {
	b, spec := from.Backend, from.Spec
	ticket, isAllowed := from.Watch.TryBeginFetch(from.Loop.Clock().Now().ToTime(), b.CatalogNeed())
	if !isAllowed {
		return
	}
	read := &ReadRequest{
		Ticket:     ticket,
		Server:     b.SameServer(ApplicationName),
		Pool:       PoolRef{Lane: from.Lane, Loop: from.Loop, Target: lane.PreferStandby},
		MustBorrow: spec.DBLimit > 0 || spec.UserLimit > 0 || spec.ServerLimit > 0,
	}
	// A further connection could take a slot under the connection limit that the pool needs to grow.
	if b.Login().Origin.HasConnectionLimit && spec.Size > 1 {
		read.MustBorrow = true
	}
	if b.Writes() {
		read.Pool.Target = lane.ReadWrite
	}
	root.Send(catalogs, read)
}
