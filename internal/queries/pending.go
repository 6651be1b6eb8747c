package queries

import (
	"slices"
	"strings"

	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// maxPendingMessages is how many messages Pending reads.
const maxPendingMessages = 12

// Pending returns the shape of the first statement in messages that no server has got yet, or "" if that is not known. It passes over
// BEGIN and the like if another statement follows. known may be nil.
func Pending(messages []byte, known Statements) string {
	var lease Lease
	var shape string
	count := 0
	for m := range wire.Messages(messages) {
		lease.keep(request.Message{Type: m.Type, Size: int32(len(m.Body)), Body: m.Body}, known)
		if text := lease.Query(); text != "" {
			shape = text
		}
		verb, _, _ := strings.Cut(shape, " ")
		isTelling := shape != "" && !slices.Contains(framingVerbs, verb)
		count++
		if isTelling || count == maxPendingMessages {
			break
		}
	}
	return shape
}
