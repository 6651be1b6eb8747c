// Package cacheline keeps the small objects of different event loops apart in memory.
//
// Go packs small objects side by side. If two loops write to neighbours in one cache line, their cores take that line from each other
// on every transaction. make bench-sharing finds such lines.
package cacheline

const (
	lineBytes = 64
	wordBytes = 8
)

// New returns a copy of value that shares no cache line with another object. That costs two lines of memory, so it is not for
// what every idle client has.
func New[T any](value T) *T {
	padded := &struct {
		_     [lineBytes]byte
		value T
		_     [lineBytes]byte
	}{value: value}
	return &padded.value
}

// NewList returns an empty list whose memory fills whole cache lines. The size of T must be a multiple of a word, which is true of
// every type that contains a pointer.
func NewList[T any]() []T {
	return make([]T, 0, lineBytes/wordBytes)
}
