package conversation

const (
	// maxRetainedAnswers bounds the capacity of the Answers slice that a connection keeps between chunks. Each element takes 32 bytes.
	maxRetainedAnswers = 512
	// maxRetainedChunkBytes is the largest chunk that a reused Answers slice may keep alive. It is above the size of the event loop's own
	// buffers, which stay in memory anyway.
	maxRetainedChunkBytes = 128 << 10
)

// EmptiedForReuse returns answers[:0], to be reused for splitting the next chunk. chunk is the chunk that the answers point into. The result
// is nil if the slice is large, or would keep a large chunk from being freed.
func (answers Answers) EmptiedForReuse(chunk []byte) Answers {
	if cap(answers) > maxRetainedAnswers || cap(chunk) > maxRetainedChunkBytes {
		return nil
	}
	return answers[:0]
}
