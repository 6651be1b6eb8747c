package backend

import "time"

// useFor is how long a connection counts as used at least, so that a busy one tells its shard once in that time and not per request.
const useFor = time.Second

// use keeps the shard from resting, from before a holder's first byte until the server owes nothing: a statement may commit long after
// it was sent. first: nothing else is under way.
func use(b *Backend) (first bool) {
	if first = !b.inUse.Armed() && b.target.Use != nil && b.phase != gone; first {
		b.target.Use(true)
		b.loop.SetTimer(&b.inUse, useFor)
	}
	return first
}

func useOver(b *Backend) {
	if b.Tracker.AtRest() && b.conn.Queued() == 0 {
		b.target.Use(false)
	} else {
		b.loop.SetTimer(&b.inUse, useFor)
	}
}

// unuse is for a connection that ends, or leaves its loop.
func unuse(b *Backend) {
	if b.inUse.Armed() {
		b.loop.StopTimer(&b.inUse)
		b.target.Use(false)
	}
}
