package twins

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
)

// client is one connection, to the server or to Fencepost.
type client struct {
	ledger
	conn     net.Conn
	wire     *pgproto3.Frontend
	patience time.Duration     // for the answers to one write
	params   map[string]string // as ParameterStatus has reported them
	skipping bool              // after an error the server answers nothing before a Sync
}

// answer is what the server said to one message.
type answer struct {
	lines   []string // all of it, as it is compared
	ok      bool     // the message was neither skipped nor refused
	tags    []string // of CommandComplete
	status  byte     // of ReadyForQuery; 0 without one
	types   []uint32 // of ParameterDescription
	columns string   // of RowDescription, what PostgreSQL holds constant for a prepared statement
}

// login connects as the user app, to host:port or to the path of a socket.
func login(addr, database string, startup map[string]string, patience time.Duration) (*client, error) {
	network := "tcp"
	if filepath.IsAbs(addr) {
		network = "unix"
	}
	conn, err := net.DialTimeout(network, addr, patience)
	if err != nil {
		return nil, err
	}
	c := &client{ledger: newLedger(), conn: conn, wire: pgproto3.NewFrontend(conn, conn), patience: patience, params: map[string]string{}}
	params := map[string]string{"user": user, "database": database}
	maps.Copy(params, startup)
	c.wire.Send(&pgproto3.StartupMessage{ProtocolVersion: pgproto3.ProtocolVersion30, Parameters: params})
	if err := c.write(nil); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	if a, err := c.readOne(Message{Kind: syncs}); err != nil || !a.ok {
		conn.Close()
		return nil, errors.Join(fmt.Errorf("login to %s: %q", database, a.lines), err)
	}
	return c, nil
}

// write sends messages, and more behind them, in one piece.
func (c *client) write(messages []Message, more ...pgproto3.FrontendMessage) error {
	for _, m := range messages {
		c.wire.Send(m.encoded())
	}
	for _, m := range more {
		c.wire.Send(m)
	}
	return errors.Join(c.conn.SetDeadline(time.Now().Add(c.patience)), c.wire.Flush())
}

func (m Message) encoded() pgproto3.FrontendMessage {
	switch m.Kind {
	case query:
		return &pgproto3.Query{String: m.SQL}
	case parse:
		return &pgproto3.Parse{Name: m.Name, Query: m.SQL, ParameterOIDs: m.Types}
	case bind:
		b := &pgproto3.Bind{PreparedStatement: m.Name, DestinationPortal: m.Portal}
		for _, v := range m.Values {
			b.Parameters = append(b.Parameters, []byte(v))
		}
		if m.Binary {
			b.ResultFormatCodes = []int16{pgproto3.BinaryFormat}
		}
		return b
	case describe:
		return &pgproto3.Describe{ObjectType: 'S', Name: m.Name}
	case describePortal:
		return &pgproto3.Describe{ObjectType: 'P', Name: m.Portal}
	case execute:
		return &pgproto3.Execute{Portal: m.Portal, MaxRows: m.Rows}
	case closeStatement:
		return &pgproto3.Close{ObjectType: 'S', Name: m.Name}
	case closePortal:
		return &pgproto3.Close{ObjectType: 'P', Name: m.Portal}
	case flush:
		return &pgproto3.Flush{}
	default:
		return &pgproto3.Sync{}
	}
}

// flushed is the Flush without which the server would keep the answers to messages, if they need one.
func flushed(messages []Message) []pgproto3.FrontendMessage {
	if n := len(messages); n == 0 || messages[n-1].endsBatch() || messages[n-1].Kind == flush {
		return nil
	}
	return []pgproto3.FrontendMessage{&pgproto3.Flush{}}
}

// exchange sends messages and returns an answer for each.
func (c *client) exchange(messages ...Message) ([]answer, error) {
	if err := c.write(messages, flushed(messages)...); err != nil {
		return nil, err
	}
	return c.read(messages)
}

// command runs a Query that has to succeed.
func (c *client) command(sql string) (answer, error) {
	answers, err := c.exchange(Message{Kind: query, SQL: sql})
	if err != nil || !answers[0].ok {
		return answer{}, errors.Join(fmt.Errorf("%s: %v", sql, answers), err)
	}
	return answers[0], nil
}

// read returns the answers to messages that were sent; with an error, those up to the one that is not whole.
func (c *client) read(messages []Message) (answers []answer, err error) {
	for _, m := range messages {
		a, err := c.readOne(m)
		if answers = append(answers, a); err != nil {
			return answers, err
		}
	}
	return answers, nil
}

func (c *client) readOne(m Message) (a answer, err error) {
	if m.Kind == flush || c.skipping && m.Kind != syncs {
		return a, nil
	}
	c.skipping, a.ok = false, true
	for {
		reply, err := c.wire.Receive()
		if err != nil {
			return a, err
		}
		if last := c.take(reply, &a); a.status != 0 || last && !m.endsBatch() {
			c.skipping = !a.ok && a.status == 0
			return a, nil
		}
	}
}

// take adds a reply to an answer, and reports whether it is of a kind that ends the answer to an extended message.
func (c *client) take(reply pgproto3.BackendMessage, a *answer) (last bool) {
	say := func(format string, args ...any) { a.lines = append(a.lines, fmt.Sprintf(format, args...)) }
	switch r := reply.(type) {
	case *pgproto3.AuthenticationOk, *pgproto3.BackendKeyData:
	case *pgproto3.ParameterStatus:
		c.params[r.Name] = r.Value
	case *pgproto3.NoticeResponse:
		say("%s %s %s", r.Severity, r.Code, r.Message)
	case *pgproto3.DataRow:
		say("row %s", row(r.Values))
	case *pgproto3.ParameterDescription:
		a.types = slices.Clone(r.ParameterOIDs)
		say("parameters %v", oids(a.types...))
	case *pgproto3.RowDescription:
		for _, f := range r.Fields {
			column := fmt.Sprintf("column %s %v(%d)", f.Name, oids(f.DataTypeOID), f.TypeModifier)
			a.columns += column
			say("%s format %d from %v.%d", column, f.Format, oids(f.TableOID), f.TableAttributeNumber)
		}
		return true
	case *pgproto3.CommandComplete:
		a.tags = append(a.tags, string(r.CommandTag))
		say("complete %s", r.CommandTag)
		return true
	case *pgproto3.ErrorResponse:
		a.ok = false
		say("%s %s %s", r.Severity, r.Code, r.Message)
		return true
	case *pgproto3.ReadyForQuery:
		a.status = r.TxStatus
		say("ready %c", r.TxStatus)
	default:
		say("%s", strings.TrimPrefix(fmt.Sprintf("%T", r), "*pgproto3."))
		return true
	}
	return false
}

func row(values [][]byte) string {
	cells := make([]string, len(values))
	for i, v := range values {
		if cells[i] = fmt.Sprintf("%q", v); v == nil {
			cells[i] = "NULL"
		}
	}
	return strings.Join(cells, " ")
}

// reported is what the client has been told of its settings.
func (c *client) reported() (lines []string) {
	for _, name := range slices.Sorted(maps.Keys(c.params)) {
		lines = append(lines, "reported "+name+" = "+c.params[name])
	}
	return lines
}

// awaitClose drops what still comes, until the other side closes.
func (c *client) awaitClose() error {
	if _, err := io.Copy(io.Discard, c.conn); err != nil && !errors.Is(err, syscall.ECONNRESET) {
		return fmt.Errorf("wait for the close: %w", err)
	}
	return nil
}
