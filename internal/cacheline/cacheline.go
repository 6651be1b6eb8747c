// Package cacheline keeps the small lists of different event loops apart in memory.
//
// Go packs small objects side by side. If two loops write to neighbours in one cache line, their cores take that line from each other
// on every transaction. make bench-sharing finds such lines.
package cacheline

// wordsPerLine is for lines of 64 bytes and words of 8.
const wordsPerLine = 8

// NewList returns an empty list whose memory fills whole cache lines. The size of T must be a multiple of a word, which is true of
// every type that contains a pointer.
func NewList[T any]() []T {
	return make([]T, 0, wordsPerLine)
}
