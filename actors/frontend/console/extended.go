package console

import (
	"errors"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// These bound the statements of a console session, and likewise its portals.
const (
	maxConsoleNames = 1024
	maxConsoleBytes = 4 * maxCommand
)

// extended answers a message of the extended protocol.
func (c *Session) extended(typ byte, body []byte) {
	if c.skipping {
		return
	}
	m, err := request.Decode(typ, body)
	if err == nil {
		err = c.handle(m)
	}
	if err != nil {
		c.skipping = true
		c.Conn.Write(wire.AppendError(nil, pgerr.ConsoleError(err.Error())))
	}
}

var (
	errName   = errors.New("no such statement or portal")
	errParams = errors.New("commands of the console take no parameters")
	errFull   = errors.New("too many statements or portals")
)

func (c *Session) handle(message pgproto3.FrontendMessage) error {
	of := map[byte]map[string]Command{wire.ObjectStatement: c.statements, wire.ObjectPortal: c.portals}
	keep := func(in map[string]Command, name string, cmd Command, answer byte) error {
		delete(in, name)
		size := len(name) + len(cmd.Text) + 2*len(cmd.Formats)
		for name, cmd := range in {
			size += len(name) + len(cmd.Text) + 2*len(cmd.Formats)
		}
		if len(in) >= maxConsoleNames || size > maxConsoleBytes {
			return errFull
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
			return errParams
		}
		if cmd, found = c.statements[m.PreparedStatement]; found {
			cmd.Formats = m.ResultFormatCodes
			return keep(c.portals, m.DestinationPortal, cmd, wire.MsgBindComplete)
		}
	case *pgproto3.Close:
		delete(of[m.ObjectType], m.Name)
		c.Conn.Write([]byte{wire.MsgCloseComplete, 0, 0, 0, 4})
		return nil
	case *pgproto3.Describe:
		if cmd, found = of[m.ObjectType][m.Name]; found && m.ObjectType == wire.ObjectStatement {
			c.Conn.Write([]byte{wire.MsgParameterDescription, 0, 0, 0, 6, 0, 0})
		}
		cmd.Step = Describe
	case *pgproto3.Execute: // to the end, whatever its limit of rows
		cmd, found = c.portals[m.Portal]
		cmd.Step = Execute
		delete(c.portals, m.Portal)
	}
	if !found {
		return errName
	}
	c.ask(cmd)
	return nil
}
