package raw

import (
	"encoding/binary"
	"fmt"
	"io"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
)

const (
	headerBytes  = 5       // a message's type and length
	maxBodyBytes = 1 << 30 // PostgreSQL's own limit
)

// Next returns the next message without decoding it, and waits for it until the given time. The caller owns the message.
// After a timeout the next call continues with the same message.
func (c *Conn) Next(until time.Time) (Message, error) {
	if err := c.Socket.SetReadDeadline(until); err != nil {
		return Message{}, err
	}
	if _, err := c.readMessage(); err != nil {
		return Message{}, err
	}
	return c.last, nil
}

// Receive is Next with the message decoded. The result is valid until the next call.
func (c *Conn) Receive(until time.Time) (pgproto3.BackendMessage, error) {
	if err := c.Socket.SetReadDeadline(until); err != nil {
		return nil, err
	}
	return c.decoder.Receive()
}

// readMessage reads one message into c.last, and returns its bytes with the header.
func (c *Conn) readMessage() ([]byte, error) {
	if err := c.fill(headerBytes); err != nil {
		return nil, err
	}
	bodyBytes := int(binary.BigEndian.Uint32(c.partial[1:])) - 4
	if bodyBytes < 0 || bodyBytes > maxBodyBytes {
		return nil, fmt.Errorf("message %q has length %d", c.partial[0], bodyBytes)
	}
	if err := c.fill(headerBytes + bodyBytes); err != nil {
		return nil, err
	}
	whole := c.partial
	c.partial = nil
	c.last = Message{Type: whole[0], Body: whole[headerBytes:]}
	c.track(c.last)
	return whole, nil
}

// fill reads until c.partial has the given size. Bytes that arrived before an error stay there.
func (c *Conn) fill(size int) error {
	have := len(c.partial)
	if have >= size {
		return nil
	}
	c.partial = append(c.partial, make([]byte, size-have)...)
	n, err := io.ReadFull(c.In, c.partial[have:])
	c.partial = c.partial[:have+n]
	return err
}

// track updates the session's state from a message. A message that is too short is left for the caller to judge.
func (c *Conn) track(m Message) {
	switch {
	case m.Type == 'Z' && len(m.Body) == 1: // ReadyForQuery
		c.Status = m.Body[0]
	case m.Type == 'K' && len(m.Body) >= 4: // BackendKeyData
		c.PID = binary.BigEndian.Uint32(m.Body)
		c.Secret = m.Body[4:]
	case m.Type == 'S': // ParameterStatus
		name, value := twoStrings(m.Body)
		c.Params[name] = value
		if c.Reported != nil {
			c.Reported(name, value)
		}
	case m.Type == 'A' && len(m.Body) >= 4 && c.Notified != nil: // NotificationResponse
		c.Notified(twoStrings(m.Body[4:]))
	}
}

// singleMessages feeds pgproto3's decoder one message at a time. The decoder therefore never reads ahead, and calls of Next
// and Receive can be mixed.
type singleMessages struct {
	conn   *Conn
	unread []byte
}

func (s *singleMessages) Read(p []byte) (int, error) {
	if len(s.unread) == 0 {
		message, err := s.conn.readMessage()
		if err != nil {
			return 0, err
		}
		s.unread = message
	}
	n := copy(p, s.unread)
	s.unread = s.unread[n:]
	return n, nil
}
