package watch

import (
	"slices"
	"strconv"
	"sync"
	"time"

	"fencepost/internal/guard"
)

// The members of a fleet tell each other of the DDL that they relay. A message is a list of texts, three for each database: its shard,
// its name on the server, and a DDL as a decimal number. If one is lost, the routine reads still find the change.

// DDL is a set of things that finished transactions have done to a database. Members exchange the values, so these must not change.
type DDL uint8

// The members of the set.
const (
	// Defined stands for a call of Watch.Outdate, MayHaveDefined for one of Watch.Suspect, and Dropped for a step of Watch.Dropped.
	Defined DDL = 1 << iota
	MayHaveDefined
	Dropped
)

const (
	// The first messageBurst messages go out at once, so that a short migration is never delayed. Later ones are messageGap apart.
	messageBurst = 20
	messageGap   = 100 * time.Millisecond
	// maxDatabasesInMessage keeps a message within the size that members accept.
	maxDatabasesInMessage = 500
	textsPerDatabase      = 3
)

// announcer gathers the DDL that the other members have not been told of.
type announcer struct {
	mu      sync.Mutex // guards what follows; nothing blocks while it is held
	send    func(message []string)
	pending map[Key]DDL
	// flushAt is when a timer is going to call flush. It is a time and not a flag, so that a timer which panics holds nothing back.
	flushAt time.Time
	// nextAt is the earliest time for the next message.
	nextAt time.Time
}

// AnnounceTo names the function that sends a message to the other members. That function must not block.
func (r *Registry) AnnounceTo(send func(message []string)) {
	r.announcer.mu.Lock()
	defer r.announcer.mu.Unlock()
	r.announcer.send = send
	r.announcer.pending = map[Key]DDL{}
}

// Announce tells the other members of the fleet, if there is one, of a transaction that is over.
func (w *Watch) Announce(ddl DDL) {
	if w == nil || ddl == 0 {
		return
	}
	a := &w.registry.announcer
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.send == nil {
		return
	}
	hasTimer := time.Now().Before(a.flushAt)
	a.pending[w.key] |= ddl
	if !hasTimer {
		a.flush()
	}
}

// flush sends what the rate allows, and sets a timer for the rest. a.mu is held.
func (a *announcer) flush() {
	now := time.Now()
	for len(a.pending) > 0 && !now.Before(a.nextAt) {
		a.nextAt = later(a.nextAt, now.Add(-(messageBurst-1)*messageGap)).Add(messageGap)
		a.send(a.takeMessage())
	}
	if len(a.pending) == 0 {
		return
	}
	if a.flushAt.Equal(a.nextAt) { // That timer is set already.
		return
	}
	a.flushAt = a.nextAt
	guard.AfterFunc(guard.LogOnly, a.nextAt.Sub(now), func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.flush()
	})
}

func (a *announcer) takeMessage() (message []string) {
	for key, ddl := range a.pending {
		if len(message) == maxDatabasesInMessage*textsPerDatabase {
			break
		}
		message = append(message, key.Shard, key.Database, strconv.Itoa(int(ddl)))
		delete(a.pending, key)
	}
	return message
}

// Hear takes another member's message. It skips what it cannot read, and the databases that this process does not use.
func (r *Registry) Hear(now time.Time, message []string) {
	for texts := range slices.Chunk(message, textsPerDatabase) {
		if len(texts) < textsPerDatabase {
			return
		}
		r.mu.Lock()
		w := r.watches[Key{Shard: texts[0], Database: texts[1]}].Value()
		r.mu.Unlock()
		if ddl, err := strconv.ParseUint(texts[2], 10, 8); err == nil && w != nil {
			w.hear(now, DDL(ddl))
		}
	}
}

func (w *Watch) hear(now time.Time, ddl DDL) {
	if ddl&Dropped != 0 {
		w.Dropped.Add(1)
	}
	switch {
	case ddl&Defined != 0:
		w.Outdate()
	case ddl&MayHaveDefined != 0:
		w.Suspect(now)
	}
}
