package conversation

import "slices"

// pendingQueue holds the unanswered messages, in the order in which they were sent.
type pendingQueue struct {
	// messages[head:] are in the queue.
	messages []PendingMessage
	head     int
	// basePosition is the position of messages[0] among all messages since the last reset. It wraps around.
	basePosition uint32
}

// maxRetainedMessages is the largest capacity that reset keeps, so that a deep pipeline does not leave a large queue to the connection's
// next client.
const maxRetainedMessages = 1024

func (q *pendingQueue) reset() {
	q.messages = q.messages[:0]
	q.head = 0
	q.basePosition = 0
	if cap(q.messages) > maxRetainedMessages {
		q.messages = nil
	}
}

func (q *pendingQueue) len() int { return len(q.messages) - q.head }

func (q *pendingQueue) isEmpty() bool { return q.head == len(q.messages) }

func (q *pendingQueue) all() []PendingMessage { return q.messages[q.head:] }

func (q *pendingQueue) at(i int) PendingMessage { return q.messages[q.head+i] }

func (q *pendingQueue) last() PendingMessage { return q.messages[len(q.messages)-1] }

func (q *pendingQueue) pop() { q.head++ }

func (q *pendingQueue) push(m PendingMessage) {
	if len(q.messages) == cap(q.messages) {
		q.compact()
	}
	q.messages = append(q.messages, m)
}

// compact moves the queued messages to the front of the slice, if they occupy less than half of it.
func (q *pendingQueue) compact() {
	if q.head > len(q.messages)/2 {
		q.basePosition += uint32(q.head)
		q.messages = q.messages[:copy(q.messages, q.all())]
		q.head = 0
	}
}

func (q *pendingQueue) pushFront(m PendingMessage) {
	if q.head > 0 {
		q.head--
		q.messages[q.head] = m
		return
	}
	q.messages = slices.Insert(q.messages, 0, m)
	q.basePosition--
}
