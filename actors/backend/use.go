package backend

import "time"

// A shard whose connections are all unused is probed less often. A connection counts as used from before a holder's first byte until
// the server has answered everything, because a statement may commit long after it was sent.

// minUse is how long a connection counts as used at least, so that a busy one tells its shard once in that time and not for each request.
const minUse = time.Second

// beginUse counts the connection as used, and reports whether it was unused before.
func (b *Backend) beginUse() bool {
	if b.inUse.Armed() || b.target.Use == nil || b.phase == gone {
		return false
	}
	b.target.Use(true)
	b.loop.SetTimer(&b.inUse, minUse)
	return true
}

// InUse reports whether Target.Use was last called with true.
func (b *Backend) InUse() bool { return b.inUse.Armed() }

// checkUse runs when minUse is over.
func (b *Backend) checkUse() {
	if b.conversation.AtRest() && b.conn.Queued() == 0 {
		b.target.Use(false)
	} else {
		b.loop.SetTimer(&b.inUse, minUse)
	}
}

// endUse is for a connection that ends, or leaves its loop.
func (b *Backend) endUse() {
	if b.inUse.Armed() {
		b.loop.StopTimer(&b.inUse)
		b.target.Use(false)
	}
}
