package catalogcache

import (
	"slices"
	"strconv"
	"sync"
	"time"

	"fencepost/internal/guard"
)

// The members of a fleet notify each other of the DDL that they relay. A message is a list of strings, three for each database: its shard,
// its name on the server, and its DDLFlags as a decimal number. If a message is lost, the routine fetches still find the change.

// DDLFlags says which kinds of DDL finished transactions have run in a database. Fleet members exchange the numeric values, so the values
// must not change.
type DDLFlags uint8

// The kinds of DDL.
const (
	// RanDDL stands for a call of Watch.Invalidate, MayHaveRunDDL for a call of Watch.InvalidateOnPossibleDDL, and RanMinorDDL for an
	// increment of Watch.MinorDDLCount.
	RanDDL DDLFlags = 1 << iota
	MayHaveRunDDL
	RanMinorDDL
)

const (
	// The first messageBurst messages go out at once, so that a short migration is never delayed. Later ones are messageGap apart.
	messageBurst = 20
	messageGap   = 100 * time.Millisecond
	// maxDatabasesInMessage keeps a message within the size that members accept.
	maxDatabasesInMessage = 500
	fieldsPerDatabase     = 3
)

// ddlBroadcaster collects the DDL that has not been sent to the other fleet members yet, and limits the rate of the messages.
type ddlBroadcaster struct {
	mu      sync.Mutex // guards what follows; nothing blocks while it is held
	send    func(message []string)
	pending map[Key]DDLFlags
	// flushAt is when a timer is going to call flush. It is a time and not a flag, so that a panic in the timer cannot block later
	// messages.
	flushAt time.Time
	// nextAt is the earliest time for the next message.
	nextAt time.Time
}

// SetBroadcastFunc sets the function that sends a message to the other fleet members. That function must not block.
func (r *Registry) SetBroadcastFunc(send func(message []string)) {
	r.broadcaster.mu.Lock()
	defer r.broadcaster.mu.Unlock()
	r.broadcaster.send = send
	r.broadcaster.pending = map[Key]DDLFlags{}
}

// BroadcastDDL notifies the other fleet members of the DDL of a finished transaction. It does nothing if there is no fleet.
func (w *Watch) BroadcastDDL(ddl DDLFlags) {
	if w == nil || ddl == 0 {
		return
	}
	a := &w.registry.broadcaster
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

// flush sends as many messages as the rate limit allows, and sets a timer for the rest. The caller must hold a.mu.
func (a *ddlBroadcaster) flush() {
	now := time.Now()
	for len(a.pending) > 0 && !now.Before(a.nextAt) {
		a.nextAt = later(a.nextAt, now.Add(-(messageBurst-1)*messageGap)).Add(messageGap)
		a.send(a.takeMessage())
	}
	if len(a.pending) == 0 {
		return
	}
	if a.flushAt.Equal(a.nextAt) { // A timer for that time is already set.
		return
	}
	a.flushAt = a.nextAt
	guard.AfterFunc(guard.LogOnly, a.nextAt.Sub(now), func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.flush()
	})
}

func (a *ddlBroadcaster) takeMessage() (message []string) {
	for key, ddl := range a.pending {
		if len(message) == maxDatabasesInMessage*fieldsPerDatabase {
			break
		}
		message = append(message, key.Shard, key.Database, strconv.Itoa(int(ddl)))
		delete(a.pending, key)
	}
	return message
}

// ApplyPeerDDL applies the DDL that another fleet member has reported. It skips malformed entries, and databases that this process does not
// use.
func (r *Registry) ApplyPeerDDL(now time.Time, message []string) {
	for texts := range slices.Chunk(message, fieldsPerDatabase) {
		if len(texts) < fieldsPerDatabase {
			return
		}
		r.mu.Lock()
		w := r.watches[Key{Shard: texts[0], Database: texts[1]}].Value()
		r.mu.Unlock()
		if ddl, err := strconv.ParseUint(texts[2], 10, 8); err == nil && w != nil {
			w.applyPeerDDL(now, DDLFlags(ddl))
		}
	}
}

func (w *Watch) applyPeerDDL(now time.Time, ddl DDLFlags) {
	if ddl&RanMinorDDL != 0 {
		w.MinorDDLCount.Add(1)
	}
	switch {
	case ddl&RanDDL != 0:
		w.Invalidate()
	case ddl&MayHaveRunDDL != 0:
		w.InvalidateOnPossibleDDL(now)
	}
}
