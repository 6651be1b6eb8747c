package backend

import "time"

// A shard whose connections are all unused is probed less often. A connection counts as used from before a holder's first byte until
// the server has answered everything, because a statement may commit long after it was sent.

// minInUseDuration is the minimum time for which a connection counts as used. A busy connection thus notifies its shard at most once in
// that time, and not for each request.
const minInUseDuration = time.Second

// markInUse counts the connection as used, and reports whether it was unused before.
func (b *Backend) markInUse() bool {
	if b.inUse.Armed() || b.target.Use == nil || b.phase == gone {
		return false
	}
	b.target.Use(true)
	b.loop.SetTimer(&b.inUse, minInUseDuration)
	return true
}

// IsReportedBusyToShard reports whether the shard was last told, through Target.Use, that this connection carries requests. A shard whose
// connections are all unused is probed less often.
func (b *Backend) IsReportedBusyToShard() bool { return b.inUse.Armed() }

// markUnusedIfIdle runs when minInUseDuration is over. If the connection is still busy, it counts as used for another such period.
func (b *Backend) markUnusedIfIdle() {
	if b.conversation.IsBetweenRequests() && b.conn.Queued() == 0 {
		b.target.Use(false)
	} else {
		b.loop.SetTimer(&b.inUse, minInUseDuration)
	}
}

// markUnused stops counting the connection as used. It is called when the connection ends or moves to another event loop.
func (b *Backend) markUnused() {
	if b.inUse.Armed() {
		b.loop.StopTimer(&b.inUse)
		b.target.Use(false)
	}
}
