// Package cacheline keeps the small objects of different event loops apart in memory, to avoid false sharing.
//
// Go packs small objects side by side. If two loops write to neighbouring objects in one cache line, their cores take that line from each
// other on every transaction. make bench-sharing finds such lines.
package cacheline

const (
	lineBytes = 64
	wordBytes = 8
)

// NewPadded returns a copy of value that shares no cache line with another object. The padding costs two cache lines of memory, so do not
// use it for an object that every idle client has.
func NewPadded[T any](value T) *T {
	padded := &struct {
		_     [lineBytes]byte
		value T
		_     [lineBytes]byte
	}{value: value}
	return &padded.value
}

// NewAlignedSlice returns an empty slice whose backing array fills whole cache lines. The size of T must be a multiple of a word, which is
// true of every type that contains a pointer.
func NewAlignedSlice[T any]() []T {
	return make([]T, 0, lineBytes/wordBytes)
}
