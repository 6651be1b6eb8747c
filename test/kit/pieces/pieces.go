// Package pieces cuts a server's bytes into answers as a connection does when they arrive in small chunks.
package pieces

import (
	"iter"
	"slices"

	"fencepost/internal/conversation"
)

// Of yields the answers of each chunk of this size that has any. It stops at bytes that no server sends.
func Of(stream []byte, chunkSize int) iter.Seq[conversation.Answers] {
	return func(yield func(conversation.Answers) bool) {
		var c conversation.Conversation
		var rest []byte
		for chunk := range slices.Chunk(stream, chunkSize) {
			answers, incomplete, err := c.SplitAnswers(nil, slices.Concat(rest, chunk), conversation.StreamPartialRows)
			rest = incomplete
			for i := range answers {
				c.AdvanceStreamPast(&answers[i])
			}
			if err != nil || len(answers) > 0 && !yield(answers) {
				return
			}
		}
	}
}
