package prepared

import (
	"maps"
	"slices"
)

// NoteNewClient notes that the present holder is another client than the last one. Store.Begin must have been called.
func (c *Cache) NoteNewClient() { c.clientSince = c.since }

// CloseOtherClients appends a Close for each statement of the connection whose text may not be the client's own, so that
// pg_prepared_statements does not show it. Its owners parse it again when they need it. Unsure must be false.
func (n *Names) CloseOtherClients(out []byte, c *Cache) []byte {
	own := make(map[*Statement]bool, len(n.byName))
	for _, name := range n.Sorted() {
		own[n.byName[name].st] = true
	}
	return c.closeUnless(out, func(e *cacheEntry) bool { return e.parseClock > c.clientSince || own[e.statement] })
}

// CloseAllBut is like CloseOtherClients, but also closes the client's own statements, except for the one with this name.
func (n *Names) CloseAllBut(out []byte, c *Cache, name []byte) []byte {
	kept := n.find(name)
	return c.closeUnless(out, func(e *cacheEntry) bool { return kept != nil && e.statement == kept.st })
}

func (c *Cache) closeUnless(out []byte, stays func(*cacheEntry) bool) []byte {
	for e := c.oldest; e != nil; {
		next := e.newer
		if !stays(e) {
			out = c.close(out, e)
		}
		e = next
	}
	return out
}

// Sorted returns the names of the client's statements.
func (n *Names) Sorted() []string { return slices.Sorted(maps.Keys(n.byName)) }

// CloseInternal appends a Close for one of Fencepost's own statements, which the cache does not track.
func (c *Cache) CloseInternal(out []byte, name string) []byte {
	c.sent(addedClose, op{})
	return appendClose(out, name)
}
