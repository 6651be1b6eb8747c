package frontend

import (
	"cmp"
	"net/netip"
	"strings"

	"fencepost/internal/auth"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// loginMessageLimit bounds messages before the session is ready.
const loginMessageLimit = auth.MaxMessage

// begin starts the login. Parameters are judged first, then the number of clients, then user and secret; whether the
// database exists is told only to who has proved to be somebody.
func (f *Frontend) begin() {
	a := f.startup.admit
	f.startup.timer.Fire = func() { f.root.Send(f.self, loginTimeout{}) }
	f.startup.notePeer(a.Socket)
	c, err := f.loop.Adopt(a.Socket, f, f.startup.mb)
	if err != nil {
		f.deps.Log.Warn().Err(err).Msg("adopt client socket")
		f.phase = ended
		f.stop()
		return
	}
	f.conn = c
	if f.ending != nil { // it came just before the order
		f.fail(f.ending)
		return
	}
	if a.Timeout > 0 {
		f.startup.deadline = f.loop.Now().Add(a.Timeout)
		f.loop.SetTimer(&f.startup.timer, a.Timeout)
	}
	f.deps.Lobby.Enter(&f.startup.guest, c.RemoteAddr().Addr(), maxLogins+f.startup.settings.MaxClients, func() { f.root.Send(f.self, turnedOut{}) })
	s := &a.Startup
	f.who = f.named(who{s.User, cmp.Or(s.Database, s.User)})
	logStep(f, "client connected")
	if e := f.readParameters(s); e != nil {
		f.fail(e)
		return
	}
	st := f.startup.settings
	if !Consoles[f.database] && f.deps.full(st.MaxClients-1) {
		f.fail(pgerr.TooManyClients())
		return
	}
	f.startup.identify(f)
}

// loginTooLong ends a login whose client took its time.
func (f *Frontend) loginTooLong() {
	if f.phase == login {
		f.fail(pgerr.LoginTimeout())
	}
}

// readParameters notes what the startup packet sets. What cannot be honoured is refused, not dropped.
func (f *Frontend) readParameters(s *wire.Startup) *pgerr.Error {
	if on, err := s.WantsReplication(); err != nil {
		return pgerr.As(err)
	} else if f.startup.replicates = on; on && Consoles[f.database] {
		return pgerr.FeatureNotSupported("the console takes no replication connections")
	}
	ignored := f.startup.settings.Ignore
	// What the packet names counts more than what its options do, as in PostgreSQL.
	options, err := wire.ParseOptions(s.Options)
	if err != nil && !ignored["options"] {
		return pgerr.As(err)
	}
	for _, p := range options {
		if ignored["options"] && !f.deps.Names.Tracks(p.Name) && !strings.EqualFold(p.Name, targetOption) && !strings.EqualFold(p.Name, roleOption) {
			continue
		}
		if e := f.startup.take(f, p); e != nil {
			return e
		}
	}
	for _, p := range s.Params {
		if e := f.startup.take(f, p); e != nil {
			return e
		}
	}
	if st := f.startup; st.settings.AddHost {
		return st.wish(applicationName, withHost(cmp.Or(s.ApplicationName, st.application, "app"), f.conn.RemoteAddr()))
	}
	if s.ApplicationName != "" {
		return f.startup.take(f, wire.Param{Name: applicationName, Value: s.ApplicationName})
	}
	return nil
}

// take takes a parameter of the startup packet, unless it is to be ignored.
func (st *startup) take(f *Frontend, p wire.Param) *pgerr.Error {
	if taken, e := f.aim(p.Name, p.Value); taken {
		return e
	}
	if st.settings.Ignore[strings.ToLower(p.Name)] && !f.deps.Names.Tracks(p.Name) {
		return nil
	}
	return st.wish(p.Name, p.Value)
}

// withHost is the name of application_name_add_host. It is cut as a server would cut it, which saves each login a question.
func withHost(name string, from netip.AddrPort) string {
	name += " - " + string(appendAddr(nil, from))
	return strings.ToValidUTF8(name[:min(len(name), wire.MaxName)], "")
}
