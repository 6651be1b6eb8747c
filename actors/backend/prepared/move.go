package prepared

// Pack makes a cache whose server is at rest independent of its event loop: it gets private copies of its statements.
func (c *Cache) Pack() {
	c.Rested()
	c.counts = nil
	from := c.store
	c.store = new(Store)
	c.replaceStatements(func(st *Statement) *Statement {
		from.release(st)
		return c.store.adopt(st)
	})
}

// unpack makes the statements of a cache those of the store.
func (s *Store) unpack(c *Cache) {
	c.store = s
	c.replaceStatements(s.adopt)
}

// adopt finds or makes the store's own equal of another store's statement, and holds it once more.
func (s *Store) adopt(other *Statement) *Statement {
	if other.size() > MaxCacheBytes { // Its owners stay on the other loop, so nobody here would free its text.
		return &Statement{arrivingBytes: other.size(), refs: 1}
	}
	st := s.byKey[other.key]
	if st == nil {
		st = new(*other)
		st.refs, st.owners, st.closing = 0, 0, 0
		s.add(st)
	}
	st.refs++
	return st
}
