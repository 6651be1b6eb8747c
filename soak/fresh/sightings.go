package fresh

import (
	"fmt"
	"sync"
	"time"
)

// sightings finds writes that vanish: one read has shown them, and a read that began afterwards has not. They need not be acknowledged.
type sightings struct {
	mu       sync.Mutex // guards all below
	highest  map[int]int64
	vanished int
	examples []string
}

// due is the highest value of a counter that any client has seen.
func (s *sightings) due(id int) write {
	s.mu.Lock()
	defer s.mu.Unlock()
	return write{id, s.highest[id]}
}

// saw enters the result n of a read. due must be from before that began.
func (s *sightings) saw(due write, n int64, where string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.highest == nil {
		s.highest = map[int]int64{}
	}
	s.highest[due.id] = max(s.highest[due.id], n)
	if n >= due.n {
		return
	}
	s.vanished++
	if len(s.examples) < examples {
		at := time.Now().UTC().Format("15:04:05.000000")
		s.examples = append(s.examples, fmt.Sprintf("at %s, on %s: counter %d was %d after a client had seen %d", at, where, due.id, n, due.n))
	}
}

// recheckSQL names the schema, so that the servers' account does not count it as one of the reads.
const recheckSQL = "SELECT n FROM public.counters WHERE id = $1 /* fencepost: primary */"

// recheck reads a counter on the primary, as an application does that updates a row which it has just read.
func (c *client) recheck(id int) error {
	on := &c.writer
	if c.writesBy == directly && c.book.isFailingOver() { // its server may not be promoted yet
		on = &c.reader
	}
	if on.conn == nil || on.conn.IsClosed() {
		return nil
	}
	due := c.sightings.due(id)
	row, err := on.unnamed(recheckSQL, int64(id))
	if len(row) == 1 {
		c.sightings.saw(due, row[0], "the primary")
	}
	return err
}
