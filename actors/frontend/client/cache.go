package client

import "unique"

const (
	// maxRemembered bounds the entries of a map whose keys clients can make up.
	maxRemembered = 256
	// maxCacheBytes bounds each SizedCache.
	maxCacheBytes = 1 << 20
)

// Remember puts a small entry of a fixed size into a map. A full map begins anew.
func Remember[K comparable, V any](m *map[K]V, k K, v V) V {
	if _, known := (*m)[k]; *m == nil || !known && len(*m) >= maxRemembered {
		*m = map[K]V{}
	}
	(*m)[k] = v
	return v
}

// SizedCache is a map for entries whose size clients choose. A full one begins anew. The zero value is empty.
type SizedCache[K comparable, V any] struct {
	entries map[K]V
	bytes   int
}

// Get returns the zero value if there is no entry.
func (c *SizedCache[K, V]) Get(k K) (v V, found bool) {
	v, found = c.entries[k]
	return v, found
}

// Put returns v. bytes is what the key and the value keep in memory.
func (c *SizedCache[K, V]) Put(k K, v V, bytes int) V {
	if bytes > maxCacheBytes {
		delete(c.entries, k)
		return v
	}
	if len(c.entries) >= maxRemembered || c.bytes+bytes > maxCacheBytes {
		*c = SizedCache[K, V]{}
	}
	c.bytes += bytes
	return Remember(&c.entries, k, v)
}

// InternedBytes is the length of the texts that some keys of settings and parameters keep in memory.
func InternedBytes(keys ...unique.Handle[string]) (bytes int) {
	for _, key := range keys {
		if key != (unique.Handle[string]{}) {
			bytes += len(key.Value())
		}
	}
	return bytes
}
