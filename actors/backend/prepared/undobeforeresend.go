package prepared

import "slices"

// UndoPendingForClient undoes the effect of all unanswered messages on the client's statements, so that the messages can be sent to another
// server. Unlike after Drop, the cache still tracks the answers, and the connection stays usable.
func (c *Cache) UndoPendingForClient() {
	open := c.open()
	for i := range slices.Backward(open) {
		open[i].undoForClient(false, nil)
	}
	for i := range open {
		o := &open[i]
		c.releaseOp(&op{names: o.names, was: o.was, priorBytes: o.priorBytes})
		*o = op{batch: o.batch, parsed: o.parsed, closed: o.closed, described: o.described, discardsPlans: o.discardsPlans}
	}
}
