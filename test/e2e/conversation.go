package e2e

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/wire"
)

// The turns of a transaction that writes.
var (
	BeginTurn    = Says("BEGIN", "C[BEGIN] Z[T]")
	RollbackTurn = Says("ROLLBACK", "C[ROLLBACK] Z[I]")
	InsertTurn   = Says("INSERT INTO w VALUES (1)", "C[INSERT 0 1] Z[T]")
)

// A Conversation is a list of writes, each answered with what is wanted before the next one is sent.
type Conversation []Turn

// Turn is one write and its answers. It is an alias so that vet accepts the short form {messages, answers} in other packages.
type Turn = struct {
	Send []pgproto3.FrontendMessage // in one write
	Want string
}

// Hold runs a conversation on a session. It stops at the first message that is not the wanted one.
func (c *Raw) Hold(talk Conversation) error {
	for i, tn := range talk {
		if err := c.Send(tn.Send...); err != nil {
			return err
		}
		if err := c.Expect(tn.Want); err != nil {
			return fmt.Errorf("turn %d: %w", i, err)
		}
	}
	return nil
}

// Expect reads exactly the messages of a trace.
func (c *Raw) Expect(want string) error {
	var got []string
	rest := want
	for rest != "" {
		m, err := c.Next()
		brief := "EOF"
		switch {
		case err == nil && (m.Type == wire.MsgParameterStatus || m.Type == wire.MsgBackendKeyData):
			continue
		case err == nil:
			brief = Note(m)
		case !Gone(err):
			return fmt.Errorf("after %s: %w; want %s", Short(strings.Join(got, " ")), err, Short(want))
		}
		got = append(got, brief)
		after, ok := strings.CutPrefix(rest, brief)
		if !ok || after != "" && after[0] != ' ' {
			return fmt.Errorf("\n got %s …\nwant %s", Short(strings.Join(got, " ")), Short(want))
		}
		rest = strings.TrimPrefix(after, " ")
	}
	return nil
}

// AtEach runs a test against the server itself and through Fencepost in session and in transaction mode. What holds for
// the server holds for Fencepost.
func AtEach(t *testing.T, l *Lab, test func(t *testing.T, at Place)) {
	for _, at := range []Place{l.Direct(), l.Session(), l.Transaction()} {
		t.Run(at.Name, func(t *testing.T) { test(t, at) })
	}
}

// Divide fails when it is executed, not earlier.
var Divide = Run("SELECT 1/(random() * 0)::int")

// Converse holds a conversation on a session of its own.
func Converse(at Place, talk Conversation) error {
	return at.With(func(c *Raw) error { return c.Hold(talk) })
}

// Does runs statements that must succeed.
func (c *Raw) Does(t testing.TB, sql ...string) {
	t.Helper()
	for _, s := range sql {
		_, err := c.Query(s)
		Must(t, err)
	}
}

// ReadAnswer returns the bytes up to ReadyForQuery or the end of the connection, and the boundaries of their messages.
func ReadAnswer(t *testing.T, c *Raw) (got []byte, ends []int) {
	var seen bytes.Buffer
	c.In, ends = bufio.NewReader(io.TeeReader(c.In, &seen)), []int{0}
	for {
		m, err := c.Next()
		if Gone(err) || m.Type == 'Z' {
			return seen.Bytes(), ends
		}
		Must(t, err)
		ends = append(ends, ends[len(ends)-1]+5+len(m.Body))
	}
}

// Says is the turn of one simple query.
func Says(sql, want string) Turn { return Turn{Script(Query(sql)), want} }

// Once binds and executes a prepared statement, and ends the batch.
func Once(name string, params ...string) []pgproto3.FrontendMessage {
	return Script(Bind("", name, params...), Execute("", 0), Sync)
}
