package frontend

import (
	"fencepost/internal/eventloop"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// OnData implements eventloop.Handler. After an error in an extended batch it skips to the Sync.
func (c *console) OnData(_ eventloop.Conn, p []byte) {
	if c.busy || c.conn.Queued() > 0 { // until the answer, or OnDrained: answers must not pile up for a client that never reads
		c.conn.Stash(p)
		c.conn.Pause()
		return
	}
	if len(p) < 5 {
		c.conn.Stash(p)
		return
	}
	var sc wire.Scanner
	m, n, err := sc.Next(p)
	switch {
	case err != nil:
		c.fail(pgerr.As(err))
		return
	case m.Len > maxCommand:
		c.fail(pgerr.ProtocolViolation("console command too long"))
		return
	case !m.Last:
		c.conn.Stash(p)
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
		c.conn.Write(wire.AppendReadyForQuery(nil, wire.TxIdle))
	case wire.MsgParse, wire.MsgBind, wire.MsgDescribe, wire.MsgClose, wire.MsgExecute:
		c.extended(m.Type, m.Body)
	case wire.MsgFunctionCall:
		if !c.skipping {
			c.conn.Write(wire.AppendReadyForQuery(wire.AppendError(nil, pgerr.FeatureNotSupported("the console has no functions")), wire.TxIdle))
		}
	case wire.MsgFlush, wire.MsgCopyData, wire.MsgCopyDone, wire.MsgCopyFail:
	default:
		c.fail(pgerr.ProtocolViolation("unexpected message type " + printable(m.Type)))
		return
	}
	if rest := p[n:]; len(rest) > 0 {
		c.conn.Stash(rest)
		c.conn.Pause()
		if !c.busy {
			c.conn.Resume()
		}
	}
}

// maxCommand bounds a console statement.
const maxCommand = 64 << 10

func (c *console) command(body []byte) {
	if c.skipping {
		return // skipped up to the Sync
	}
	text, ok := wire.QueryText(body)
	if !ok {
		c.fail(pgerr.ProtocolViolation("query string is not terminated"))
		return
	}
	c.ask(Command{Text: string(text)})
}

// ask sends a command in the name of the client, whose next message waits for the answer.
func (c *console) ask(cmd Command) {
	c.busy = true
	c.req++
	c.requested = c.now()
	cmd.Req, cmd.From, cmd.User, cmd.Admin = c.req, c.self, c.user, c.owner || c.deps.Settings.Load().Admins[c.user]
	cmd.Application = c.application
	c.root.Send(c.deps.Admin, &cmd)
}

func (c *console) answered(m *Answer) {
	if c.ended || m.Req != c.req {
		return
	}
	if m.More {
		c.conn.Write(m.Bytes)
		return
	}
	c.busy = false
	if m.Step == Query {
		c.conn.Write(wire.AppendReadyForQuery(m.Bytes, wire.TxIdle))
	} else {
		c.skipping = m.Failed
		c.conn.Write(m.Bytes)
	}
	c.conn.Resume()
}
