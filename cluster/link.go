package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"fencepost/internal/guard"
)

// node is where a member is reached.
type node struct {
	name string
	addr netip.AddrPort
}

func nodeOf(n *memberlist.Node) node {
	ip, _ := netip.AddrFromSlice(n.Addr)
	return node{n.Name, netip.AddrPortFrom(ip.Unmap(), n.Port)}
}

func (n node) memberlist() *memberlist.Node {
	return &memberlist.Node{Name: n.name, Addr: n.addr.Addr().AsSlice(), Port: n.addr.Port()}
}

// link is one stay in the fleet: a memberlist, the goroutines that send for it, and its callbacks. It ends with leave.
type link struct {
	store *store
	send  func(any) // to the actor; never blocks
	list  *memberlist.Memberlist
	self  netip.AddrPort
	log   *log.Logger // the list's

	packets chan packet
	waiting atomic.Int64 // messages that wait for a token, or are being written
	life    context.Context
	end     context.CancelFunc
	work    sync.WaitGroup // the goroutines of this link

	// announcing holds a token while UpdateNode runs. A wait for a mutex would stop the clock of a simulation.
	announcing chan struct{}
	hasNewMeta atomic.Bool // The metadata has changed since UpdateNode last began.
	began      []byte      // the metadata at the beginning, or earlier

	asked time.Time // when who sent a packet was joined last; see joinSender
}

// packet is a message to some members.
type packet struct {
	message []byte
	to      []node
}

// Limits of what waits to be sent.
const (
	maxPackets     = 1024
	messagesAtOnce = 32 // to one member: one that cannot be reached does not hold up those to others
	maxMessages    = 4096
)

// open starts a memberlist. It blocks no longer than binding takes.
func open(cfg *Config, s *store, keys *memberlist.Keyring, logs io.Writer, send func(any)) (*link, error) {
	logger := log.New(logs, "", 0)
	l := &link{store: s, began: *s.meta.Load(), send: send, packets: make(chan packet, maxPackets), log: logger}
	l.announcing = make(chan struct{}, 1)
	bound, err := cfg.Transport(logger)
	if err != nil {
		return nil, fmt.Errorf("listen for the fleet on %s: %w", cfg.Bind, err)
	}
	transport := overhear(bound)
	m := cfg.list()
	m.Transport, m.Logger, m.Keyring = transport, logger, keys
	m.Delegate, m.Events, m.Ping, m.Conflict = (*callbacks)(l), (*callbacks)(l), (*callbacks)(l), (*callbacks)(l)
	if l.list, err = memberlist.Create(m); err != nil {
		_ = transport.Shutdown()
		return nil, fmt.Errorf("start the fleet on %s: %w", cfg.Bind, err)
	}
	l.self = nodeOf(l.list.LocalNode()).addr
	l.life, l.end = context.WithCancel(context.Background())
	l.start(l.deliver)
	// Even a link that has failed must pass packets on, because the transport's shutdown waits for that.
	l.work.Add(1)
	guard.Go(guard.LogOnly, func() {
		defer l.work.Done()
		guard.RunRestartOnPanic(transport.over, func() { transport.pass(l.joinSender) })
	})
	return l, nil
}

// start runs work on a goroutine that leave waits for.
func (l *link) start(work func()) {
	l.work.Add(1)
	guard.Go(ownerOf(l.send), func() {
		defer l.work.Done()
		work()
	})
}

// deliver sends packets until the link ends.
func (l *link) deliver() {
	for {
		select {
		case <-l.life.Done():
			return
		case p := <-l.packets:
			for _, n := range p.to {
				_ = l.list.SendBestEffort(n.memberlist(), p.message) // what is lost comes by gossip
			}
		}
	}
}

// sendPacket has a packet sent, if not too many wait already.
func (l *link) sendPacket(p packet) bool {
	select {
	case l.packets <- p:
		return true
	default:
		return false
	}
}

// write sends a message to a member, on a stream of its own. A failure comes back as undelivered.
func (l *link) write(to *member, request uint64, message []byte) bool {
	if l.waiting.Add(1) > maxMessages {
		l.waiting.Add(-1)
		return false
	}
	boot, node, streams := to.Boot, to.node.memberlist(), to.streams
	l.start(func() {
		defer l.waiting.Add(-1)
		select {
		case <-l.life.Done():
			return
		case streams <- struct{}{}:
		}
		defer func() { <-streams }()
		if err := l.list.SendReliable(node, message); err != nil {
			l.send(&undelivered{to: boot, request: request, err: err})
		}
	})
	return true
}

// How long sendWithRetry waits for an answer before it writes again: at first, doubled each time, and at most.
const (
	firstAgain = 250 * time.Millisecond
	mostAgain  = time.Second
)

// sendWithRetry has a message that will be answered written to a member again and again until the answer has come: as a datagram
// each time, and beside that on a stream, one after the other. Where much is lost the datagrams get through; they do not wait for
// a stream, which takes its whole time limit where the other side is silent. The member takes the first that arrives. A stream
// that fails for another reason than that time ran out ends it with undelivered.
func (l *link) sendWithRetry(to *member, request uint64, message []byte, answered <-chan struct{}) bool {
	if l.waiting.Add(1) > maxMessages {
		l.waiting.Add(-1)
		return false
	}
	boot, node, streams := to.Boot, to.node.memberlist(), to.streams
	l.start(func() {
		defer l.waiting.Add(-1)
		ended := make(chan error, 1) // of the stream; one at a time
		ended <- nil
		for wait := firstAgain; ; wait = min(2*wait, mostAgain) {
			_ = l.list.SendBestEffort(node, message)
			again := time.NewTimer(wait)
			streamEnded := ended
		waiting:
			for {
				select {
				case <-l.life.Done():
					again.Stop()
					return
				case <-answered:
					again.Stop()
					return
				case err := <-streamEnded:
					if late, timed := errors.AsType[net.Error](err); err != nil && !(timed && late.Timeout()) {
						again.Stop()
						l.send(&undelivered{to: boot, request: request, err: err})
						return
					}
					streamEnded = nil // the next one begins with the next datagram
					l.start(func() { ended <- l.sendOnStream(node, message, streams, answered) })
				case <-again.C:
					break waiting
				}
			}
		}
	})
	return true
}

// sendOnStream writes a message on a stream of its own, when one of the member's is free.
func (l *link) sendOnStream(node *memberlist.Node, message []byte, streams chan struct{}, answered <-chan struct{}) error {
	select {
	case <-l.life.Done():
		return nil
	case <-answered:
		return nil
	case streams <- struct{}{}:
	}
	defer func() { <-streams }()
	return l.list.SendReliable(node, message)
}

// lookupPatience is how long a round waits for a lookup, unless JoinWait is longer. A slower one goes on in dns.DefaultCache, for the next round.
const lookupPatience = 5 * time.Second

// join looks the names up and talks to every address that is not known to be alive; it answers with joined. No address waits for the
// lookup of another name.
func (l *link) join(cfg *Config, names []string, known []netip.AddrPort, dead []netip.AddrPort) {
	l.start(func() {
		ctx, cancel := context.WithTimeout(l.life, max(lookupPatience, cfg.JoinWait))
		defer cancel()
		found := make(chan []netip.AddrPort, len(names)+1)
		found <- dead
		var unresolved sync.Map
		for _, name := range names {
			guard.Go(func(*guard.Panic) { found <- nil }, func() {
				addrs := lookup(ctx, cfg, name)
				if len(addrs) == 0 {
					unresolved.Store(name, true)
				}
				found <- addrs
			})
		}
		var tried []netip.AddrPort
		var reached sync.Map
		var round guard.Group
		atOnce := make(chan struct{}, 8)
		for range cap(found) {
			for _, a := range slices.SortedFunc(slices.Values(<-found), netip.AddrPort.Compare) {
				if a == l.self || slices.Contains(known, a) || slices.Contains(tried, a) {
					continue
				}
				tried = append(tried, a)
				atOnce <- struct{}{}
				round.Go(func() {
					defer func() { <-atOnce }()
					if l.life.Err() != nil {
						return
					}
					if n, _ := l.list.Join([]string{a.String()}); n > 0 {
						reached.Store(a, true)
					}
				})
			}
		}
		round.Wait()
		result := &joined{tried: len(tried)}
		for _, a := range tried {
			if _, ok := reached.Load(a); !ok {
				result.missing = append(result.missing, a)
			}
		}
		for name := range unresolved.Range {
			result.unresolved = append(result.unresolved, name.(string))
		}
		l.send(result)
	})
}

// lookup gives the addresses of "host:port"; none if there is no answer.
func lookup(ctx context.Context, cfg *Config, name string) []netip.AddrPort {
	if a, err := netip.ParseAddrPort(name); err == nil {
		return []netip.AddrPort{netip.AddrPortFrom(a.Addr().Unmap(), a.Port())}
	}
	host, port, err := net.SplitHostPort(name)
	if err != nil {
		return nil
	}
	number, err := net.DefaultResolver.LookupPort(ctx, "tcp", port)
	if err != nil {
		return nil
	}
	ips, err := cfg.Lookup(ctx, host)
	if err != nil {
		cfg.Log.Warn().Err(err).Str("name", name).Msg("fleet: a name in join has no address")
		return nil
	}
	addrs := make([]netip.AddrPort, 0, len(ips))
	for _, ip := range ips {
		addrs = append(addrs, netip.AddrPortFrom(ip.Unmap(), uint16(number)))
	}
	return addrs
}

// sayGoodbye uses streams, because a member whose goodbye is lost is missing for an hour. It blocks for leaveTimeout at most,
// and fails if that was not enough.
func (l *link) sayGoodbye(farewells map[node][]byte) error {
	sent := make(chan struct{}, len(farewells))
	for to, message := range farewells {
		l.start(func() {
			_ = l.list.SendReliable(to.memberlist(), message) // A member that is not reached learns it from the others.
			sent <- struct{}{}
		})
	}
	limit := time.After(leaveTimeout)
	for range farewells {
		select {
		case <-sent:
		case <-limit:
			return errors.New("say goodbye: a member did not accept the connection in time")
		}
	}
	return nil
}

// gossipWait lets memberlist gossip a departure in two rounds. The others then stop probing this member at once.
const gossipWait = 5 * gossipInterval / 2

// leave says goodbye to the members given and ends the link. It blocks for at most three times leaveTimeout.
func (l *link) leave(farewells map[node][]byte) error {
	err := guard.PanicToError(func() error { // The address must be freed in any case.
		err := l.sayGoodbye(farewells)
		// Leave times out if its message is lost, or if the others leave too. That does no harm after the goodbyes.
		_ = l.list.Leave(gossipWait)
		return err
	})
	l.end()
	l.log.SetOutput(io.Discard) // gossip under way finds its socket closed
	err = errors.Join(err, l.list.Shutdown())
	idle := make(chan struct{})
	guard.Go(guard.LogOnly, func() { // ends when the last stream has timed out
		l.work.Wait()
		close(idle)
	})
	select {
	case <-idle:
	case <-time.After(leaveTimeout):
	}
	return err
}
