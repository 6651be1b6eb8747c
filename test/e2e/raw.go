package e2e

import (
	"crypto/md5"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/wire"
	soakraw "fencepost/soak/raw"
	"fencepost/soak/rig/poll"
)

// Raw is the raw client of soak/raw with the vocabulary of these tests: every wait is bounded by patience, and answers are
// compared as text.
type Raw struct {
	*soakraw.Conn
	told []string // ParameterStatus messages since the last call of settings
}

// Patience bounds every wait for an answer.
const Patience = poll.Patience

// Deadline is the end of a wait that begins now.
func Deadline() time.Time { return time.Now().Add(Patience) }

// NewRaw makes a client of an open connection.
func NewRaw(nc net.Conn) *Raw {
	c := &Raw{Conn: soakraw.Wrap(nc)}
	c.Reported = func(name, value string) { c.told = append(c.told, name+"="+value) }
	return c
}

// Dial connects without starting a session.
func Dial(addr string) (*Raw, error) {
	nc, err := net.DialTimeout("tcp", addr, Patience)
	if err != nil {
		return nil, err
	}
	return NewRaw(nc), nil
}

// Login connects and starts a session. Without a "user" it is AnyUser.
func Login(addr, database string, params ...string) (*Raw, error) {
	c, err := Dial(addr)
	if err != nil {
		return nil, err
	}
	got, err := c.Startup(pgproto3.ProtocolVersion30, append([]string{"user", AnyUser, "database", database}, params...)...)
	if err == nil && !strings.HasSuffix(got, "Z[I]") {
		err = errors.New(got)
	}
	if err != nil {
		c.Socket.Close()
		return nil, fmt.Errorf("login to %s: %w", database, err)
	}
	return c, nil
}

// Startup sends a startup packet and reads up to the first ReadyForQuery or the end.
func (c *Raw) Startup(version uint32, params ...string) (string, error) {
	if err := c.Write(StartupPacket(version, params...)); err != nil {
		return "", err
	}
	return c.Answers(1)
}

// StartupPacket has the parameters as names and values in turn.
func StartupPacket(version uint32, params ...string) []byte {
	p := binary.BigEndian.AppendUint32(make([]byte, 4), version)
	for _, s := range params {
		p = append(append(p, s...), 0)
	}
	p = append(p, 0)
	binary.BigEndian.PutUint32(p, uint32(len(p)))
	return p
}

// Write sends exact bytes.
func (c *Raw) Write(p []byte) error { return c.Conn.Write(Deadline(), p) }

// Send writes messages in one piece.
func (c *Raw) Send(msgs ...pgproto3.FrontendMessage) error { return c.Conn.Send(Deadline(), msgs...) }

// Next reads one message.
func (c *Raw) Next() (soakraw.Message, error) { return c.Conn.Next(Deadline()) }

// Answers writes down what comes up to and with the n-th ReadyForQuery, or up to the end of the connection ("EOF").
// ParameterStatus and BackendKeyData are not in it: see Params, settings, PID and Secret.
func (c *Raw) Answers(n int) (string, error) {
	return c.Until(func(m soakraw.Message) bool {
		if m.Type == wire.MsgReadyForQuery {
			n--
		}
		return n == 0
	})
}

// First writes down what comes up to and with the first message of one of these types.
func (c *Raw) First(types string) (string, error) {
	return c.Until(func(m soakraw.Message) bool { return strings.IndexByte(types, m.Type) >= 0 })
}

// Until writes down what comes up to and with the first message for which last is true.
func (c *Raw) Until(last func(soakraw.Message) bool) (string, error) {
	var trace []string
	for {
		m, err := c.Next()
		if Gone(err) {
			return strings.Join(append(trace, "EOF"), " "), nil
		}
		if err != nil {
			return "", fmt.Errorf("after %q: %w", strings.Join(trace, " "), err)
		}
		if m.Type != wire.MsgParameterStatus && m.Type != wire.MsgBackendKeyData {
			trace = append(trace, Note(m))
		}
		if last(m) {
			return strings.Join(trace, " "), nil
		}
	}
}

// Gone reports whether the other side has closed the connection.
func Gone(err error) bool {
	var op *net.OpError
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.As(err, &op) && !op.Timeout()
}

// Exchange sends messages and writes down the answers up to the n-th ReadyForQuery.
func (c *Raw) Exchange(n int, msgs ...pgproto3.FrontendMessage) (string, error) {
	if err := c.Send(msgs...); err != nil {
		return "", err
	}
	return c.Answers(n)
}

// Query runs one simple query and returns its first row's first column.
func (c *Raw) Query(sql string) (string, error) {
	if err := c.Send(&pgproto3.Query{String: sql}); err != nil {
		return "", err
	}
	value, failed := "", error(nil)
	for {
		m, err := c.Next()
		if err != nil {
			return "", fmt.Errorf("%.60s: %w", sql, err)
		}
		switch m.Type {
		case wire.MsgDataRow:
			if row := m.Columns(); value == "" && len(row) > 0 {
				value = "NULL"
				if row[0] != nil {
					value = string(row[0])
				}
			}
		case wire.MsgErrorResponse:
			failed = fmt.Errorf("%.60s: %s %s", sql, Field(m.Body, wire.FieldCode), Field(m.Body, wire.FieldMessage))
		case wire.MsgReadyForQuery:
			return value, failed
		}
	}
}

// Settings returns the ParameterStatus messages since its last call.
func (c *Raw) Settings() []string {
	s := c.told
	c.told = nil
	return s
}

// Note is a message in short: its type, and what of it says most.
func Note(m soakraw.Message) string {
	if m.Type == wire.MsgCopyData || m.Type == wire.MsgFunctionCallResponse {
		return fmt.Sprintf("%c[%s]", m.Type, strings.TrimRight(string(m.Body), "\n"))
	}
	return m.Brief(DigestOfLong)
}

// DigestOfLong replaces a long value by its length and the start of its MD5 sum, so that a test can write down what it expects.
func DigestOfLong(value []byte) string {
	if len(value) > 64 {
		return fmt.Sprintf("%d bytes %.4x", len(value), md5.Sum(value))
	}
	return string(value)
}

// Field is one field of an ErrorResponse or NoticeResponse.
var Field = soakraw.Field

// MustDial is Dial, and ends the test if it fails.
func MustDial(t testing.TB, addr string) *Raw {
	t.Helper()
	c, err := Dial(addr)
	Must(t, err)
	t.Cleanup(func() { c.Socket.Close() })
	return c
}

// Hears checks the answers up to the next ReadyForQuery.
func (c *Raw) Hears(t *testing.T, what, want string) {
	t.Helper()
	got, err := c.Answers(1)
	Check(t, what, got, err, want)
}
