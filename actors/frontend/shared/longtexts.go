package shared

import (
	"slices"
	"sync"
	"weak"
)

// maxSpareLongTexts bounds the search for a spare.
const maxSpareLongTexts = 8

// spareLongTexts is the memory of long texts that were dropped, until the garbage collector takes it. Without it, a series of long
// texts would leave several times their share of max_prepared_bytes as garbage. All event loops share it.
type spareLongTexts struct {
	mutex  sync.Mutex
	spares []weak.Pointer[[]byte] // the oldest first
}

// take returns empty memory for a text. Its capacity is at most maxBytes, which must not be less than bytes.
func (s *spareLongTexts) take(bytes, maxBytes int) []byte {
	if memory := s.find(bytes, maxBytes); memory != nil {
		return memory
	}
	// The extra room is for the parameter types that a Describe adds, and for a later text that is a little longer.
	return make([]byte, 0, min(bytes+bytes/64, maxBytes))
}

func (s *spareLongTexts) find(minBytes, maxBytes int) []byte {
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

func (s *spareLongTexts) put(memory []byte) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if len(s.spares) == maxSpareLongTexts {
		s.spares = slices.Delete(s.spares, 0, 1)
	}
	s.spares = append(s.spares, weak.Make(&memory))
}
