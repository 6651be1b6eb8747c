package catalog

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math/bits"
	"slices"
)

// rowChunk has the rows of one catalogSection whose keys are in one range of OIDs. It is the unit in which rows are compared and fetched.
// It does not change after the query that fetched it has ended.
type rowChunk struct {
	id       chunkID
	checksum string
	// packedRows stores each row as its difference from the previous row, because neighbouring rows have most of their text in common. A
	// row begins with a bit mask of the columns that differ. For each of these columns follow the length of the common prefix, the length
	// of the remaining bytes, and the remaining bytes.
	packedRows []byte
	// bodies has one entry for each rowCode. The text of the code is not kept.
	bodies []*analyzedBody
}

// chunkID has the index of a section in its high bits, and the number of a range of OIDs in its low bits.
type chunkID uint32

const (
	// oidRangeBits makes ranges of 1,024 OIDs, which is about a hundred tables.
	oidRangeBits = 10
	lastOIDRange = 1<<(32-oidRangeBits) - 1
	// maxColumns must be at least the number of columns in any row. chunkWriter drops further columns.
	maxColumns = 10
)

func chunkIDOf(section int, oid uint32) chunkID {
	return chunkID(section)<<(32-oidRangeBits) | chunkID(oid>>oidRangeBits)
}

func (id chunkID) section() int { return int(id >> (32 - oidRangeBits)) }

func (id chunkID) oidRange() uint32 { return uint32(id & lastOIDRange) }

func (c *rowChunk) compareID(id chunkID) int { return cmp.Compare(c.id, id) }

// findChunk returns nil if the chunk is not there.
func findChunk(sorted []*rowChunk, id chunkID) *rowChunk {
	if i, found := slices.BinarySearchFunc(sorted, id, (*rowChunk).compareID); found {
		return sorted[i]
	}
	return nil
}

// hasSameChecksum reports whether two chunks have the same ID and checksum, and so stand for the same rows. other may be nil.
func (c *rowChunk) hasSameChecksum(other *rowChunk) bool {
	return other != nil && c.id == other.id && c.checksum == other.checksum
}

// shrinkToFit frees the spare capacity of the chunk's slices.
func (c *rowChunk) shrinkToFit() {
	c.packedRows = slices.Clone(c.packedRows)
	c.bodies = slices.Clone(c.bodies)
}

// chunkWriter adds rows to chunks, in any order.
type chunkWriter struct {
	chunk    *rowChunk // the chunk to which the previous row was added
	previous [maxColumns][]byte
}

// add appends a copy of the row r to the chunk c. b is the analysis of a rowCode, and nil for other rows.
func (w *chunkWriter) add(c *rowChunk, r resultRow, b *analyzedBody) {
	if b != nil {
		r = r[:min(len(r), codeTextColumn)]
		c.bodies = append(c.bodies, b)
	}
	var differing uint64
	for i := range w.previous {
		if c != w.chunk || !bytes.Equal(w.previous[i], r.column(i)) {
			differing |= 1 << i
		}
	}
	c.packedRows = binary.AppendUvarint(c.packedRows, differing)
	for ; differing != 0; differing &= differing - 1 {
		i := bits.TrailingZeros64(differing)
		column, shared := r.column(i), 0
		if c == w.chunk {
			shared = commonPrefix(w.previous[i], column)
		}
		c.packedRows = binary.AppendUvarint(c.packedRows, uint64(shared))
		c.packedRows = binary.AppendUvarint(c.packedRows, uint64(len(column)-shared))
		c.packedRows = append(c.packedRows, column[shared:]...)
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

// rows yields each row, together with its analysis if it is a rowCode. A row is valid only until the next one is yielded, and must not be
// changed. A NULL column is yielded as an empty one.
func (c *rowChunk) rows(yield func(resultRow, *analyzedBody) bool) {
	packed, bodies := c.packedRows, c.bodies
	nextNumber := func() uint64 {
		n, size := binary.Uvarint(packed)
		packed = packed[size:]
		return n
	}
	const usualLength = 16
	r := slices.AppendSeq(make(resultRow, 0, maxColumns), slices.Chunk(make([]byte, maxColumns*usualLength), usualLength))
	for len(packed) > 0 {
		for differing := nextNumber(); differing != 0; differing &= differing - 1 {
			i := bits.TrailingZeros64(differing)
			shared := nextNumber()
			rest := nextNumber()
			r[i] = append(r[i][:shared], packed[:rest]...)
			packed = packed[rest:]
		}
		var b *analyzedBody
		if r.firstByte(0) == rowCode {
			b, bodies = bodies[0], bodies[1:]
		}
		if !yield(r, b) {
			return
		}
	}
}
