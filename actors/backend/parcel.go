package backend

import (
	"net/netip"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/backend/prepared"
	"fencepost/internal/eventloop"
)

// Parcel is an idle server connection between two event loops, with its proof, settings and statements. Its owner calls Open or
// Close, once.
type Parcel struct {
	// Backend is the actor for the next loop. The one on the last loop stays behind as gone, so a late message or an old pointer
	// never reaches this one.
	Backend *Backend
	socket  eventloop.Socket
}

// Pack takes the connection of an idle backend off its loop. It returns nil and changes nothing if a cancel may still reach the
// connection, or the server has sent anything. After a success the backend sends no Lost.
func (b *Backend) Pack() *Parcel {
	if !b.Resting() || !b.Cancels.allowsNextHolder() || !b.conn.Quiet() {
		return nil
	}
	socket, err := b.conn.Detach()
	if err != nil {
		return nil
	}
	b.markUnused()
	b.statements.Pack()
	next := new(*b)
	next.statements.Conversation = &next.conversation
	next.Cancels.leases = b.deps.Leases()
	next.conn = nil
	b.phase, b.conn, b.statements = gone, nil, prepared.Cache{}
	b.reportedPID = nil
	return &Parcel{next, socket}
}

// Dialled is when the login began.
func (p *Parcel) Dialled() time.Time { return p.Backend.dialledAt }

// Remote is the server's address.
func (p *Parcel) Remote() netip.AddrPort { return p.socket.RemoteAddr() }

// Home is the new place of a parcel's Backend, whose actor has just been spawned.
type Home struct {
	System  *actor.ActorSystem
	Loop    eventloop.Loop
	Clock   *eventloop.Clock // of Loop
	Mailbox *eventloop.Mailbox
	Lane    *actor.PID
	Owner   any
	Target  Target // replaces all but the host, because the callbacks of the last lane belong to another loop
}

// Open puts the connection on its new loop, where it may be granted at once. After an error it is closed.
func (p *Parcel) Open(h Home) (err error) {
	b := p.Backend
	b.system, b.loop, b.mb, b.lane, b.owner = h.System, h.Loop, h.Mailbox, h.Lane, h.Owner
	b.clock = h.Clock
	h.Target.Host, h.Target.Name = b.target.Host, b.target.Name // Target.Hosts may have chosen them at the login.
	b.target = h.Target
	b.bindToLoop()
	if earlier := b.clock.Now().Add(-peekAfter); b.idleSince > earlier {
		b.idleSince = earlier // no loop has watched the socket, so Usable peeks
	}
	b.conn, err = h.Loop.Adopt(p.socket, b, h.Mailbox)
	return err
}

// Close ends the connection with a Terminate. It runs on loop.
func (p *Parcel) Close(loop eventloop.Loop) {
	p.Backend.reportedPID.Remove()
	if c, err := loop.Adopt(p.socket, p.Backend, nil); err == nil {
		c.Write(terminate)
		c.Close()
	}
}
