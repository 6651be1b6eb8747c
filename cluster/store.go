package cluster

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"fencepost/cluster/evidence"
	"fencepost/cluster/membership"
	"fencepost/internal/guard"
)

// store is what memberlist's callbacks read and the actor writes. It outlives a restart of the actor.
type store struct {
	boot   evidence.Boot
	orders *SharedOrders
	meta   atomic.Pointer[[]byte]
	load   atomic.Uint64 // clients << 32 | servers
	ready  atomic.Bool
	paused atomic.Pointer[time.Time] // until when a switchover pauses writes here; nil: none has
	// waiting is how many messages from outside lie in the actor's mailbox; their number is bounded here, because mailboxes
	// are not.
	waiting atomic.Int64
	dropped atomic.Uint64

	number  atomic.Uint64 // of the last message
	seq     uint64        // of the last record; the actor's alone
	members atomic.Int64  // alive, this one included

	// mu guards what follows. Nothing is called while it is held.
	mu    sync.Mutex
	table *evidence.Table
	queue queue
	roll  *membership.Roster
}

// maxWaiting is how many messages may wait for the actor.
const maxWaiting = 4096

func newStore(boot evidence.Boot, orders *SharedOrders) *store {
	s := &store{boot: boot, table: evidence.NewTable(evidence.Limits{}), queue: newQueue(), orders: orders, roll: membership.NewRoster(time.Now(), boot)}
	s.table.Joined(boot)
	s.members.Store(1)
	s.meta.Store(&[]byte{})
	return s
}

// nextSeq is the number of the next record this process writes.
func (s *store) nextSeq() uint64 {
	s.seq++
	return s.seq
}

// admit reports whether one more message may wait.
func (s *store) admit() bool {
	if s.waiting.Add(1) > maxWaiting {
		s.waiting.Add(-1)
		s.dropped.Add(1)
		return false
	}
	return true
}

// merge stores a record and queues it for gossip if it is new. A record that makes that fail is dropped.
func (s *store) merge(now time.Time, r evidence.Record) (out evidence.Outcome, failed *guard.Panic) {
	s.mu.Lock()
	defer s.mu.Unlock()
	failed = guard.CatchPanic(func() {
		out = s.table.Merge(now, r)
		if out == evidence.News {
			s.queue.add(r.Key)
		}
	})
	if failed != nil {
		return evidence.Rejected, failed
	}
	return out, nil
}

// locked runs f on the table.
func (s *store) locked(f func(*evidence.Table)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(s.table)
}

// withRoll runs f on the roll.
func (s *store) withRoll(f func(*membership.Roster)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(s.roll)
}

// annex encodes the roll and the orders.
func (s *store) annex(now time.Time) []byte {
	a := rosterAndOrders{orders: s.orders.all()}
	s.withRoll(func(r *membership.Roster) { a.roster = r.Snapshot() })
	return a.encode(now)
}

// gossip is the next message of records for a random member, of at most limit bytes; nil if there is nothing to tell.
func (s *store) gossip(now time.Time, limit int) []byte {
	sends := retransmit * int(math.Ceil(math.Log10(float64(s.members.Load()+1))))
	s.mu.Lock()
	defer s.mu.Unlock()
	var message []byte
	s.queue.pop(sends, func(k evidence.Key) (fits, gone bool) {
		r, ok := s.table.Get(k)
		if !ok {
			return true, true
		}
		if message == nil {
			message = append([]byte{evidenceMessage}, evidence.Header()...)
		}
		if len(message)+evidence.Length(k.Kind) > min(limit, maxPacket) {
			return false, false
		}
		message = evidence.Append(message, now, r)
		return true, false
	})
	if len(message) <= 1+len(evidence.Header()) {
		return nil
	}
	return message
}

// maxPacket is how long a message of records gets: with all that goes around it, it fits into every network's packets.
const maxPacket = 1000

// packets are messages of the registers given.
func (s *store) packets(now time.Time, keys []evidence.Key) [][]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	var packets [][]byte
	var message []byte
	for _, k := range keys {
		r, ok := s.table.Get(k)
		if !ok {
			continue
		}
		if message != nil && len(message)+evidence.Length(k.Kind) > maxPacket {
			packets, message = append(packets, message), nil
		}
		if message == nil {
			message = append([]byte{evidenceMessage}, evidence.Header()...)
		}
		message = evidence.Append(message, now, r)
	}
	if message != nil {
		packets = append(packets, message)
	}
	return packets
}

// state is all there is, for a push/pull.
func (s *store) state(now time.Time) []byte {
	flags := s.flags(now) // It is read first, so that a state that says "ready" has the orders that were known by then.
	annex := s.annex(now)
	s.mu.Lock()
	defer s.mu.Unlock()
	all := s.table.All()
	b := make([]byte, 0, stateHeader+1+len(all)*evidence.MaxRecordLength)
	b = append(appendState(b, s.boot, flags), evidence.Header()...)
	for _, r := range all {
		b = evidence.Append(b, now, r)
	}
	return evidence.AppendExtraPayload(b, annex)
}

// flags are those of a state.
func (s *store) flags(now time.Time) (flags byte) {
	if s.ready.Load() {
		flags |= stateReady
	}
	if until := s.paused.Load(); until != nil && now.Before(*until) {
		flags |= statePaused
	}
	return flags
}
