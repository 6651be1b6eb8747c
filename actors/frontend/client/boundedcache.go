package client

import "unique"

const (
	// maxCacheEntries bounds the entries of a map whose keys are chosen by clients.
	maxCacheEntries = 256
	// maxCacheBytes bounds each SizedCache.
	maxCacheBytes = 1 << 20
)

// PutBounded stores an entry in *m, which it allocates if necessary, and returns v. A full map is emptied first. Only the number of entries
// is bounded, so they must be small and of a fixed size.
func PutBounded[K comparable, V any](m *map[K]V, k K, v V) V {
	if _, known := (*m)[k]; *m == nil || !known && len(*m) >= maxCacheEntries {
		*m = map[K]V{}
	}
	(*m)[k] = v
	return v
}

// SizedCache is a bounded map for entries whose size clients control. When it is full, it drops all entries. The zero value is an empty
// cache.
type SizedCache[K comparable, V any] struct {
	entries map[K]V
	bytes   int
}

// Get returns the zero value if there is no entry.
func (c *SizedCache[K, V]) Get(k K) (v V, found bool) {
	v, found = c.entries[k]
	return v, found
}

// Put stores v, unless it exceeds the size of the whole cache, and returns v. bytes is the memory that the key and the value retain.
func (c *SizedCache[K, V]) Put(k K, v V, bytes int) V {
	if bytes > maxCacheBytes {
		delete(c.entries, k)
		return v
	}
	if len(c.entries) >= maxCacheEntries || c.bytes+bytes > maxCacheBytes {
		*c = SizedCache[K, V]{}
	}
	c.bytes += bytes
	return PutBounded(&c.entries, k, v)
}

// InternedBytes returns the total length of some interned strings, such as the keys of settings and parameters. Zero handles count as
// empty.
func InternedBytes(keys ...unique.Handle[string]) (bytes int) {
	for _, key := range keys {
		if key != (unique.Handle[string]{}) {
			bytes += len(key.Value())
		}
	}
	return bytes
}
