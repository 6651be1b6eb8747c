package catalogs

import (
	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/lane"
)

// Request sends a Read to the actor Catalogs, if one is due and the budget allows it. It must be called on the source's loop.
func Request(root *actor.RootContext, catalogs *actor.PID, from lane.CatalogSource) {
	b, spec := from.Backend, from.Spec
	ticket, isAllowed := from.Watch.Take(from.Loop.Clock().Now().Time(), b.Host())
	if !isAllowed {
		return
	}
	read := &Read{
		Ticket:     ticket,
		Server:     b.SameServer(ApplicationName),
		Pool:       Pool{Lane: from.Lane, Loop: from.Loop, Target: lane.PreferStandby},
		MustBorrow: spec.DBLimit > 0 || spec.UserLimit > 0 || spec.ServerLimit > 0,
	}
	// A further connection could take the place that the pool needs to grow.
	if b.Login().Origin.HasConnectionLimit && spec.Size > 1 {
		read.MustBorrow = true
	}
	if b.Writes() {
		read.Pool.Target = lane.ReadWrite
	}
	root.Send(catalogs, read)
}
