package standby

import (
	"fencepost/actors/frontend/relay"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
)

// BeforeRead is the feature of a lease of the primary whose request is followed by a read (readFollowsReset). That read waits until the
// lease is over, and so gets a checkout of its own.
type BeforeRead struct {
	relay.NoFeature
	lease *relay.Lease
	// isOver is set when the client has kept its connection after all.
	isOver bool
}

// Join puts the feature in force, in this memory.
func (b *BeforeRead) Join(l *relay.Lease) {
	*b = BeforeRead{lease: l}
	l.Join(b)
}

// BeginPass implements Feature.
func (b *BeforeRead) BeginPass(*relay.Pass) {
	b.isOver = b.isOver || b.lease.Server.AtRest() && b.lease.BytesSent > 0
}

// Check implements Feature.
func (b *BeforeRead) Check(r *relay.Pass, _ request.Message) *pgerr.Error {
	r.Waits = b.BlocksClient(true)
	return nil
}

// BlocksClient implements Feature.
func (b *BeforeRead) BlocksClient(atBoundary bool) bool {
	return atBoundary && !b.isOver && b.lease.Server.OwesReady()
}
