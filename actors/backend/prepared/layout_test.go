package prepared

import (
	"testing"
	"unsafe"
)

// Go aligns an object whose size is a multiple of a cache line, so clients on different event loops share no line.
func TestNamesFillWholeCacheLines(t *testing.T) {
	const cacheLine = 64
	size := unsafe.Sizeof(Names{})
	if size%cacheLine != 0 {
		t.Errorf("Names has %d bytes: change its padding to reach a multiple of %d", size, cacheLine)
	}
}
