package login

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"time"

	"fencepost/actors/frontend/shared"
	"fencepost/actors/strategy"
	"fencepost/internal/auth"
	"fencepost/internal/auth/hba"
	"fencepost/internal/eventloop"
	"fencepost/internal/guard"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// lookupLimit bounds the search for a user where clients may take any time to log in.
const lookupLimit = time.Minute

// consoleAliases has the other name for each name of the console.
var consoleAliases = map[string]string{"fencepost": "pgbouncer", "pgbouncer": "fencepost"}

// identify finds out what the client has to show, and asks for it. What takes more than the settings runs on a goroutine that answers by
// message.
func (st *Login) identify() *pgerr.Error {
	asksForConsoleAsOwner := shared.Consoles[st.Database] && shared.Consoles[st.User]
	if asksForConsoleAsOwner && st.hasUIDOfThisProcess() {
		st.Owner = true // whoever runs this process may as well read its memory
		return st.prove(auth.Trust, nil)
	}
	access := st.Settings.Access
	secured := st.Conn.TLS()
	demand, refusal := access.Demand(hba.Client{
		User: st.User, Database: st.Database, Alias: consoleAliases[st.Database],
		Addr: st.Conn.RemoteAddr().Addr(), TLS: secured != nil, Physical: st.physical(),
	})
	if refusal == nil {
		refusal = access.CheckCertificate(demand, secured.Verified(), st.User)
	}
	if refusal != nil {
		return st.failed(refusal)
	}
	search := st.searchFor(demand)
	if !demand.Peer && search.lookup == nil {
		return st.identified(search.conclude(search.listed))
	}
	st.searchBeside(search)
	return nil
}

// searchBeside runs a search on a goroutine, which ends at the deadline of the lookup.
func (st *Login) searchBeside(search userSearch) {
	st.Stepping, st.looksUp = true, search.lookup != nil
	ctx, cancel := context.WithDeadline(context.Background(), st.lookupDeadline())
	st.stopLookup = cancel
	root, self := st.Root, st.Self
	guard.Go(strategy.OwnerAt(root, self), func() {
		defer cancel()
		result := search.run(ctx)
		root.Send(self, &result)
	})
}

// identified goes on with the result of the search for the user.
func (st *Login) identified(m identified) *pgerr.Error {
	switch {
	case m.err != nil:
		return st.failed(m.err)
	case m.demand.Outside != nil:
		return st.prove(m.demand.Method, m.demand.Outside(st.outsideContext()))
	}
	return st.prove(m.demand.Method, m.secret)
}

// lookupDeadline is when the login stops waiting for auth_query or another service.
func (st *Login) lookupDeadline() time.Time {
	if st.deadline.IsZero() {
		return time.Now().Add(lookupLimit)
	}
	return st.deadline
}

// outsideContext bounds a check by LDAP or PAM. It ends when the client leaves, or shortly before client_login_timeout, so that the
// client and the log still learn which service has failed.
func (st *Login) outsideContext() context.Context {
	left := time.Until(st.lookupDeadline())
	ctx, cancel := context.WithTimeout(context.Background(), left-min(time.Second, left/10))
	st.stopLookup = cancel
	return ctx
}

// hasUIDOfThisProcess reports whether the client has come by the Unix socket, and runs as the same user of the system as Fencepost.
func (st *Login) hasUIDOfThisProcess() bool { return st.peerKnown && st.peer == uint32(os.Geteuid()) }

// Heard takes a message about the login.
func (st *Login) Heard(m Event) *pgerr.Error {
	switch m := m.(type) {
	case loginTimeout:
		if st.looksUp {
			return pgerr.LookupTimeout()
		}
		return pgerr.LoginTimeout()
	case *identified:
		st.Stepping, st.looksUp = false, false
		return st.identified(*m)
	case *authenticated:
		return st.stepped(m)
	}
	return pgerr.TooManyLogins()
}

// prove asks the client for its proof.
func (st *Login) prove(method auth.Method, secret *auth.Secret) *pgerr.Error {
	out := st.memory.Welcome[:0]
	if s := &st.Admit.Startup; s.NeedsNegotiation() {
		out = wire.AppendNegotiateProtocolVersion(out, s.NegotiatedVersion(), s.UnknownOptions())
	}
	if method == auth.Trust && secret == nil {
		secret, _ = auth.ParseSecret(st.User, "")
	}
	e := st.Settings.Access.NewExchange(method, st.User, secret)
	st.exchange = e
	if secured := st.Conn.TLS(); secured != nil && secured.Own != nil {
		e.Bind(auth.EndPoint(secured.Own))
	}
	if out = e.Start(out); len(out) > 0 {
		st.sasl = bytes.Contains(out, []byte("SCRAM-SHA-256"))
		st.Conn.Write(out)
	}
	st.Proved = e.Done()
	return st.failed(e.Err())
}

// Password splits off the body of the password message that p begins with. rest is p while that is incomplete. Terminate is io.EOF.
func Password(p []byte) (body, rest []byte, err error) {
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

// Step takes one message of the exchange; what costs milliseconds runs on a goroutine that answers by message.
func (st *Login) Step(body []byte) *pgerr.Error {
	e := st.exchange
	if !e.Slow() {
		out, done, err := e.Step(st.memory.Welcome[:0], body)
		return st.stepped(&authenticated{out: out, done: done, err: err})
	}
	st.Stepping = true
	root, self, kept := st.Root, st.Self, slices.Clone(body)
	guard.Go(strategy.OwnerAt(root, self), func() {
		out, done, err := e.Step(nil, kept)
		root.Send(self, &authenticated{out: out, done: done, err: err})
	})
	return nil
}

func (st *Login) stepped(m *authenticated) *pgerr.Error {
	st.Stepping, st.Proved = false, m.done
	if m.done {
		st.signature = slices.Clone(m.out)
	} else if len(m.out) > 0 {
		st.Conn.Write(m.out)
	}
	return st.failed(m.err)
}

// failed is what the client hears of err, which may be nil.
func (st *Login) failed(err error) *pgerr.Error {
	if err != nil && st.Settings.LogErrors {
		st.Line().Err(cmp.Or(errors.Unwrap(err), err)).Msg("login refused")
	}
	isWrongPassword := err != nil && pgerr.As(err).Code == pgerr.InvalidPassword
	if isWrongPassword && st.sasl && st.Settings.LikePgBouncer {
		return pgerr.SASLFailed()
	}
	return pgerr.As(err)
}

// Leave frees the places of a client that ends during its login: in the lobby, and in the queue for auth_query, which only this bounds.
// It returns what the client has not been sent. st may be nil.
func (st *Login) Leave() (unsent []byte) {
	if st == nil || st.Conn == nil {
		return nil
	}
	st.Loop.StopTimer(&st.timer)
	st.guest.Leave()
	if st.stopLookup != nil {
		st.stopLookup()
	}
	return st.signature
}

// NotePeer asks who is behind a Unix socket, before the loop takes it.
func (st *Login) NotePeer(s eventloop.Socket) {
	if s.IsUnix() {
		st.peer, st.peerKnown = eventloop.PeerUID(s)
	}
}
