package catalog

import "slices"

// rowSnapshot has the rows from which a Catalog was built, so that the next Fetch needs to get only the rows that have changed. It is
// immutable. Successive snapshots share the chunks and bodies that they have in common.
type rowSnapshot struct {
	server serverProcess
	chunks []*rowChunk // sorted by ID
	bodies map[bodyDigest]*analyzedBody
	bytes  int64
}

// serverProcess identifies a server from its start until it stops, by its version and its start time.
type serverProcess struct {
	version uint32 // server_version_num
	started string
}

func newRowSnapshot(source serverProcess, chunks []*rowChunk) *rowSnapshot {
	s := &rowSnapshot{server: source, chunks: chunks, bodies: map[bodyDigest]*analyzedBody{}}
	var previous *analyzedBody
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

// matchesChecksums reports whether the server version and the checksums in check equal the snapshot's, so that the database is unchanged.
func (s *rowSnapshot) matchesChecksums(check *fetchResponse) bool {
	return s.server.version == check.server.version && slices.EqualFunc(s.chunks, check.chunks, (*rowChunk).hasSameChecksum)
}

// changedChunks returns the IDs of the chunks in check that the snapshot lacks or has with another checksum, in ascending order.
func (s *rowSnapshot) changedChunks(check *fetchResponse) (changed []chunkID) {
	for _, c := range check.chunks {
		if !c.hasSameChecksum(findChunk(s.chunks, c.id)) {
			changed = append(changed, c.id)
		}
	}
	return changed
}

// withFetchedChunks returns a new snapshot whose chunks of rows have the checksums that check lists. It takes each chunk from s, or else
// from fetched. It returns nil if neither has some chunk with the wanted checksum, or if fetched comes from another server process than s.
func (s *rowSnapshot) withFetchedChunks(check, fetched *fetchResponse) *rowSnapshot {
	if fetched.server != s.server {
		return nil
	}
	chunks := make([]*rowChunk, len(check.chunks))
	for i, wanted := range check.chunks {
		c := findChunk(s.chunks, wanted.id)
		if !wanted.hasSameChecksum(c) && fetched.selected.has(wanted.id) {
			c = findChunk(fetched.chunks, wanted.id)
		}
		if !wanted.hasSameChecksum(c) {
			return nil
		}
		chunks[i] = c
	}
	return newRowSnapshot(s.server, chunks)
}
