package console

import (
	"fencepost/actors/frontend/client"
	"fencepost/internal/eventloop"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// OnData implements eventloop.Handler. After an error in an extended batch it skips to the Sync.
func (c *Session) OnData(_ *eventloop.Conn, p []byte) {
	// Reading resumes at the admin actor's answer or in OnDrained. Answers must not pile up for a client that never reads.
	if c.awaitsAnswer || c.Conn.Queued() > 0 {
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
	case m.Len > maxCommandBytes:
		c.Fail(pgerr.ProtocolViolation("console command too long"))
		return
	case !m.Last:
		c.Conn.Stash(p)
		return
	}
	switch m.Type {
	case wire.MsgQuery:
		c.handleQuery(m.Body)
	case wire.MsgTerminate:
		c.closeWithoutError(nil)
		return
	case wire.MsgSync:
		c.skipping = false
		clear(c.portals)
		c.Conn.Write(wire.AppendReadyForQuery(nil, wire.TxIdle))
	case wire.MsgParse, wire.MsgBind, wire.MsgDescribe, wire.MsgClose, wire.MsgExecute:
		c.handleExtendedMessage(m.Type, m.Body)
	case wire.MsgFunctionCall:
		if !c.skipping {
			c.Conn.Write(wire.AppendReadyForQuery(wire.AppendError(nil, pgerr.FeatureNotSupported("the console has no functions")), wire.TxIdle))
		}
	case wire.MsgFlush, wire.MsgCopyData, wire.MsgCopyDone, wire.MsgCopyFail:
	default:
		c.Fail(pgerr.ProtocolViolation("unexpected message type " + client.FormatMessageType(m.Type)))
		return
	}
	if rest := p[n:]; len(rest) > 0 {
		c.Conn.Stash(rest)
		c.Conn.Pause()
		if !c.awaitsAnswer {
			c.Conn.Resume()
		}
	}
}

// maxCommandBytes bounds a console statement.
const maxCommandBytes = 64 << 10

func (c *Session) handleQuery(body []byte) {
	if c.skipping {
		return // skipped up to the Sync
	}
	text, ok := wire.QueryText(body)
	if !ok {
		c.Fail(pgerr.ProtocolViolation("query string is not terminated"))
		return
	}
	c.sendToAdmin(Command{Text: string(text)})
}

// sendToAdmin sends a command to the admin actor on behalf of the client. The client's next message is not handled until the answer has
// arrived.
func (c *Session) sendToAdmin(cmd Command) {
	c.awaitsAnswer = true
	c.req++
	c.LastRequestAt = c.Now()
	cmd.Req = c.req
	cmd.From = c.Self
	cmd.User = c.User
	cmd.IsAdmin = c.isProcessOwner || c.Deps.Settings.Load().AdminUsers[c.User]
	cmd.Application = c.application
	c.Root.Send(c.Deps.Admin, &cmd)
}

func (c *Session) onAdminAnswer(m *Answer) {
	if c.Ended || m.Req != c.req {
		return
	}
	if m.HasMore {
		c.Conn.Write(m.Bytes)
		return
	}
	c.awaitsAnswer = false
	if m.Kind == Query {
		c.Conn.Write(wire.AppendReadyForQuery(m.Bytes, wire.TxIdle))
	} else {
		c.skipping = m.Failed
		c.Conn.Write(m.Bytes)
	}
	c.Conn.Resume()
}
