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
				defer login.discard() // unless it was adopted, also if that has failed halfway
				b.dialled(login, err)
			})
		})
		if !posted {
			login.discard()
		}
	}
	// A panic counts as a failed login, after which the pool backs off. It would replace a failed actor at once, again and again.
	guard.Go(func(p *guard.Panic) { ended(nil, p) }, func() {
		defer stop()
		ended(b.deps.Dialer.Dial(ctx, b.target))
	})
}

// dialled takes the result of the login, on the loop.
func (b *Backend) dialled(login *Login, err error) {
	if b.phase != dialling {
		return
	}
	if err == nil {
		err = b.adopt(login)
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

// adopt puts the login's socket on the loop.
func (b *Backend) adopt(login *Login) error {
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
	if login.Params[hotStandby] == "off" && !b.shadowed { // another pooler may repeat what a server told it long ago
		b.promotion.outOfRecovery = true
	}
	b.beginSession()
	b.conversation.Reset()
	b.statements.Conversation = &b.conversation
	return nil
}
