package catalog

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math/bits"
	"slices"
)

// chunk has the rows of one section whose keys are in one range of OIDs. It does not change after its query has ended.
type chunk struct {
	id       chunkID
	checksum string
	// packed has each row as its difference from the row before, because neighbours have most of their text in common. A row begins
	// with a bit mask of the columns that differ. Each of these has the length of the common prefix, the length of the rest, and the rest.
	packed []byte
	// bodies has one entry for each rowCode. The text of the code is not kept.
	bodies []*body
}

// chunkID has the index of a section in its high bits, and the number of a range of OIDs in its low bits.
type chunkID uint32

const (
	// rangeBits makes ranges of 1,024 OIDs, which is about a hundred tables.
	rangeBits = 10
	lastRange = 1<<(32-rangeBits) - 1
	// maxColumns is more than any row has.
	maxColumns = 10
)

func chunkOf(section int, oid uint32) chunkID {
	return chunkID(section)<<(32-rangeBits) | chunkID(oid>>rangeBits)
}

func (id chunkID) section() int { return int(id >> (32 - rangeBits)) }

func (id chunkID) oidRange() uint32 { return uint32(id & lastRange) }

func (c *chunk) compare(id chunkID) int { return cmp.Compare(c.id, id) }

// findChunk returns nil if the chunk is not there.
func findChunk(sorted []*chunk, id chunkID) *chunk {
	if i, found := slices.BinarySearchFunc(sorted, id, (*chunk).compare); found {
		return sorted[i]
	}
	return nil
}

// matches reports whether both stand for the same rows. other may be nil.
func (c *chunk) matches(other *chunk) bool {
	return other != nil && c.id == other.id && c.checksum == other.checksum
}

// trim gives back the room for further rows.
func (c *chunk) trim() {
	c.packed = slices.Clone(c.packed)
	c.bodies = slices.Clone(c.bodies)
}

// chunkWriter adds rows to chunks, in any order.
type chunkWriter struct {
	chunk    *chunk // that has the previous row
	previous [maxColumns][]byte
}

// add copies a row. b is the body of a rowCode, and otherwise nil.
func (w *chunkWriter) add(c *chunk, r row, b *body) {
	if b != nil {
		r = r[:min(len(r), codeTextColumn)]
		c.bodies = append(c.bodies, b)
	}
	var differing uint64
	for i := range w.previous {
		if c != w.chunk || !bytes.Equal(w.previous[i], r.at(i)) {
			differing |= 1 << i
		}
	}
	c.packed = binary.AppendUvarint(c.packed, differing)
	for ; differing != 0; differing &= differing - 1 {
		i := bits.TrailingZeros64(differing)
		column, shared := r.at(i), 0
		if c == w.chunk {
			shared = commonPrefix(w.previous[i], column)
		}
		c.packed = binary.AppendUvarint(c.packed, uint64(shared))
		c.packed = binary.AppendUvarint(c.packed, uint64(len(column)-shared))
		c.packed = append(c.packed, column[shared:]...)
		w.previous[i] = append(w.previous[i][:0], column...)
	}
	w.chunk = c
}

func commonPrefix(a, b []byte) (length int) {
	for length < min(len(a), len(b)) && a[length] == b[length] {
		length++
	}
	return length
}

// rows yields each row, with its body if it is a rowCode. A row is valid until the next one, and must not be changed. NULL is empty.
func (c *chunk) rows(yield func(row, *body) bool) {
	packed, bodies := c.packed, c.bodies
	nextNumber := func() uint64 {
		n, size := binary.Uvarint(packed)
		packed = packed[size:]
		return n
	}
	const usualLength = 16
	r := slices.AppendSeq(make(row, 0, maxColumns), slices.Chunk(make([]byte, maxColumns*usualLength), usualLength))
	for len(packed) > 0 {
		for differing := nextNumber(); differing != 0; differing &= differing - 1 {
			i := bits.TrailingZeros64(differing)
			shared := nextNumber()
			rest := nextNumber()
			r[i] = append(r[i][:shared], packed[:rest]...)
			packed = packed[rest:]
		}
		var b *body
		if r.letter(0) == rowCode {
			b, bodies = bodies[0], bodies[1:]
		}
		if !yield(r, b) {
			return
		}
	}
}
