package frontend

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"os"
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
func (st *startup) identify(f *Frontend) {
	if Consoles[f.database] && Consoles[f.user] && st.peerKnown && st.peer == uint32(os.Geteuid()) {
		st.owner = true // whoever runs this process may as well read its memory
		st.prove(f, auth.Trust, nil)
		st.early(f)
		return
	}
	access := st.settings.Access
	secured := f.conn.TLS()
	demand, refusal := access.Demand(hba.Client{User: f.user, Database: f.database, Addr: f.conn.RemoteAddr().Addr(), TLS: secured != nil, Physical: st.physical()})
	if refusal == nil {
		refusal = access.CheckCertificate(demand, secured.Verified(), f.user)
	}
	if refusal != nil {
		f.fail(refusal)
		return
	}
	secret := cmp.Or(demand.Secret, access.Secret(f.user))
	var lookup func(context.Context, string) (*auth.Secret, error)
	unlisted := demand.Method == auth.Trust && !demand.Peer && !demand.Listed && st.settings.Knows != nil && !st.settings.Knows(f.user)
	missing := unlisted || demand.Method != auth.Trust && !secret.HasPassword() || demand.Listed && secret == nil
	if missing && st.settings.Lookup != nil {
		lookup = st.settings.Lookup(f.database, demand.Method)
	}
	if demand.Listed && secret == nil && lookup == nil {
		f.fail(pgerr.CertificateFailed(f.user, false))
		return
	}
	if unlisted && lookup == nil {
		f.fail(pgerr.NotListed(false))
		return
	}
	if !demand.Peer && lookup == nil {
		st.prove(f, demand.Method, secret)
		st.early(f)
		return
	}
	st.stepping = true
	st.early(f)
	root, self, user, until := f.root, f.self, f.user, st.deadline
	uid, known := st.peer, st.peerKnown
	if until.IsZero() {
		until = time.Now().Add(lookupLimit)
	}
	ctx, cancel := context.WithDeadline(context.Background(), until)
	st.stopLookup = cancel
	go func() {
		defer cancel()
		m := &identified{method: demand.Method, secret: secret}
		if demand.Peer {
			m.err = access.CheckPeer(demand, uid, known, user)
		} else {
			found, err := lookup(ctx, user)
			if m.secret = found; err != nil {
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
}

// identified goes on with a client whose user was looked up.
func (st *startup) identified(f *Frontend, m *identified) {
	if st == nil || f.phase != login {
		return
	}
	st.stepping = false
	if m.err != nil {
		f.loginFailed(m.err)
		return
	}
	st.prove(f, m.method, m.secret)
	if f.phase == login {
		f.conn.Resume()
	}
}

// prove asks the client for its proof.
func (st *startup) prove(f *Frontend, method auth.Method, secret *auth.Secret) {
	out := f.sessions.welcome[:0]
	if s := &st.admit.Startup; s.NeedsNegotiation() {
		out = wire.AppendNegotiateProtocolVersion(out, s.NegotiatedVersion(), s.UnknownOptions())
	}
	if method == auth.Trust && secret == nil {
		secret, _ = auth.ParseSecret(f.user, "")
	}
	e := st.settings.Access.NewExchange(method, f.user, secret)
	st.exchange = e
	if secured := f.conn.TLS(); secured != nil && secured.Own != nil {
		e.Bind(auth.EndPoint(secured.Own))
	}
	if out = e.Start(out); len(out) > 0 {
		st.sasl = bytes.Contains(out, []byte("SCRAM-SHA-256"))
		f.conn.Write(out)
	}
	switch {
	case e.Done():
		f.loggedIn()
	case e.Err() != nil:
		f.loginFailed(e.Err())
	}
}

// early delivers what the client sent behind its startup packet, when its turn has come.
func (st *startup) early(f *Frontend) {
	early := st.admit.Early
	if len(early) == 0 || f.phase == ended {
		return
	}
	f.conn.Pause()
	f.conn.Stash(early)
	if f.phase != attaching && !st.stepping {
		f.conn.Resume()
	}
}

// leave frees the places of a client that ends during its login: in the lobby, and in the queue for auth_query, which only this bounds.
func (st *startup) leave() {
	st.guest.Leave()
	if st.stopLookup != nil {
		st.stopLookup()
	}
}

// notePeer asks who is behind a Unix socket, before the loop takes it.
func (st *startup) notePeer(s eventloop.Socket) {
	if s.IsUnix() {
		st.peer, st.peerKnown = eventloop.PeerUID(s)
	}
}
