package e2e

import (
	"crypto/md5"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/wire"
	soakraw "fencepost/soak/raw"
	"fencepost/soak/rig/poll"
)

// raw is the raw client of soak/raw with the vocabulary of these tests: every wait is bounded by patience, and answers are
// compared as text.
type raw struct {
	*soakraw.Conn
	told []string // ParameterStatus messages since the last call of settings
}

// patience bounds every wait for an answer.
const patience = poll.Patience

func deadline() time.Time { return time.Now().Add(patience) }

func newRaw(nc net.Conn) *raw {
	c := &raw{Conn: soakraw.Wrap(nc)}
	c.Reported = func(name, value string) { c.told = append(c.told, name+"="+value) }
	return c
}

func dial(addr string) (*raw, error) {
	nc, err := net.DialTimeout("tcp", addr, patience)
	if err != nil {
		return nil, err
	}
	return newRaw(nc), nil
}

// login connects and starts a session. Without a "user" it is anyUser.
func login(addr, database string, params ...string) (*raw, error) {
	c, err := dial(addr)
	if err != nil {
		return nil, err
	}
	got, err := c.startup(pgproto3.ProtocolVersion30, append([]string{"user", anyUser, "database", database}, params...)...)
	if err == nil && !strings.HasSuffix(got, "Z[I]") {
		err = errors.New(got)
	}
	if err != nil {
		c.Socket.Close()
		return nil, fmt.Errorf("login to %s: %w", database, err)
	}
	return c, nil
}

// startup sends a startup packet and reads up to the first ReadyForQuery or the end.
func (c *raw) startup(version uint32, params ...string) (string, error) {
	if err := c.write(startupPacket(version, params...)); err != nil {
		return "", err
	}
	return c.answers(1)
}

func startupPacket(version uint32, params ...string) []byte {
	p := binary.BigEndian.AppendUint32(make([]byte, 4), version)
	for _, s := range params {
		p = append(append(p, s...), 0)
	}
	p = append(p, 0)
	binary.BigEndian.PutUint32(p, uint32(len(p)))
	return p
}

func (c *raw) write(p []byte) error { return c.Write(deadline(), p) }

// send writes messages in one piece.
func (c *raw) send(msgs ...pgproto3.FrontendMessage) error { return c.Send(deadline(), msgs...) }

// next reads one message.
func (c *raw) next() (soakraw.Message, error) { return c.Next(deadline()) }

// answers writes down what comes up to and with the n-th ReadyForQuery, or up to the end of the connection ("EOF").
// ParameterStatus and BackendKeyData are not in it: see Params, settings, PID and Secret.
func (c *raw) answers(n int) (string, error) {
	return c.until(func(m soakraw.Message) bool {
		if m.Type == wire.MsgReadyForQuery {
			n--
		}
		return n == 0
	})
}

// first writes down what comes up to and with the first message of one of these types.
func (c *raw) first(types string) (string, error) {
	return c.until(func(m soakraw.Message) bool { return strings.IndexByte(types, m.Type) >= 0 })
}

func (c *raw) until(last func(soakraw.Message) bool) (string, error) {
	var trace []string
	for {
		m, err := c.next()
		if gone(err) {
			return strings.Join(append(trace, "EOF"), " "), nil
		}
		if err != nil {
			return "", fmt.Errorf("after %q: %w", strings.Join(trace, " "), err)
		}
		if m.Type != wire.MsgParameterStatus && m.Type != wire.MsgBackendKeyData {
			trace = append(trace, note(m))
		}
		if last(m) {
			return strings.Join(trace, " "), nil
		}
	}
}

// gone reports whether the other side has closed the connection.
func gone(err error) bool {
	var op *net.OpError
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.As(err, &op) && !op.Timeout()
}

// exchange sends messages and writes down the answers up to the n-th ReadyForQuery.
func (c *raw) exchange(n int, msgs ...pgproto3.FrontendMessage) (string, error) {
	if err := c.send(msgs...); err != nil {
		return "", err
	}
	return c.answers(n)
}

// query runs one simple query and returns its first row's first column.
func (c *raw) query(sql string) (string, error) {
	if err := c.send(&pgproto3.Query{String: sql}); err != nil {
		return "", err
	}
	value, failed := "", error(nil)
	for {
		m, err := c.next()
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
			failed = fmt.Errorf("%.60s: %s %s", sql, field(m.Body, wire.FieldCode), field(m.Body, wire.FieldMessage))
		case wire.MsgReadyForQuery:
			return value, failed
		}
	}
}

// settings returns the ParameterStatus messages since its last call.
func (c *raw) settings() []string {
	s := c.told
	c.told = nil
	return s
}

// note is a message in short: its type, and what of it says most.
func note(m soakraw.Message) string {
	if m.Type == wire.MsgCopyData || m.Type == wire.MsgFunctionCallResponse {
		return fmt.Sprintf("%c[%s]", m.Type, strings.TrimRight(string(m.Body), "\n"))
	}
	return m.Brief(digestOfLong)
}

// digestOfLong replaces a long value by its length and the start of its MD5 sum, so that a test can write down what it expects.
func digestOfLong(value []byte) string {
	if len(value) > 64 {
		return fmt.Sprintf("%d bytes %.4x", len(value), md5.Sum(value))
	}
	return string(value)
}

// field is one field of an ErrorResponse or NoticeResponse.
var field = soakraw.Field
