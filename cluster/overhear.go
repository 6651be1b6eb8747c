package cluster

import (
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"fencepost/cluster/evidence"
)

// overheard is a transport that tells where its packets come from. Members go on sending pings or news to the address of a
// process that died: a successor that starts there without a join list learns from these packets where to join.
type overheard struct {
	memberlist.Transport
	packets chan *memberlist.Packet
	over    chan struct{}
	end     func()
}

func overhear(t memberlist.Transport) *overheard {
	o := &overheard{Transport: t, packets: make(chan *memberlist.Packet), over: make(chan struct{})}
	o.end = sync.OnceFunc(func() { close(o.over) })
	return o
}

// PacketCh implements memberlist.Transport.
func (o *overheard) PacketCh() <-chan *memberlist.Packet { return o.packets }

// Shutdown implements memberlist.Transport. It drains received packets meanwhile, since the sockets' end waits for that.
func (o *overheard) Shutdown() error {
	defer o.end()
	return o.Transport.Shutdown()
}

// pass passes packets on until the transport is shut down.
func (o *overheard) pass(from func(sender string)) {
	for {
		select {
		case <-o.over:
			return
		case p := <-o.Transport.PacketCh():
			from(p.From.String())
			select {
			case <-o.over:
				return
			case o.packets <- p:
			}
		}
	}
}

// joinEvery bounds how often a member that is alone joins the sender of a packet: any host can send packets.
const joinEvery = 250 * time.Millisecond

// joinSender joins who sent a packet, if no other member is known. Only pass calls it.
func (l *link) joinSender(addr string) {
	if now := time.Now(); l.list.NumMembers() <= 1 && now.Sub(l.asked) >= joinEvery {
		l.asked = now
		l.start(func() { _, _ = l.list.Join([]string{addr}) }) // who is no member does not answer, or not with the fleet's key
	}
}

// knock sends a packet without records to missing members while a round of joins is under way. A connect into a dead network can hang
// for longer than a starting member waits; that member joins the packet's sender instead.
func (l *link) knock(missing []netip.AddrPort) {
	for _, a := range missing[:min(len(missing), maxUnheard)] {
		l.sendPacket(packet{append([]byte{evidenceMessage}, evidence.Header()...), []node{{addr: a}}})
	}
}
