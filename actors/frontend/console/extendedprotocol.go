package console

import (
	"errors"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// These bound the number and the total size of a console session's prepared statements. The same bounds apply separately to its portals.
const (
	maxConsoleNames = 1024
	maxConsoleBytes = 4 * maxCommandBytes
)

// handleExtendedMessage answers a message of the extended protocol.
func (c *Session) handleExtendedMessage(typ byte, body []byte) {
	if c.skipping {
		return
	}
	m, err := request.DecodeExtendedMessage(typ, body)
	if err == nil {
		err = c.applyExtendedMessage(m)
	}
	if err != nil {
		c.skipping = true
		c.Conn.Write(wire.AppendError(nil, pgerr.ConsoleError(err.Error())))
	}
}

var (
	errUnknownName   = errors.New("no such statement or portal")
	errHasParameters = errors.New("commands of the console take no parameters")
	errTooManyNames  = errors.New("too many statements or portals")
)

func (c *Session) applyExtendedMessage(message pgproto3.FrontendMessage) error {
	of := map[byte]map[string]Command{wire.ObjectStatement: c.statements, wire.ObjectPortal: c.portals}
	keep := func(in map[string]Command, name string, cmd Command, answer byte) error {
		delete(in, name)
		size := len(name) + len(cmd.Text) + 2*len(cmd.Formats)
		for name, cmd := range in {
			size += len(name) + len(cmd.Text) + 2*len(cmd.Formats)
		}
		if len(in) >= maxConsoleNames || size > maxConsoleBytes {
			return errTooManyNames
		}
		in[name] = cmd
		c.Conn.Write([]byte{answer, 0, 0, 0, 4})
		return nil
	}
	var cmd Command
	var found bool
	switch m := message.(type) {
	case *pgproto3.Parse:
		return keep(c.statements, m.Name, Command{Text: m.Query}, wire.MsgParseComplete)
	case *pgproto3.Bind:
		if len(m.Parameters) > 0 {
			return errHasParameters
		}
		cmd, found = c.statements[m.PreparedStatement]
		if found {
			cmd.Formats = m.ResultFormatCodes
			return keep(c.portals, m.DestinationPortal, cmd, wire.MsgBindComplete)
		}
	case *pgproto3.Close:
		delete(of[m.ObjectType], m.Name)
		c.Conn.Write([]byte{wire.MsgCloseComplete, 0, 0, 0, 4})
		return nil
	case *pgproto3.Describe:
		cmd, found = of[m.ObjectType][m.Name]
		if found && m.ObjectType == wire.ObjectStatement {
			c.Conn.Write([]byte{wire.MsgParameterDescription, 0, 0, 0, 6, 0, 0})
		}
		cmd.Kind = Describe
	case *pgproto3.Execute: // the command runs to completion, whatever the row limit
		cmd, found = c.portals[m.Portal]
		cmd.Kind = Execute
		delete(c.portals, m.Portal)
	}
	if !found {
		return errUnknownName
	}
	c.sendToAdmin(cmd)
	return nil
}
