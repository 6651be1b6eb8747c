package backend

import (
	"context"
	"time"

	"fencepost/internal/guard"
)

// dial logs in on a goroutine, which ends with the login, with its failure, or when the actor stops.
func (b *Backend) dial() {
	ctx, stop := context.WithTimeout(context.Background(), b.target.Timeout)
	b.stopDial = stop
	b.dialledAt = time.Now()
	ended := func(login *Login, err error) {
		posted := b.loop.Post(func() {
			b.mb.Run(func() {
				defer login.discard() // This closes the socket unless it was adopted, even if the adoption has failed halfway.
				b.onDialResult(login, err)
			})
		})
		if !posted {
			login.discard()
		}
	}
	// A panic counts as a failed login, after which the pool backs off. If the actor failed instead, the pool would replace it at once,
	// again and again.
	guard.Go(func(p *guard.Panic) { ended(nil, p) }, func() {
		defer stop()
		ended(b.deps.Dialer.Dial(ctx, b.target))
	})
}

// onDialResult handles the result of the login. It runs on the event loop.
func (b *Backend) onDialResult(login *Login, err error) {
	if b.phase != dialling {
		return
	}
	if err == nil {
		err = b.adoptConnection(login)
	}
	if err != nil {
		e, rejected := loginError(err)
		b.phase = gone
		b.send(&DialFailed{Backend: b, Err: e, Cause: err, Rejected: rejected})
		return
	}
	b.phase = idle
	b.opened = b.clock.Now()
	b.idleSince = b.opened
	b.send(&Opened{Backend: b})
}

// adoptConnection registers the login's socket with the event loop, and initializes the backend's state from the login.
func (b *Backend) adoptConnection(login *Login) error {
	b.addr = cancelAddr(login.Conn)
	socket, err := b.deps.Group.Socket(login.Conn)
	if err != nil {
		return err
	}
	conn, err := b.loop.Adopt(socket, b, b.mb)
	if err != nil {
		return err
	}
	login.Conn = nil
	login.TLS = conn.TLS().String()
	b.conn = conn
	b.login = login
	if login.Host != "" {
		b.target.Host = login.Host
		b.target.Name = login.Name
	}
	b.setProof(login.Proof)
	if login.Params[inHotStandbyParam] == "off" && !b.shadowed { // Another pooler in front of the server may report a value that it cached long ago.
		b.promotion.outOfRecovery = true
	}
	b.initSessionState()
	b.conversation.Reset()
	b.statements.Conversation = &b.conversation
	return nil
}
