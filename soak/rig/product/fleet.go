package product

import (
	"context"
	"crypto/rand"
	"encoding/base64"

	"golang.org/x/sync/errgroup"
)

// FleetKey is the secret_key of the fleets that this process starts. Each run draws its own.
var FleetKey = newFleetKey()

func newFleetKey() string {
	key := make([]byte, 32)
	rand.Read(key)
	return base64.StdEncoding.EncodeToString(key)
}

// FleetSection returns the section [fleet] of one member of a fleet of size members. The member listens at bind, and finds the
// others at the addresses in join.
func FleetSection(fleet, member string, peerID, size int, bind string, join []string) Section {
	return Section{"name": fleet, "member": member, "peer_id": peerID, "fleet_size": size, "bind": bind, "join": join, "secret_key": FleetKey}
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
