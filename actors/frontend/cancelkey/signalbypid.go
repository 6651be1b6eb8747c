package cancelkey

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"hash/maphash"
	"strings"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/cluster"
	"fencepost/internal/monotime"
	"fencepost/internal/wire"
)

// Signal is a request to find, cancel or terminate a client, for pg_cancel_backend() and pg_terminate_backend(). It names the client by its
// process ID alone. That ID is not secret, so a Signal carries its sender's role. Nor is the ID certain to be unique, so a Signal with the
// action Find precedes any other action.
//
// Between processes, the fields are sent in this order in the place of a cancel key. No key has the same length.
type Signal struct {
	Action    SignalAction
	ProcessID uint32
	// ClientTag is copied from the SignalResult of the preceding Find.
	ClientTag  uint64
	SenderRole RoleHash
}

// SignalAction is what a Signal asks for. The numeric values are sent to other processes.
type SignalAction uint8

// The actions. The answer to Terminate waits until the server has ended the client's transaction. If that cannot be confirmed, the answer
// has the flag Unconfirmed.
const (
	Find SignalAction = iota
	Cancel
	Terminate
	// CheckServerProcess asks every Fencepost process whether a signal for the ID of a server process is Ambiguous. It signals nobody.
	// SenderRole has the reportedpid.ClusterHash. ClientTag has the nanoseconds since the sender has read pg_stat_activity, or 0 if it has not.
	CheckServerProcess
)

// RoleHash is a hash of the names that identify a client's role. Clients with equal hashes may cancel or terminate each other.
type RoleHash [sha256.Size]byte

// HashRole returns the RoleHash of a list of names, which must contain no zero byte.
func HashRole(names ...string) RoleHash { return sha256.Sum256([]byte(strings.Join(names, "\x00"))) }

// SignalResult is the outcome of a Signal. It is zero if no client has the process ID.
type SignalResult struct {
	Flags SignalResultFlags
	// ClientTag distinguishes the client that has answered from other clients with the same process ID.
	ClientTag uint64
}

// SignalResultFlags is a set of facts about the outcome of a Signal. The numeric values are sent to other processes.
type SignalResultFlags uint8

// The flags of a SignalResult.
const (
	Done        SignalResultFlags = 1 << iota // a client was found, and the action was carried out
	Denied                                    // a client was found that the sender may not signal
	Ambiguous                                 // several clients have the process ID, or share its server process
	Unconfirmed                               // a process or a server has not answered
)

// SignalForwarder forwards a request to other processes, without blocking. If there are no such processes, it returns false and does not
// call the request's Done.
type SignalForwarder func(*cluster.CancelFor) bool

var clientSeed = maphash.MakeSeed()

// dispatchSignal sends a signal to the sessions that have its process ID, and through the forwarders to other processes. It answers m with
// the combined result.
func (t *Registry) dispatchSignal(ctx actor.Context, m *SignalRequest, forwarders ...SignalForwarder) {
	all := &resultCollector{pending: 1, answer: m.Answer}
	peer := uint32(cluster.EveryMember)
	if m.Action == CheckServerProcess {
		all.add(t.checkServerProcess(m.Signal))
	} else {
		t.sendToSessions(ctx, m, all)
		peer = uint32(PeerIDOf(wire.CancelKey{PID: m.ProcessID}))
	}
	for _, pass := range forwarders {
		request := &cluster.CancelFor{PeerID: peer, Key: encode(m.Signal), Answer: all.addReply, Done: all.expectResult()}
		if pass == nil || !pass(request) {
			request.Done()
		}
	}
	all.finishOne()
}

func (t *Registry) checkServerProcess(s Signal) SignalResult {
	var listedAt monotime.Time
	if s.ClientTag != 0 {
		listedAt = monotime.Now().Add(-time.Duration(s.ClientTag))
	}
	if t.ReportedPIDs.AllowSignal(s.SenderRole, s.ProcessID, listedAt) {
		return SignalResult{}
	}
	return SignalResult{Flags: Ambiguous}
}

// sendToSessions searches all keys, because signals are too rare to be worth an index that every client would pay for.
func (t *Registry) sendToSessions(ctx actor.Context, m *SignalRequest, all *resultCollector) {
	for key, session := range t.State.Sessions {
		if key.Pid != m.ProcessID {
			continue
		}
		client := maphash.Comparable(clientSeed, key)
		if m.Action != Find && m.ClientTag != client {
			continue
		}
		done := all.expectResult()
		ctx.Send(session, &SignalRequest{Signal: m.Signal, Answer: func(r SignalResult) {
			all.add(SignalResult{Flags: r.Flags, ClientTag: client})
			done()
		}})
	}
}

// onRemoteSignal handles a signal from another process. It does not forward the signal to the fleet, so no forwarding loop can arise.
func (t *Registry) onRemoteSignal(ctx actor.Context, m *cluster.CancelFor) {
	var signal Signal
	if !decode(m.Key, &signal) || signal.Action > CheckServerProcess {
		m.Done()
		return
	}
	answer := func(r SignalResult) {
		m.Answer(encode(r))
		m.Done()
	}
	t.dispatchSignal(ctx, &SignalRequest{Signal: signal, Answer: answer}, t.SignalPredecessor)
}

func encode(value any) []byte {
	b, _ := binary.Append(nil, binary.BigEndian, value) // It fails only for a type without a fixed size.
	return b
}

func decode(b []byte, value any) bool {
	n, err := binary.Decode(b, binary.BigEndian, value)
	return err == nil && n == len(b)
}

// resultCollector merges the results of several sessions and processes into one SignalResult.
type resultCollector struct {
	answer func(SignalResult)

	mu      sync.Mutex // guards what follows; answer is not called while it is held
	pending int
	result  SignalResult
}

// expectResult delays the answer until the function that it returns has been called.
func (t *resultCollector) expectResult() (done func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pending++
	return sync.OnceFunc(t.finishOne)
}

func (t *resultCollector) finishOne() {
	t.mu.Lock()
	t.pending--
	isLast, result := t.pending == 0, t.result
	t.mu.Unlock()
	if isLast {
		t.answer(result)
	}
}

func (t *resultCollector) addReply(reply []byte) {
	var r SignalResult
	if !decode(reply, &r) {
		r = SignalResult{Flags: Unconfirmed}
	}
	t.add(r)
}

// add merges r into the result. One client may be reported twice, because the Fencepost process that this one replaces can be asked both as
// its predecessor and as a member of the fleet.
func (t *resultCollector) add(r SignalResult) {
	if r.Flags == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.result.Flags |= r.Flags
	t.result.ClientTag = cmp.Or(t.result.ClientTag, r.ClientTag)
	if r.ClientTag != 0 && r.ClientTag != t.result.ClientTag {
		t.result.Flags |= Ambiguous
	}
}
