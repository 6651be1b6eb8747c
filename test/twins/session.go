package twins

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/raw"
	"fencepost/soak/rig/try"
)

// client is one session, with the server or with Fencepost. raw.Conn carries its messages. This type adds what the twins
// need beyond a raw.Reply: it assigns every reply to the message that caused it, and keeps all fields that are compared.
type client struct {
	ledger
	conn     *raw.Conn
	patience time.Duration // for the answers to one write
	deadline time.Time     // for the answers to the last write
	skipping bool          // after an error the server answers nothing before a Sync
	reports  *reports

	copyBegunBy Kind       // query or execute during a COPY FROM STDIN, otherwise ""
	pacer       *pacer     // nil: the client ignores the Cuts of its messages
	writing     chan error // gets the result of a write that goes on in the background; nil if there is none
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

// login connects to host:port as the user app.
func login(addr, database string, startup map[string]string, patience time.Duration) (*client, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	conn, err := raw.Open(ctx, raw.Login{Addr: addr, User: user, Database: database, Params: startup}, new(raw.Meter))
	if err != nil {
		return nil, fmt.Errorf("login to %s: %w", database, err)
	}
	return &client{ledger: newLedger(), conn: conn, patience: patience, reports: newReports(conn.Params)}, nil
}

// bufferedBytes is a write that the kernel surely takes while nobody reads.
const bufferedBytes = 16 * kiB

// write sends messages, and more after them. A long write goes on in the background, because the other side may not take the rest
// before the client has read answers, or before a server connection is free.
func (c *client) write(messages []Message, more ...pgproto3.FrontendMessage) (err error) {
	defer try.Catch(&err)
	try.To(c.finishWrite())
	var bytes []byte
	var cuts []int
	for _, m := range messages {
		start := len(bytes)
		bytes = try.Get(m.encoded().Encode(bytes))
		for _, at := range m.Cuts {
			if c.pacer != nil && start+at < len(bytes) { // A shortened script may have lost the padding.
				cuts = append(cuts, start+at)
			}
		}
	}
	bytes = append(bytes, try.Get(raw.Encode(more...))...)
	c.deadline = time.Now().Add(c.patience)
	try.To(c.conn.Socket.SetWriteDeadline(c.deadline))
	if len(bytes) <= bufferedBytes {
		return c.pacer.write(c.conn.Socket, bytes, cuts)
	}
	result := make(chan error, 1)
	c.writing = result
	go func() { result <- c.pacer.write(c.conn.Socket, bytes, cuts) }() // It ends with the deadline at the latest.
	return nil
}

// finishWrite waits until the kernel has all that was written.
func (c *client) finishWrite() error {
	result := c.writing
	if result == nil {
		return nil
	}
	c.writing = nil
	return <-result
}

func (m Message) encoded() pgproto3.FrontendMessage {
	switch m.Kind {
	case query:
		return &pgproto3.Query{String: m.text()}
	case parse:
		return &pgproto3.Parse{Name: m.Name, Query: m.text(), ParameterOIDs: m.Types}
	case bind:
		b := &pgproto3.Bind{PreparedStatement: m.Name, DestinationPortal: m.Portal}
		for _, v := range m.Values {
			b.Parameters = append(b.Parameters, []byte(filled(v)))
		}
		if m.Padding > 0 {
			b.Parameters[0] = append(b.Parameters[0], strings.Repeat(" ", m.Padding)...)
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
	case copyData:
		return &pgproto3.CopyData{Data: []byte(filled(m.Data))}
	case copyDone:
		return &pgproto3.CopyDone{}
	case copyFail:
		return &pgproto3.CopyFail{Message: m.Data}
	default:
		return &pgproto3.Sync{}
	}
}

// flushed is the Flush without which the server would keep the answers to messages, if they need one.
func flushed(messages []Message) []pgproto3.FrontendMessage {
	if len(messages) == 0 {
		return nil
	}
	if last := messages[len(messages)-1]; last.endsBatch() || last.Kind == flush || last.isOfCopy() {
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
	return answers, c.finishWrite()
}

// awaitsAnswer reports whether the client reads anything for a message.
func (c *client) awaitsAnswer(m Message) bool {
	if c.copyBegunBy != "" {
		return m.Kind == copyDone || m.Kind == copyFail || m.FailsCopy
	}
	isSkipped := c.skipping && m.Kind != syncs
	return m.Kind != flush && !m.isOfCopy() && !isSkipped
}

func (c *client) readOne(m Message) (a answer, err error) {
	if !c.awaitsAnswer(m) {
		return a, nil
	}
	// The end of a COPY is answered with the rest of the answer to the message that began it.
	request := cmp.Or(c.copyBegunBy, m.Kind)
	c.copyBegunBy = ""
	c.skipping, a.ok = false, true
	for {
		reply, err := c.conn.Receive(c.deadline)
		if err != nil {
			return a, err
		}
		a.lines = append(a.lines, c.reports.follow(reply)...)
		last := a.take(reply)
		if _, beginsCopy := reply.(*pgproto3.CopyInResponse); beginsCopy && !m.FailsCopy {
			c.copyBegunBy = request
			return a, nil
		}
		if a.status != 0 || last && request != query && request != syncs {
			c.skipping = !a.ok && a.status == 0
			return a, nil
		}
	}
}

// take adds a reply to an answer, and reports whether it is of a kind that ends the answer to an extended message.
func (a *answer) take(reply pgproto3.BackendMessage) (last bool) {
	say := func(format string, args ...any) { a.lines = append(a.lines, fmt.Sprintf(format, args...)) }
	switch r := reply.(type) {
	case *pgproto3.ParameterStatus: // client.reports has it
	case *pgproto3.NoticeResponse:
		say("%s %s %s (detail %q, hint %q)", r.Severity, r.Code, r.Message, r.Detail, r.Hint)
	case *pgproto3.DataRow:
		say("row %s", row(r.Values))
	case *pgproto3.CopyInResponse:
		say("copy in, format %d %v", r.OverallFormat, r.ColumnFormatCodes)
	case *pgproto3.CopyOutResponse:
		say("copy out, format %d %v", r.OverallFormat, r.ColumnFormatCodes)
	case *pgproto3.CopyData:
		say("data %q", r.Data)
	case *pgproto3.CopyDone:
		say("CopyDone")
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
	for _, name := range slices.Sorted(maps.Keys(c.conn.Params)) {
		lines = append(lines, "reported "+name+" = "+c.conn.Params[name])
	}
	return lines
}

// awaitClose waits until the other side closes the connection. The caller has read all answers, so any message is an error.
func (c *client) awaitClose() error {
	reply, err := c.conn.Collect(c.deadline, 1, nil)
	if reply.String() != "" {
		return fmt.Errorf("wait for the close: got %s", reply)
	}
	if !isClosed(err) {
		return fmt.Errorf("wait for the close: %w", err)
	}
	return nil
}

// isClosed reports whether a read has failed because the other side closed the connection.
func isClosed(err error) bool {
	if err == nil {
		return false
	}
	code, _ := raw.Describe(err)
	return code == raw.CodeLost
}
