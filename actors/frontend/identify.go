package frontend

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"time"

	"fencepost/internal/auth"
	"fencepost/internal/auth/hba"
	"fencepost/internal/eventloop"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// lookupLimit bounds the search for a user where clients may take any time to log in.
const lookupLimit = time.Minute

// LookupRefusal is an error of Settings.Lookup that the client may read. Any other one goes to the log alone.
type LookupRefusal struct{ Err *pgerr.Error }

func (r LookupRefusal) Error() string { return r.Err.Error() }

// identify finds out what the client has to show, and asks for it. What takes more than the settings runs on a goroutine that answers by
// message.
func (st *startup) identify() *pgerr.Error {
	asksForConsoleAsOwner := Consoles[st.database] && Consoles[st.user]
	if asksForConsoleAsOwner && st.hasUIDOfThisProcess() {
		st.owner = true // whoever runs this process may as well read its memory
		return st.prove(auth.Trust, nil)
	}
	access := st.settings.Access
	secured := st.conn.TLS()
	demand, refusal := access.Demand(hba.Client{User: st.user, Database: st.database, Addr: st.conn.RemoteAddr().Addr(), TLS: secured != nil, Physical: st.physical()})
	if refusal == nil {
		refusal = access.CheckCertificate(demand, secured.Verified(), st.user)
	}
	if refusal != nil {
		return refusal
	}
	if demand.Outside != nil {
		return st.prove(demand.Method, demand.Outside(st.outsideContext()))
	}
	secret := access.Secret(st.user)
	var lookup func(context.Context, string) (*auth.Secret, error)
	isMerelyTrusted := demand.Method == auth.Trust && !demand.Peer && !demand.Listed
	unlisted := isMerelyTrusted && st.settings.Knows != nil && !st.settings.Knows(st.user)
	missing := unlisted || demand.Method != auth.Trust && !secret.HasPassword() || demand.Listed && secret == nil
	if missing && st.settings.Lookup != nil {
		lookup = st.settings.Lookup(st.database, demand.Method)
	}
	if demand.Listed && secret == nil && lookup == nil {
		return pgerr.CertificateFailed(st.user, false)
	}
	if unlisted && lookup == nil {
		return pgerr.NotListed(false)
	}
	if !demand.Peer && lookup == nil {
		return st.prove(demand.Method, secret)
	}
	st.stepping, st.looksUp = true, !demand.Peer
	root, self, user := st.root, st.self, st.user
	uid, known := st.peer, st.peerKnown
	ctx, cancel := context.WithDeadline(context.Background(), st.lookupDeadline())
	st.stopLookup = cancel
	go func() {
		defer cancel()
		m := &identified{method: demand.Method, secret: secret}
		if demand.Peer {
			m.err = access.CheckPeer(demand, uid, known, user)
		} else {
			found, err := lookup(ctx, user)
			m.secret = found
			if err != nil {
				m.err = pgerr.LookupFailed(err)
				if r, ok := errors.AsType[LookupRefusal](err); ok {
					m.err = r.Err
				}
			} else if demand.Listed && found == nil {
				m.err = pgerr.CertificateFailed(user, false)
			} else if unlisted && found == nil {
				m.err = pgerr.NotListed(true)
			}
		}
		root.Send(self, m)
	}()
	return nil
}

// lookupDeadline is when the login stops waiting for auth_query or another service.
func (st *startup) lookupDeadline() time.Time {
	if st.deadline.IsZero() {
		return time.Now().Add(lookupLimit)
	}
	return st.deadline
}

// outsideContext bounds a check by LDAP or PAM. It ends when the client leaves, or shortly before client_login_timeout, so that the
// client and the log still learn which service has failed.
func (st *startup) outsideContext() context.Context {
	left := time.Until(st.lookupDeadline())
	ctx, cancel := context.WithTimeout(context.Background(), left-min(time.Second, left/10))
	st.stopLookup = cancel
	return ctx
}

// hasUIDOfThisProcess reports whether the client has come by the Unix socket, and runs as the same user of the system as Fencepost.
func (st *startup) hasUIDOfThisProcess() bool { return st.peerKnown && st.peer == uint32(os.Geteuid()) }

// heard takes a message about the login.
func (st *startup) heard(m any) *pgerr.Error {
	switch m := m.(type) {
	case loginTimeout:
		if st.looksUp {
			return pgerr.LookupTimeout()
		}
		return pgerr.LoginTimeout()
	case *identified:
		st.stepping, st.looksUp = false, false
		if m.err != nil {
			return st.failed(m.err)
		}
		return st.prove(m.method, m.secret)
	case *authenticated:
		return st.stepped(m)
	}
	return pgerr.TooManyLogins()
}

// prove asks the client for its proof.
func (st *startup) prove(method auth.Method, secret *auth.Secret) *pgerr.Error {
	out := st.sessions.welcome[:0]
	if s := &st.admit.Startup; s.NeedsNegotiation() {
		out = wire.AppendNegotiateProtocolVersion(out, s.NegotiatedVersion(), s.UnknownOptions())
	}
	if method == auth.Trust && secret == nil {
		secret, _ = auth.ParseSecret(st.user, "")
	}
	e := st.settings.Access.NewExchange(method, st.user, secret)
	st.exchange = e
	if secured := st.conn.TLS(); secured != nil && secured.Own != nil {
		e.Bind(auth.EndPoint(secured.Own))
	}
	if out = e.Start(out); len(out) > 0 {
		st.sasl = bytes.Contains(out, []byte("SCRAM-SHA-256"))
		st.conn.Write(out)
	}
	st.proved = e.Done()
	return st.failed(e.Err())
}

// password splits off the body of the password message that p begins with. rest is p while that is incomplete. Terminate is io.EOF.
func password(p []byte) (body, rest []byte, err error) {
	if len(p) < wire.HeaderSize {
		return nil, p, nil
	}
	var sc wire.Scanner
	switch m, n, err := sc.Next(p); {
	case err != nil:
		return nil, nil, err
	case m.Type == wire.MsgTerminate:
		return nil, nil, io.EOF
	case m.Type != wire.MsgPasswordResponse:
		return nil, nil, pgerr.ProtocolViolation("expected a password message")
	case m.Len > auth.MaxMessage:
		return nil, nil, pgerr.ProtocolViolation("password message too long")
	case m.Last:
		return m.Body, p[n:], nil
	}
	return nil, p, nil
}

// step takes one message of the exchange; what costs milliseconds runs on a goroutine that answers by message.
func (st *startup) step(body []byte) *pgerr.Error {
	e := st.exchange
	if !e.Slow() {
		out, done, err := e.Step(st.sessions.welcome[:0], body)
		return st.stepped(&authenticated{out, done, err})
	}
	st.stepping = true
	root, self, kept := st.root, st.self, slices.Clone(body)
	go func() {
		out, done, err := e.Step(nil, kept)
		root.Send(self, &authenticated{out, done, err})
	}()
	return nil
}

func (st *startup) stepped(m *authenticated) *pgerr.Error {
	st.stepping, st.proved = false, m.done
	if m.done {
		st.signature = slices.Clone(m.out)
	} else if len(m.out) > 0 {
		st.conn.Write(m.out)
	}
	return st.failed(m.err)
}

// failed is what the client hears of err, which may be nil.
func (st *startup) failed(err error) *pgerr.Error {
	if cause := errors.Unwrap(err); cause != nil && st.settings.LogErrors {
		st.deps.Log.Info().Str("user", st.user).Str("database", st.database).Err(cause).Msg("login refused")
	}
	isWrongPassword := err != nil && pgerr.As(err).Code == pgerr.InvalidPassword
	if isWrongPassword && st.sasl && st.settings.LikePgBouncer {
		return pgerr.SASLFailed()
	}
	return pgerr.As(err)
}

// leave frees the places of a client that ends during its login: in the lobby, and in the queue for auth_query, which only this bounds.
// It returns what the client has not been sent. st may be nil.
func (st *startup) leave() (unsent []byte) {
	if st == nil || st.client == nil {
		return nil
	}
	st.loop.StopTimer(&st.timer)
	st.guest.Leave()
	if st.stopLookup != nil {
		st.stopLookup()
	}
	return st.signature
}

// notePeer asks who is behind a Unix socket, before the loop takes it.
func (st *startup) notePeer(s eventloop.Socket) {
	if s.IsUnix() {
		st.peer, st.peerKnown = eventloop.PeerUID(s)
	}
}
