package console

import (
	"fencepost/actors/frontend/client"
	"fencepost/internal/eventloop"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// OnData implements eventloop.Handler. After an error in an extended batch it skips to the Sync.
func (c *Session) OnData(_ *eventloop.Conn, p []byte) {
	if c.busy || c.Conn.Queued() > 0 { // until the answer, or OnDrained: answers must not pile up for a client that never reads
		c.Conn.Stash(p)
		c.Conn.Pause()
		return
	}
	if len(p) < 5 {
		c.Conn.Stash(p)
		return
	}
	var sc wire.Scanner
	m, n, err := sc.Next(p)
	switch {
	case err != nil:
		c.Fail(pgerr.As(err))
		return
	case m.Len > maxCommand:
		c.Fail(pgerr.ProtocolViolation("console command too long"))
		return
	case !m.Last:
		c.Conn.Stash(p)
		return
	}
	switch m.Type {
	case wire.MsgQuery:
		c.command(m.Body)
	case wire.MsgTerminate:
		c.vanish(nil)
		return
	case wire.MsgSync:
		c.skipping = false
		clear(c.portals)
		c.Conn.Write(wire.AppendReadyForQuery(nil, wire.TxIdle))
	case wire.MsgParse, wire.MsgBind, wire.MsgDescribe, wire.MsgClose, wire.MsgExecute:
		c.extended(m.Type, m.Body)
	case wire.MsgFunctionCall:
		if !c.skipping {
			c.Conn.Write(wire.AppendReadyForQuery(wire.AppendError(nil, pgerr.FeatureNotSupported("the console has no functions")), wire.TxIdle))
		}
	case wire.MsgFlush, wire.MsgCopyData, wire.MsgCopyDone, wire.MsgCopyFail:
	default:
		c.Fail(pgerr.ProtocolViolation("unexpected message type " + client.Printable(m.Type)))
		return
	}
	if rest := p[n:]; len(rest) > 0 {
		c.Conn.Stash(rest)
		c.Conn.Pause()
		if !c.busy {
			c.Conn.Resume()
		}
	}
}

// maxCommand bounds a console statement.
const maxCommand = 64 << 10

func (c *Session) command(body []byte) {
	if c.skipping {
		return // skipped up to the Sync
	}
	text, ok := wire.QueryText(body)
	if !ok {
		c.Fail(pgerr.ProtocolViolation("query string is not terminated"))
		return
	}
	c.ask(Command{Text: string(text)})
}

// ask sends a command in the name of the client, whose next message waits for the answer.
func (c *Session) ask(cmd Command) {
	c.busy = true
	c.req++
	c.Requested = c.Now()
	cmd.Req, cmd.From, cmd.User, cmd.Admin = c.req, c.Self, c.User, c.owner || c.Deps.Settings.Load().Admins[c.User]
	cmd.Application = c.application
	c.Root.Send(c.Deps.Admin, &cmd)
}

func (c *Session) answered(m *Answer) {
	if c.Ended || m.Req != c.req {
		return
	}
	if m.More {
		c.Conn.Write(m.Bytes)
		return
	}
	c.busy = false
	if m.Step == Query {
		c.Conn.Write(wire.AppendReadyForQuery(m.Bytes, wire.TxIdle))
	} else {
		c.skipping = m.Failed
		c.Conn.Write(m.Bytes)
	}
	c.Conn.Resume()
}
