package frontend

import (
	"fencepost/actors/admin"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// consoleHeads is the database that consoles are counted under, whichever name they use.
const consoleHeads = "pgbouncer"

// openConsole ends the login of a client of the console's database.
func (f *Frontend) openConsole() {
	st := f.startup.settings
	if !f.owner && !st.Admins[f.user] && !st.Stats[f.user] {
		f.fail(pgerr.NotAllowed())
		return
	}
	var limits ClientLimits
	if !f.owner && !st.Admins[f.user] && st.ConsoleLimits != nil {
		limits = st.ConsoleLimits(f.user)
	}
	if e := f.deps.heads.enter(consoleHeads, f.user, limits); e != nil {
		f.fail(e)
		return
	}
	f.phase = console
	if f.sessions.consoles == nil {
		f.sessions.consoles = map[*Frontend]*consoleSession{}
	}
	f.sessions.consoles[f] = &consoleSession{f.startup.application, map[string]admin.Command{}, map[string]admin.Command{}}
	f.deps.Consoles.Add(1)
	f.root.Send(f.deps.Admin, &admin.LoggedIn{})
	out := wire.AppendAuthenticationOk(nil)
	for _, p := range [][2]string{
		{"server_version", "18.0 (Fencepost " + f.deps.Version + ")"}, {"client_encoding", "UTF8"}, {"server_encoding", "UTF8"},
		{"standard_conforming_strings", "on"}, {"DateStyle", "ISO"}, {"TimeZone", "UTC"}, {"integer_datetimes", "on"},
	} {
		out = wire.AppendParameterStatus(out, p[0], p[1])
	}
	f.ready(out)
}

// consoleData handles what a console client sends. After an error in an extended batch it skips to the Sync.
func (f *Frontend) consoleData(p []byte) {
	if f.busy || f.conn.Queued() > 0 { // until the answer, or OnDrained: answers must not pile up for a client that never reads
		f.conn.Stash(p)
		f.conn.Pause()
		return
	}
	if len(p) < 5 {
		f.conn.Stash(p)
		return
	}
	var sc wire.Scanner
	m, n, err := sc.Next(p)
	switch {
	case err != nil:
		f.fail(pgerr.As(err))
		return
	case m.Len > maxCommand:
		f.fail(pgerr.ProtocolViolation("console command too long"))
		return
	case !m.Last:
		f.conn.Stash(p)
		return
	}
	switch m.Type {
	case wire.MsgQuery:
		f.command(m.Body)
	case wire.MsgTerminate:
		f.vanish(nil)
		return
	case wire.MsgSync:
		f.batch = false
		clear(f.sessions.consoles[f].portals)
		f.conn.Write(wire.AppendReadyForQuery(nil, wire.TxIdle))
	case wire.MsgParse, wire.MsgBind, wire.MsgDescribe, wire.MsgClose, wire.MsgExecute:
		consoleExtended(f, m.Type, m.Body)
	case wire.MsgFunctionCall:
		if !f.batch {
			f.conn.Write(wire.AppendReadyForQuery(wire.AppendError(nil, pgerr.FeatureNotSupported("the console has no functions")), wire.TxIdle))
		}
	case wire.MsgFlush, wire.MsgCopyData, wire.MsgCopyDone, wire.MsgCopyFail:
	default:
		f.fail(pgerr.ProtocolViolation("unexpected message type " + printable(m.Type)))
		return
	}
	if rest := p[n:]; len(rest) > 0 {
		f.conn.Stash(rest)
		f.conn.Pause()
		if !f.busy {
			f.conn.Resume()
		}
	}
}

// maxCommand bounds a console statement.
const maxCommand = 64 << 10

func (f *Frontend) command(body []byte) {
	if f.batch {
		return // skipped up to the Sync
	}
	text, ok := wire.QueryText(body)
	if !ok {
		f.fail(pgerr.ProtocolViolation("query without end"))
		return
	}
	askConsole(f, admin.Command{Text: string(text)})
}

// askConsole sends a command in the name of the client, whose next message waits for the answer.
func askConsole(f *Frontend, c admin.Command) {
	f.busy = true
	f.req++
	f.requested = f.now()
	c.Req, c.From, c.User, c.Admin = f.req, f.self, f.user, f.owner || f.deps.Settings.Load().Admins[f.user]
	c.Application = f.sessions.consoles[f].application
	f.root.Send(f.deps.Admin, &c)
}

func (f *Frontend) answered(m *admin.Answer) {
	if f.phase != console || m.Req != f.req {
		return
	}
	if m.More {
		f.conn.Write(m.Bytes)
		return
	}
	f.busy = false
	if m.Step == admin.Query {
		f.conn.Write(wire.AppendReadyForQuery(m.Bytes, wire.TxIdle))
	} else {
		f.batch = m.Failed
		f.conn.Write(m.Bytes)
	}
	f.conn.Resume()
}
