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
	"fencepost/internal/auth"
	"fencepost/internal/auth/hba"
	"fencepost/internal/eventloop"
	"fencepost/internal/guard"
	"fencepost/internal/pgerr"
	"fencepost/internal/supervision"
	"fencepost/internal/wire"
)

// defaultLookupTimeout limits the lookup of a user if client_login_timeout sets no limit.
const defaultLookupTimeout = time.Minute

// consoleAliases maps each of the two names of the console database to the other.
var consoleAliases = map[string]string{"fencepost": "pgbouncer", "pgbouncer": "fencepost"}

// startAuthentication finds out how the client must authenticate, and begins the exchange. If the user cannot be looked up in the settings
// alone, the lookup runs on a goroutine that answers with a message.
func (st *Login) startAuthentication() *pgerr.Error {
	asksForConsoleAsOwner := shared.ConsoleDatabases[st.Database] && shared.ConsoleDatabases[st.User]
	if asksForConsoleAsOwner && st.hasUIDOfThisProcess() {
		st.IsProcessOwner = true // The user who runs this process could read its memory anyway.
		return st.startAuthExchange(auth.Trust, nil)
	}
	access := st.Settings.Access
	secured := st.Conn.TLS()
	demand, refusal := access.RequirementsFor(hba.Client{
		User: st.User, Database: st.Database, Alias: consoleAliases[st.Database],
		Addr: st.Conn.RemoteAddr().Addr(), TLS: secured != nil, Physical: st.physical(),
	})
	if refusal == nil {
		refusal = access.CheckCertificate(demand, secured.Verified(), st.User)
	}
	if refusal != nil {
		return st.clientErrorFor(refusal)
	}
	lookup := st.newUserLookup(demand)
	if !demand.NeedsPeerCheck && lookup.authQuery == nil {
		return st.onUserLookedUp(lookup.resultFor(lookup.configuredSecret))
	}
	st.lookUpUserInBackground(lookup)
	return nil
}

// lookUpUserInBackground runs a user lookup on a goroutine, which answers with a userLookupResult. The goroutine waits for auth_query until
// lookupDeadline at the latest.
func (st *Login) lookUpUserInBackground(lookup userLookup) {
	st.AwaitsBackgroundStep = true
	st.awaitsAuthQuery = lookup.authQuery != nil
	ctx, cancel := context.WithDeadline(context.Background(), st.lookupDeadline())
	st.stopLookup = cancel
	root, self := st.Root, st.Self
	guard.Go(supervision.PanicForwarderTo(root, self), func() {
		defer cancel()
		result := lookup.run(ctx)
		root.Send(self, &result)
	})
}

// onUserLookedUp continues the login with the result of the user lookup.
func (st *Login) onUserLookedUp(m userLookupResult) *pgerr.Error {
	switch {
	case m.err != nil:
		return st.clientErrorFor(m.err)
	case m.requirements.ExternalSecret != nil:
		return st.startAuthExchange(m.requirements.Method, m.requirements.ExternalSecret(st.externalAuthContext()))
	}
	return st.startAuthExchange(m.requirements.Method, m.secret)
}

// lookupDeadline is when the login stops waiting for auth_query or another service.
func (st *Login) lookupDeadline() time.Time {
	if st.deadline.IsZero() {
		return time.Now().Add(defaultLookupTimeout)
	}
	return st.deadline
}

// externalAuthContext returns the context for a password check by LDAP or PAM. It ends when the client leaves, or shortly before
// lookupDeadline, so that the client and the log still learn which service has failed.
func (st *Login) externalAuthContext() context.Context {
	left := time.Until(st.lookupDeadline())
	ctx, cancel := context.WithTimeout(context.Background(), left-min(time.Second, left/10))
	st.stopLookup = cancel
	return ctx
}

// hasUIDOfThisProcess reports whether the client has connected through the Unix socket, and runs as the same operating system user as
// Fencepost.
func (st *Login) hasUIDOfThisProcess() bool {
	return st.peerKnown && st.peerUID == uint32(os.Geteuid())
}

// HandleEvent continues or fails the login when one of its Events arrives. An error refuses the client.
func (st *Login) HandleEvent(m Event) *pgerr.Error {
	switch m := m.(type) {
	case loginTimeout:
		if st.awaitsAuthQuery {
			return pgerr.LookupTimeout()
		}
		return pgerr.LoginTimeout()
	case *userLookupResult:
		st.AwaitsBackgroundStep = false
		st.awaitsAuthQuery = false
		return st.onUserLookedUp(*m)
	case *authStepResult:
		return st.onAuthStepDone(m)
	}
	return pgerr.TooManyLogins()
}

// startAuthExchange begins the authentication exchange, and sends the client the request for its password if the method needs one. A
// NegotiateProtocolVersion goes first if the startup packet calls for it.
func (st *Login) startAuthExchange(method auth.Method, secret *auth.Secret) *pgerr.Error {
	out := st.cache.WriteBuffer[:0]
	if s := &st.Accepted.Startup; s.NeedsNegotiation() {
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
	out = e.Start(out)
	if len(out) > 0 {
		st.usesSCRAM = bytes.Contains(out, []byte("SCRAM-SHA-256"))
		st.Conn.Write(out)
	}
	st.IsAuthenticated = e.Done()
	return st.clientErrorFor(e.Err())
}

// SplitPasswordMessage returns the body of the password message at the start of p, and the bytes after that message. While the message is
// incomplete, rest is all of p. A Terminate message returns io.EOF.
func SplitPasswordMessage(p []byte) (body, rest []byte, err error) {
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

// HandlePasswordMessage handles one message of the authentication exchange. A slow step, such as hashing a password or asking LDAP, runs on
// a goroutine that answers with an authStepResult.
func (st *Login) HandlePasswordMessage(body []byte) *pgerr.Error {
	e := st.exchange
	if !e.Slow() {
		out, done, err := e.Step(st.cache.WriteBuffer[:0], body)
		return st.onAuthStepDone(&authStepResult{out: out, done: done, err: err})
	}
	st.AwaitsBackgroundStep = true
	root, self, kept := st.Root, st.Self, slices.Clone(body)
	guard.Go(supervision.PanicForwarderTo(root, self), func() {
		out, done, err := e.Step(nil, kept)
		root.Send(self, &authStepResult{out: out, done: done, err: err})
	})
	return nil
}

func (st *Login) onAuthStepDone(m *authStepResult) *pgerr.Error {
	st.AwaitsBackgroundStep = false
	st.IsAuthenticated = m.done
	if m.done {
		st.scramFinalMessage = slices.Clone(m.out)
	} else if len(m.out) > 0 {
		st.Conn.Write(m.out)
	}
	return st.clientErrorFor(m.err)
}

// clientErrorFor returns the error to send to a client whose login has failed with err, and logs the refusal if the settings ask for that.
// err may be nil.
func (st *Login) clientErrorFor(err error) *pgerr.Error {
	if err != nil && st.Settings.LogErrors {
		st.InfoLog().Err(cmp.Or(errors.Unwrap(err), err)).Msg("login refused")
	}
	isWrongPassword := err != nil && pgerr.As(err).Code == pgerr.InvalidPassword
	if isWrongPassword && st.usesSCRAM && st.Settings.LikePgBouncer {
		return pgerr.SASLFailed()
	}
	return pgerr.As(err)
}

// Release cleans up after a client that ends during its login, or that moves to the console. It frees the client's entry in the Lobby, and
// its place in the queue for auth_query, which has no other limit. It returns the final SCRAM message, if any, which is unsent until
// SendLoginResponse. st may be nil.
func (st *Login) Release() (unsent []byte) {
	if st == nil || st.Conn == nil {
		return nil
	}
	st.Loop.StopTimer(&st.timer)
	st.lobbyEntry.Leave()
	if st.stopLookup != nil {
		st.stopLookup()
	}
	return st.scramFinalMessage
}

// ReadPeerUID records the user ID of the process at the other end of a Unix socket. It must be called before the event loop adopts the
// socket.
func (st *Login) ReadPeerUID(s eventloop.Socket) {
	if s.IsUnix() {
		st.peerUID, st.peerKnown = eventloop.PeerUID(s)
	}
}
