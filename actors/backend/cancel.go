package backend

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"time"

	"fencepost/actors/backend/cancellease"
	"fencepost/internal/dns"
	"fencepost/internal/guard"
	"fencepost/internal/tlsconf"
	"fencepost/internal/tracing"
	"fencepost/internal/wire"
)

// errCancelUnanswered says that the server did not close a cancel connection in time.
var errCancelUnanswered = errors.New("the server did not answer the cancel request in time")

// Cancel sends a CancelRequest to the server behind a backend.
func (ServerDialer) Cancel(to CancelTarget, key wire.CancelKey, limit time.Duration) CancelResult {
	return SendCancel(to, key, limit)
}

// SendCancel sends a CancelRequest to an address and waits until the other side has closed the
// connection: then it has been dealt with. It blocks for at most limit.
func SendCancel(to CancelTarget, key wire.CancelKey, limit time.Duration) CancelResult {
	end := time.Now().Add(limit)
	ctx, stop := context.WithDeadline(context.Background(), end)
	defer stop()
	c, err := to.dial(ctx)
	if err != nil {
		return CancelResult{Err: err}
	}
	defer c.Close()
	if err := c.SetDeadline(end); err != nil {
		return CancelResult{Err: err}
	}
	if n, err := c.Write(wire.AppendCancelRequest(nil, key)); err != nil {
		if tlsconf.Secured(c) { // the reset may have come behind an alert, which says why: a missing certificate
			if _, why := c.Read(make([]byte, 1)); tlsconf.ReasonOf(why) == tlsconf.Alert {
				err = why
			}
		}
		return CancelResult{Sent: n > 0, Timeout: isTimeout(err), Err: err}
	}
	// PostgreSQL answers nothing and ends the stream in order, having read the whole packet. Anything else, a reset too,
	// may come from a proxy that still has the packet.
	switch _, err := io.Copy(io.Discard, c); {
	case err == nil:
		return CancelResult{Sent: true}
	case isTimeout(err):
		return CancelResult{Sent: true, Timeout: true, Err: errCancelUnanswered}
	default:
		return CancelResult{Sent: true, Err: err}
	}
}

// dial opens a connection for a CancelRequest.
func (to CancelTarget) dial(ctx context.Context) (net.Conn, error) {
	raw, err := dns.Dial(ctx, to.Addr.Network(), to.Addr.String())
	if err != nil {
		return nil, err
	}
	secured, err := to.TLS.Secure(ctx, raw, to.Name, cmp.Or(to.Mode, tlsconf.Require))
	if err != nil {
		raw.Close()
	}
	return secured, err
}

func isTimeout(err error) bool {
	var ne net.Error
	return errors.As(err, &ne) && ne.Timeout()
}

// canceller says for whom a cancel is sent.
type canceller struct {
	// holder is the one whose request is meant. It is nil during a cleaning, which cancels for the last holder.
	holder Holder
	// isOurs says that Fencepost has decided to cancel, and not the client.
	isOurs bool
	// done, which may be nil, is called once on the loop when nothing more will be sent for this cancel.
	done func()
	// failed, which may be nil, is called before done if the server may not have got the cancel.
	failed func()
}

func (c canceller) fail() {
	if c.failed != nil {
		c.failed()
	}
}

func (c canceller) finish() {
	if c.done != nil {
		c.done()
	}
}

// startCancel takes a cancel lease and sends the cancel from a goroutine, which ends with the server's close, with a failure, or after
// cancel_ack_timeout. It outlives the holder and the canceller. Should this actor end first, its connection ends too, so there is
// nothing that could be handed on.
func (b *Backend) startCancel(c canceller) {
	if c.holder != nil {
		b.holding.wantsCancel = true
	}
	if b.login == nil || len(b.login.Secret) == 0 { // a server that gave no key cannot be asked
		b.send(&CancelEnded{Outcome: cancellease.NotSent})
		c.fail()
		c.finish()
		return
	}
	b.leaseID++
	take := cancellease.Take{ID: b.leaseID, Holder: b.holdings}
	holderHasLeft := c.holder != nil && b.holding.holder != c.holder
	if holderHasLeft || b.phase == gone || b.phase == dialling {
		take.Holder = 0
	}
	for _, effect := range b.leases.Step(b.loop.Now(), take) {
		if effect.Kind == cancellease.Send {
			b.sendCancel(take.ID, c)
		} else {
			b.send(&CancelEnded{Outcome: cancellease.Dropped})
			c.finish()
		}
	}
}

func (b *Backend) sendCancel(id uint64, c canceller) {
	if b.conn != nil {
		b.conn.Push() // a server ignores a cancel that overtakes its query
	}
	to := b.cancelTarget()
	key, limit := wire.CancelKey{PID: b.login.PID, Secret: b.login.Secret}, b.deps.CancelLimit()
	b.deps.Cancels.Add(1)
	traced := b.traceCancel()
	arrived := func() {}
	if b.deps.Commits != nil && c.isOurs {
		arrived = b.deps.Commits.Cancelling(b.target.Host, b.login.PID)
	}
	ended := func(r CancelResult) {
		guard.Contain(func() {
			defer arrived()
			traced(r)
		})
		b.deps.Cancels.Add(-1)
		b.loop.Post(func() {
			b.mb.Run(func() {
				defer c.finish() // also if what follows fails: the canceller waits for it
				if r.Err != nil {
					c.fail()
				}
				b.cancelEnded(id, r)
			})
		})
	}
	// After a panic the cancel may be on its way, so the connection must not go to another client.
	failed := func(p *guard.Panic) { ended(CancelResult{Sent: true, Err: p}) }
	guard.Go(failed, func() { ended(b.deps.Dialer.Cancel(to, key, limit)) })
}

func (b *Backend) cancelTarget() CancelTarget {
	to := CancelTarget{Addr: b.addr}
	if b.conn != nil && b.conn.TLS() != nil {
		to.TLS, to.Name = b.target.TLS.For(b.target.Name, b.target.Host), b.target.Name
	}
	return to
}

// traceCancel begins the span of a cancel; the result ends it, on any goroutine.
func (b *Backend) traceCancel() func(CancelResult) {
	t := b.deps.Tracer
	if !t.Admits() {
		return func(CancelResult) {}
	}
	s := tracing.Span{Name: "cancel", Start: time.Now(), Attributes: tracing.Attributes{
		"db.namespace": b.target.Database, "user.name": b.target.User, "fencepost.host": b.target.Host}}
	s.Parent = b.traceParent()
	return func(r CancelResult) {
		s.End = time.Now()
		if r.Err != nil {
			s.Error = r.Err.Error()
		}
		t.Send(s)
	}
}

// traceParent is the trace that a comment in the unanswered request names.
func (b *Backend) traceParent() tracing.Context {
	if b.holding.client == nil {
		return b.holding.trace
	}
	return tracing.Parent(b.holding.client.UnansweredRequest())
}

func (b *Backend) cancelEnded(id uint64, r CancelResult) {
	var ev cancellease.Event = cancellease.Closed{ID: id}
	if r.Err != nil {
		ev = cancellease.Failed{ID: id, Sent: r.Sent, Timeout: r.Timeout}
		b.deps.Log.Warn().Err(r.Err).Uint64("backend", b.id).Str("host", b.target.Host).Bool("sent", r.Sent).Msg("cancel request failed")
	}
	for _, e := range b.leases.Step(b.loop.Now(), ev) {
		if e.Kind == cancellease.End {
			b.send(&CancelEnded{Outcome: e.Outcome, Took: e.Took})
		}
	}
	if b.phase == cleaning {
		if !b.clean.deadline.IsZero() && b.nextCancel.Armed() {
			b.loop.SetTimer(&b.nextCancel, b.clean.wait/2) // the next cancel is due so long after this one: its answer may be on its way
		}
		b.cleanNext()
	}
}

// cancelAddr is the address a cancel goes to: the very server the backend is connected to, whatever its name resolves to
// by now.
func cancelAddr(nc net.Conn) net.Addr {
	a := nc.RemoteAddr()
	if u, ok := a.(*net.UnixAddr); ok && u.Name != "" {
		return u
	}
	return a
}

// hostPort is a as far as it is an IP address.
func hostPort(a net.Addr) netip.AddrPort {
	if t, ok := a.(*net.TCPAddr); ok {
		return t.AddrPort()
	}
	return netip.AddrPort{}
}
