package evidence

import (
	"bytes"
	"math"
	"slices"
)

// An annex carries bytes that are no evidence in a message of records. Versions up to 0.4.0 report a record of an unknown kind as
// a problem, but they pass over the further fields of a known one. So each piece of an annex follows a record that says nothing:
// generation 0 of no shard.
var annexMark [ageLength + forgetLength]byte

// AppendAnnex appends an annex to a message. A message has one at most.
func AppendAnnex(message, annex []byte) []byte {
	const pieceLength = math.MaxUint8 - len(annexMark)
	pieces := len(annex)/pieceLength + 1
	message = slices.Grow(message, pieces*(2+math.MaxUint8))
	for piece := range slices.Chunk(annex, pieceLength) {
		message = append(message, byte(Generation), byte(len(annexMark)+len(piece)))
		message = append(message, annexMark[:]...)
		message = append(message, piece...)
	}
	return message
}

// Annex returns a copy of a message's annex, or nil if it has none.
func Annex(message []byte) (annex []byte) {
	eachRecord(message, func(kind Kind, body []byte) {
		if isAnnex(kind, body) {
			annex = append(annex, body[len(annexMark):]...)
		}
	})
	return annex
}

func isAnnex(kind Kind, body []byte) bool {
	return kind == Generation && len(body) > len(annexMark) && bytes.HasPrefix(body, annexMark[:])
}
