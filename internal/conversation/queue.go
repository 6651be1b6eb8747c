package conversation

// queue holds messages in the order in which they were sent. It is a ring whose size is a power of two.
type queue struct {
	ring []Message
	// head and tail count the messages that were taken out and put in. They wrap around.
	head, tail uint32
}

const (
	smallestRing = 32
	// largestSpareRing bounds the memory that a deep pipeline leaves to the connection's next client.
	largestSpareRing = 1024
)

func (q *queue) reset() {
	q.head, q.tail = 0, 0
	if len(q.ring) > largestSpareRing {
		q.ring = nil
	}
}

func (q *queue) len() int { return int(q.tail - q.head) }

func (q *queue) slot(position uint32) *Message { return &q.ring[position&uint32(len(q.ring)-1)] }

func (q *queue) at(i int) Message { return *q.slot(q.head + uint32(i)) }

func (q *queue) last() Message { return *q.slot(q.tail - 1) }

func (q *queue) pop() { q.head++ }

func (q *queue) push(m Message) {
	if q.len() == len(q.ring) {
		q.grow()
	}
	*q.slot(q.tail) = m
	q.tail++
}

func (q *queue) pushFront(m Message) {
	if q.len() == len(q.ring) {
		q.grow()
	}
	q.head--
	*q.slot(q.head) = m
}

func (q *queue) grow() {
	old := *q
	q.ring = make([]Message, max(smallestRing, 2*len(old.ring)))
	for position := q.head; position != q.tail; position++ {
		*q.slot(position) = *old.slot(position)
	}
}
