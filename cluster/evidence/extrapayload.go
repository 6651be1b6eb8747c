package evidence

import (
	"bytes"
	"math"
	"slices"
)

// extraPayloadPrefix begins each record of an extra payload. An extra payload carries bytes other than evidence inside a message of
// records. Each piece of the payload trails a Generation record that has no effect: generation 0 of no shard.
var extraPayloadPrefix [ageLength + forgetLength]byte

// AppendExtraPayload appends arbitrary bytes to a message of records, for ExtractExtraPayload to read. A message has at most one extra
// payload.
func AppendExtraPayload(message, payload []byte) []byte {
	const pieceLength = math.MaxUint8 - len(extraPayloadPrefix)
	pieces := len(payload)/pieceLength + 1
	message = slices.Grow(message, pieces*(2+math.MaxUint8))
	for piece := range slices.Chunk(payload, pieceLength) {
		message = append(message, byte(Generation), byte(len(extraPayloadPrefix)+len(piece)))
		message = append(message, extraPayloadPrefix[:]...)
		message = append(message, piece...)
	}
	return message
}

// ExtractExtraPayload returns a copy of the payload that AppendExtraPayload added to a message, or nil if there is none.
func ExtractExtraPayload(message []byte) (payload []byte) {
	eachRecord(message, func(kind Kind, body []byte) {
		if isExtraPayloadRecord(kind, body) {
			payload = append(payload, body[len(extraPayloadPrefix):]...)
		}
	})
	return payload
}

func isExtraPayloadRecord(kind Kind, body []byte) bool {
	return kind == Generation && len(body) > len(extraPayloadPrefix) && bytes.HasPrefix(body, extraPayloadPrefix[:])
}
