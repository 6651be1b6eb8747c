package product

import (
	"context"

	"golang.org/x/sync/errgroup"
)

// FleetSection returns the section [fleet] of one member of a fleet of size members. The member listens at bind, and finds the
// others at the addresses in join.
func FleetSection(fleet, member string, peerID, size int, bind string, join []string) Section {
	return Section{"name": fleet, "member": member, "peer_id": peerID, "fleet_size": size, "bind": bind, "join": join}
}

// StartAll starts the members of a fleet at the same time, because each waits for the others before it serves clients.
// After an error some of them may be running.
func StartAll(ctx context.Context, members []*Fencepost) error {
	var starts errgroup.Group
	for _, m := range members {
		starts.Go(func() error { return m.Start(ctx) })
	}
	return starts.Wait()
}
