package sqltext

import (
	"bytes"
	"testing"
)

// The searches agree with package bytes for every placement of the set's bytes in texts of up to 13 bytes.
func TestByteSet(t *testing.T) {
	set := newByteSet("'")
	for length := range 14 {
		for placement := range 1 << length {
			text := make([]byte, length)
			for i := range text {
				text[i] = "x'"[placement>>i&1]
			}
			if got, want := set.lastIndexIn(text), bytes.LastIndexByte(text, '\''); got != want {
				t.Fatalf("last(%q) = %d, want %d", text, got, want)
			}
			for from := range length + 1 {
				before, _, _ := bytes.Cut(text[from:], []byte("'"))
				if got, want := nextCacheKeyStop(text, from), from+len(before); got != want {
					t.Fatalf("nextCacheKeyStop(%q, %d) = %d, want %d", text, from, got, want)
				}
			}
		}
	}
}

func TestNextTurningKnowsEveryByte(t *testing.T) {
	for c := range 256 {
		for at := range 17 {
			text := []byte("(,.*xxxx(,.*xxxxx")
			text[at] = byte(c)
			want := len(text)
			if cacheKeyStopBytes[c] != 0 {
				want = at
			}
			if got := nextCacheKeyStop(text, 0); got != want {
				t.Fatalf("nextCacheKeyStop(%q) = %d, want %d", text, got, want)
			}
		}
	}
}
