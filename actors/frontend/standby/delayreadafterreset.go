package standby

import (
	"fencepost/actors/frontend/relay"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
)

// ReadAfterResetDelay holds back a read that directly follows a reset request such as DISCARD ALL (see readFollowsReset). It is a feature
// of the reset's lease, which is on the primary. The read waits until that lease is over, so that it gets a checkout of its own.
type ReadAfterResetDelay struct {
	relay.BaseFeature
	lease *relay.Lease
	// keptConnection is set if the lease has continued after the reset was answered. The read then waits no longer.
	keptConnection bool
}

// JoinLease resets b, and adds it to the lease as a feature.
func (b *ReadAfterResetDelay) JoinLease(l *relay.Lease) {
	*b = ReadAfterResetDelay{lease: l}
	l.AddFeature(b)
}

// BeginChunk implements relay.Feature. It ends the read's wait if the lease has continued after the reset was answered.
func (b *ReadAfterResetDelay) BeginChunk(*relay.ChunkForwarder) {
	b.keptConnection = b.keptConnection || b.lease.Server.IsBetweenRequests() && b.lease.BytesSent > 0
}

// CheckMessage implements relay.Feature. It stops the forwarding of the client's messages while the read must wait, and never returns an
// error.
func (b *ReadAfterResetDelay) CheckMessage(r *relay.ChunkForwarder, _ request.Message) *pgerr.Error {
	r.IsStopped = b.BlocksClientInput(true)
	return nil
}

// BlocksClientInput implements relay.Feature. It is true at a boundary while the server has not finished answering the reset.
func (b *ReadAfterResetDelay) BlocksClientInput(atBoundary bool) bool {
	return atBoundary && !b.keptConnection && b.lease.Server.OwesReadyForQuery()
}
