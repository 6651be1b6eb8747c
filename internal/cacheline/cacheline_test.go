package cacheline

import (
	"testing"
	"unsafe"
)

func TestNoTwoObjectsShareALine(t *testing.T) {
	// The map keeps the objects alive, so that no address is used twice.
	owners := map[uintptr]**int{}
	for range 100 {
		list := append(NewAlignedSlice[*int](), nil)
		for _, object := range []**int{NewPadded[*int](nil), &list[0]} {
			line := uintptr(unsafe.Pointer(object)) / lineBytes
			if owners[line] != nil {
				t.Fatalf("%p and %p share a cache line", owners[line], object)
			}
			owners[line] = object
		}
	}
}
