package cancelkey

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"hash/maphash"
	"strings"
	"sync"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/cluster"
	"fencepost/internal/wire"
)

// Signal names a client by its process ID alone, which is neither secret nor certain to be unique. So it says who sends it, and a Find
// comes before any other Verb.
//
// Between processes its fields travel in this order in the place of a cancel key. No key has that length, so older versions drop it.
type Signal struct {
	Verb Verb
	ID   uint32
	// Client is from the Result of the Find.
	Client uint64
	Owner  Owner
}

// Verb is what a Signal asks for. Other processes read the values.
type Verb uint8

// The verbs. Terminate is answered only when the server has ended the client's transaction.
const (
	Find Verb = iota
	Cancel
	Terminate
)

// Owner is equal for clients that may signal each other.
type Owner [sha256.Size]byte

// OwnerOf makes an Owner of names that have no zero byte.
func OwnerOf(names ...string) Owner { return sha256.Sum256([]byte(strings.Join(names, "\x00"))) }

// Result is what has become of a Signal. It is zero if there is no such client.
type Result struct {
	Facts Facts
	// Client tells the client that has answered from others with its ID.
	Client uint64
}

// Facts are a set. Other processes read the values.
type Facts uint8

// The facts.
const (
	Done        Facts = 1 << iota // a client was found, and the Verb was carried out
	Denied                        // a client has another Owner
	Shared                        // several clients have the ID
	Unconfirmed                   // a process or a server has not answered
)

// Courier passes a request on to other processes, without blocking. If there are none, it returns false and does not call Done.
type Courier func(*cluster.CancelFor) bool

var clientSeed = maphash.MakeSeed()

// signal asks the sessions that have the ID, and the processes that the couriers reach. It searches all keys, because signals are too
// rare to be worth an index that every client would pay for.
func (t *Table) signal(ctx actor.Context, m *SignalRequest, couriers ...Courier) {
	all := &tally{open: 1, answer: m.Answer}
	for head, session := range t.Keys.Pids {
		if head.Pid != m.ID {
			continue
		}
		client := maphash.Comparable(clientSeed, head)
		if m.Verb != Find && m.Client != client {
			continue
		}
		done := all.await()
		ctx.Send(session, &SignalRequest{Signal: m.Signal, Answer: func(r Result) {
			all.add(Result{Facts: r.Facts, Client: client})
			done()
		}})
	}
	peer := Peer(wire.CancelKey{PID: m.ID})
	for _, pass := range couriers {
		request := &cluster.CancelFor{PeerID: uint32(peer), Key: encode(m.Signal), Answer: all.addReply, Done: all.await()}
		if pass == nil || !pass(request) {
			request.Done()
		}
	}
	all.closeOne()
}

// signalArrived serves another process. It does not pass the signal on to the fleet, so nothing goes in circles.
func (t *Table) signalArrived(ctx actor.Context, m *cluster.CancelFor) {
	var signal Signal
	if !decode(m.Key, &signal) || signal.Verb > Terminate {
		m.Done()
		return
	}
	answer := func(r Result) {
		m.Answer(encode(r))
		m.Done()
	}
	t.signal(ctx, &SignalRequest{Signal: signal, Answer: answer}, t.ToPredecessor)
}

func encode(value any) []byte {
	b, _ := binary.Append(nil, binary.BigEndian, value) // It fails only for a type without a fixed size.
	return b
}

func decode(b []byte, value any) bool {
	n, err := binary.Decode(b, binary.BigEndian, value)
	return err == nil && n == len(b)
}

// tally makes one Result of several.
type tally struct {
	answer func(Result)

	mu     sync.Mutex // guards what follows; answer is not called while it is held
	open   int
	result Result
}

// await delays the answer until the function that it returns has been called.
func (t *tally) await() (done func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.open++
	return sync.OnceFunc(t.closeOne)
}

func (t *tally) closeOne() {
	t.mu.Lock()
	t.open--
	isLast, result := t.open == 0, t.result
	t.mu.Unlock()
	if isLast {
		t.answer(result)
	}
}

func (t *tally) addReply(reply []byte) {
	var r Result
	if !decode(reply, &r) {
		r = Result{Facts: Unconfirmed}
	}
	t.add(r)
}

// add may hear of one client twice, because a predecessor can be a member of the fleet too.
func (t *tally) add(r Result) {
	if r.Facts == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.result.Facts |= r.Facts
	t.result.Client = cmp.Or(t.result.Client, r.Client)
	if r.Client != 0 && r.Client != t.result.Client {
		t.result.Facts |= Shared
	}
}
