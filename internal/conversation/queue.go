package conversation

import "slices"

// queue holds messages in the order in which they were sent.
type queue struct {
	// messages[head:] are in the queue.
	messages []Message
	head     int
	// origin is the position of messages[0] among all since the last reset. It wraps around.
	origin uint32
}

// maxSpareMessages bounds the memory that a deep pipeline leaves to the connection's next client.
const maxSpareMessages = 1024

func (q *queue) reset() {
	q.messages, q.head, q.origin = q.messages[:0], 0, 0
	if cap(q.messages) > maxSpareMessages {
		q.messages = nil
	}
}

func (q *queue) len() int { return len(q.messages) - q.head }

func (q *queue) isEmpty() bool { return q.head == len(q.messages) }

func (q *queue) all() []Message { return q.messages[q.head:] }

func (q *queue) at(i int) Message { return q.messages[q.head+i] }

func (q *queue) last() Message { return q.messages[len(q.messages)-1] }

func (q *queue) pop() { q.head++ }

func (q *queue) push(m Message) {
	if len(q.messages) == cap(q.messages) {
		q.makeRoom()
	}
	q.messages = append(q.messages, m)
}

// makeRoom moves the queue to the front of its memory, unless it takes more than half of that.
func (q *queue) makeRoom() {
	if q.head > len(q.messages)/2 {
		q.origin += uint32(q.head)
		q.messages = q.messages[:copy(q.messages, q.all())]
		q.head = 0
	}
}

func (q *queue) pushFront(m Message) {
	if q.head > 0 {
		q.head--
		q.messages[q.head] = m
		return
	}
	q.messages = slices.Insert(q.messages, 0, m)
	q.origin--
}
