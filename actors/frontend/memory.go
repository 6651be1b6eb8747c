package frontend

import (
	"time"
	"unique"
)

// This file bounds what an event loop keeps for its sessions, and releases what clients have left behind
// (docs/dev/decisions/0092-side-connections-and-memory.md).

const (
	// maxRemembered bounds the entries of a map whose keys clients can make up.
	maxRemembered = 256
	// maxCacheBytes bounds each sizedCache.
	maxCacheBytes = 1 << 20
	// maxSpareBytes bounds the buffers of a checkout or a receiptTaker that is kept for later.
	maxSpareBytes = 4 << 10
	// releaseDelay is how long after a client's end the loop releases its memory. All who leave meanwhile share one release.
	releaseDelay = 2 * time.Second
)

// remember puts a small entry of a fixed size into a map. A full map begins anew.
func remember[K comparable, V any](m *map[K]V, k K, v V) V {
	if _, known := (*m)[k]; *m == nil || !known && len(*m) >= maxRemembered {
		*m = map[K]V{}
	}
	(*m)[k] = v
	return v
}

// sizedCache is a map for entries whose size clients choose. A full one begins anew. The zero value is empty.
type sizedCache[K comparable, V any] struct {
	entries map[K]V
	bytes   int
}

// put returns v. bytes is what the key and the value keep in memory.
func (c *sizedCache[K, V]) put(k K, v V, bytes int) V {
	if bytes > maxCacheBytes {
		delete(c.entries, k)
		return v
	}
	if len(c.entries) >= maxRemembered || c.bytes+bytes > maxCacheBytes {
		*c = sizedCache[K, V]{}
	}
	c.bytes += bytes
	return remember(&c.entries, k, v)
}

// internedBytes is the length of the texts that some keys of settings and parameters keep in memory.
func internedBytes(keys ...unique.Handle[string]) (bytes int) {
	for _, key := range keys {
		if key != (unique.Handle[string]{}) {
			bytes += len(key.Value())
		}
	}
	return bytes
}

// releaseSoon is called when a client has left.
func (s *Sessions) releaseSoon() {
	if !s.release.Armed() {
		s.Loop.SetTimer(&s.release, releaseDelay)
	}
}

// releaseMemory drops what only saves work, and may point to clients that have left. It is not cleared after each use, because every
// transaction would pay for that. The answers to wishes stay, because they let clients log in without a server.
func (s *Sessions) releaseMemory() {
	p := &s.place
	p.preludes = preludeCache{}
	p.checkouts = emptied(p.checkouts)
	p.leases.release()
	s.statements.Shrink()
	s.reader.Forget()
}

// release drops the spare leases.
func (s *spareLeases) release() {
	s.leases = emptied(s.leases)
	s.takers = nil
	s.journalBytes = 0
}

// emptied also clears the elements beyond the length of a list, which were taken from it.
func emptied[T any](list []*T) []*T {
	clear(list[:cap(list)])
	return list[:0]
}
