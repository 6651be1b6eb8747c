package prepared

import "slices"

// Disown takes back what the unanswered messages have done to the client's statements, so that it can send them to another server.
// Unlike after Drop, the cache still follows the answers, and the connection stays usable.
func (c *Cache) Disown() {
	open := c.open()
	for i := range slices.Backward(open) {
		open[i].undoForClient(false, nil)
	}
	for i := range open {
		o := &open[i]
		c.releaseOp(&op{names: o.names, was: o.was, priorBytes: o.priorBytes})
		*o = op{batch: o.batch, parsed: o.parsed, closed: o.closed, described: o.described}
	}
}
