package catalog

import "slices"

// snapshot has the rows from which a Catalog was built, so that the next Read fetches only those that have changed. It is immutable.
// Successive snapshots share the chunks and bodies that they have in common.
type snapshot struct {
	source serverProcess
	chunks []*chunk // sorted by ID
	bodies map[digest]*body
	bytes  int64
}

// serverProcess identifies one run of one server.
type serverProcess struct {
	version uint32 // server_version_num
	started string
}

func newSnapshot(source serverProcess, chunks []*chunk) *snapshot {
	s := &snapshot{source: source, chunks: chunks, bodies: map[digest]*body{}}
	var previous *body
	for _, c := range chunks {
		s.bytes += c.bytes()
		for _, b := range c.bodies {
			if b != previous && s.bodies[b.digest] == nil {
				s.bodies[b.digest] = b
				s.bytes += b.bytes()
			}
			previous = b
		}
	}
	s.bytes += mapBytes(s.bodies)
	return s
}

// matches reports whether the database is as the snapshot has it.
func (s *snapshot) matches(check *response) bool {
	return s.source.version == check.source.version && slices.EqualFunc(s.chunks, check.chunks, (*chunk).matches)
}

// changedChunks returns the chunks that are new or have another checksum, in ascending order.
func (s *snapshot) changedChunks(check *response) (changed []chunkID) {
	for _, c := range check.chunks {
		if !c.matches(findChunk(s.chunks, c.id)) {
			changed = append(changed, c.id)
		}
	}
	return changed
}

// updated returns the snapshot that has the checksums of check. It returns nil if one of its chunks is neither in s nor among the fetched.
func (s *snapshot) updated(check, fetched *response) *snapshot {
	if fetched.source != s.source {
		return nil
	}
	chunks := make([]*chunk, len(check.chunks))
	for i, wanted := range check.chunks {
		c := findChunk(s.chunks, wanted.id)
		if !wanted.matches(c) && fetched.selected.has(wanted.id) {
			c = findChunk(fetched.chunks, wanted.id)
		}
		if !wanted.matches(c) {
			return nil
		}
		chunks[i] = c
	}
	return newSnapshot(s.source, chunks)
}
