package shared

import (
	"slices"
	"sync"
	"weak"
)

// maxPooledBuffers bounds the number of spare buffers, and so the search for one.
const maxPooledBuffers = 8

// longSQLBufferPool keeps the buffers of dropped long SQL texts for reuse, until the garbage collector frees them. Without the pool, a
// series of long texts would leave several times their share of max_prepared_bytes as garbage. All event loops share the pool.
type longSQLBufferPool struct {
	mutex  sync.Mutex
	spares []weak.Pointer[[]byte] // the oldest first
}

// take returns an empty buffer whose capacity c satisfies bytes <= c <= maxBytes. The caller must ensure that bytes <= maxBytes.
func (s *longSQLBufferPool) take(bytes, maxBytes int) []byte {
	if memory := s.find(bytes, maxBytes); memory != nil {
		return memory
	}
	// The extra capacity is for the parameter types that a Describe adds, and for a later text that is a little longer.
	return make([]byte, 0, min(bytes+bytes/64, maxBytes))
}

func (s *longSQLBufferPool) find(minBytes, maxBytes int) []byte {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	for i, pointer := range slices.Backward(s.spares) {
		if spare := pointer.Value(); spare != nil && cap(*spare) >= minBytes && cap(*spare) <= maxBytes {
			s.spares = slices.Delete(s.spares, i, i+1)
			return (*spare)[:0]
		}
	}
	return nil
}

func (s *longSQLBufferPool) put(memory []byte) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if len(s.spares) == maxPooledBuffers {
		s.spares = slices.Delete(s.spares, 0, 1)
	}
	s.spares = append(s.spares, weak.Make(&memory))
}
