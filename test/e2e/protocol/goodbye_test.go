package protocol

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	soakraw "fencepost/soak/raw"
	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

var goodbye = &pgproto3.Terminate{}

// A client that says Terminate and waits for the close gets what it has asked for and then the close, in every state of the protocol.
// What it has not confirmed is rolled back.
func TestTerminateInEveryState(t *testing.T) {
	t.Parallel()
	l := NewSaidLab(t)
	insert, copyIn := Run("INSERT INTO said VALUES (1)"), "COPY said FROM STDIN"
	describe := &pgproto3.Describe{ObjectType: 'S', Name: "s"}
	AtEach(t, l, func(t *testing.T, at Place) {
		for _, c := range []struct {
			name       string
			before     Conversation
			last       []pgproto3.FrontendMessage
			want, rows string // want is how the answer begins
		}{
			{"prepared", Conversation{{Script(Parse("s", "TABLE said"), describe, Flush), "1 t T"}}, nil, "EOF", "0"},
			{"preparing", nil, Script(Parse("s", "TABLE said"), describe, Flush), "1 t T EOF", "0"},
			{"executed", Conversation{{Script(insert, Flush), "1 2 C[INSERT 0 1]"}}, nil, "EOF", "0"},
			{"executing", nil, Script(insert, Flush), "1 2 C[INSERT 0 1] EOF", "0"},
			{"not flushed", nil, Script(insert), "", "0"},
			{"one batch confirmed", nil, Script(insert, Sync, insert), "1 2 C[INSERT 0 1] Z[I]", "1"},
			{"committed without a Sync", nil, Script(Run("BEGIN"), insert, Run("COMMIT")), "", "1"},
			{"failed", Conversation{{Script(insert, Parse("", "SELEC")), "1 2 C[INSERT 0 1] E[42601]"}}, nil, "EOF", "0"},
			{"failing", nil, Script(insert, Parse("", "SELEC")), "1 2 C[INSERT 0 1] E[42601] EOF", "0"},
			{"suspended", Conversation{{Script(Query("BEGIN"), insert, Parse("", "VALUES (1), (2)"), Bind("", ""), Execute("", 1), Flush),
				"C[BEGIN] Z[T] 1 2 C[INSERT 0 1] 1 2 D[1] s"}}, nil, "EOF", "0"},
			{"copying", Conversation{{Script(Query(copyIn)), "G"}}, Script(CopyData("1\n")), "", "0"},
			{"about to copy", nil, Script(Query(copyIn), CopyData("1\n")), "G", "0"},
			{"copied without a Sync", nil, Script(Run(copyIn), Sync, CopyData("1\n"), &pgproto3.CopyDone{}), "1 2 G", "0"},
			{"a Sync inside COPY", Conversation{{Script(Query(copyIn)), "G"}}, Script(CopyData("1\n"), Sync, &pgproto3.CopyDone{}), "C[COPY 1] Z[I] EOF", "1"},
		} {
			l.SQL("TRUNCATE said")
			cl := MustLogin(t, at)
			Must(t, cl.Hold(c.before), c.name)
			got, err := cl.Exchange(-1, append(c.last, goodbye)...)
			Must(t, err, c.name)
			if !strings.HasPrefix(got, c.want) {
				t.Errorf("%s: %s, want %s", c.name, got, c.want)
			}
			l.AtRest()
			Same(t, c.name+": rows", l.Value(RowsSaid), c.rows)
		}
	})
	l.PoolsAtRest()
}

// What was sent with a Terminate is carried out, although the client has closed its socket before there was a server connection for it.
func TestLastWordsOfAWaitingClient(t *testing.T) {
	t.Parallel()
	l := NewSaidLab(t, "default_pool_size = 1")
	insert := "INSERT INTO said VALUES (1)"
	ways := []func(*Raw) error{
		func(c *Raw) error { return c.Send(Query(insert), goodbye) },
		func(c *Raw) error {
			return c.Send(Script(Parse("s", insert), Bind("", "s"), Execute("", 0), Sync, goodbye)...)
		},
		func(c *Raw) error { return c.Send(Query("BEGIN"), Query(insert), Query("COMMIT"), goodbye) },
		func(c *Raw) error { return c.Send(Query(insert+strings.Repeat(" ", 40<<10)), goodbye) },
		func(c *Raw) error { // its last statement waits for the answer to the first
			return c.Send(Script(Query("DEALLOCATE ALL"), Parse("s", insert), Bind("", "s"), Execute("", 0), Sync, goodbye)...)
		},
	}
	for _, at := range []Place{l.Transaction(), l.Session()} {
		l.SQL("TRUNCATE said")
		holder := MustLogin(t, at)
		holder.Says(t, "C[BEGIN] Z[T]", Query("BEGIN"))
		for i, way := range ways {
			c := MustLogin(t, at, "application_name", fmt.Sprint("leaver ", i))
			Must(t, way(c))
			c.Socket.Close()
		}
		late := MustLogin(t, at) // its Terminate is still in the socket when that is reset
		Must(t, late.Send(Query(insert)))
		l.Waiting(len(ways) + 1)
		Must(t, late.Send(goodbye))
		late.Reset()
		holder.Terminate()
		l.Holds(t, RowsSaid, fmt.Sprint(len(ways)+1))
		for i := range 20 { // they wait for their settings
			c := MustLogin(t, at, "application_name", fmt.Sprint("quick ", i))
			Must(t, ways[i%len(ways)](c))
			c.Socket.Close()
		}
		l.Holds(t, RowsSaid, fmt.Sprint(len(ways)+21))
		for i := range 5 { // they wait for their logins
			c := MustDial(t, at.Addr)
			words, err := soakraw.Encode(Query(insert), goodbye)
			Must(t, err)
			Must(t, c.Write(append(StartupPacket(pgproto3.ProtocolVersion30, "user", AnyUser, "database", at.Database, "work_mem", fmt.Sprint(1000+i)), words...)))
			c.Socket.Close()
		}
		l.Holds(t, RowsSaid, fmt.Sprint(len(ways)+26))
		l.PoolsAtRest()
	}
}

// Fencepost stops relaying rows that nobody reads, but does not cancel their request: its client has said Terminate, and has not given up.
func TestLastRequestOutlivesItsUnreadRows(t *testing.T) {
	t.Parallel()
	l := NewSaidLab(t)
	release := l.Hold()
	slowRows := "SELECT pg_sleep(2.5); SELECT repeat('x', 100000)"
	heldWrite := "INSERT INTO said SELECT 1 FROM pg_advisory_xact_lock_shared(1)"
	c := MustLogin(t, l.Transaction())
	// The Parse waits for the answer to DEALLOCATE, so the Terminate behind it is still unread when the rows come.
	Must(t, c.Send(Query("DEALLOCATE ALL; "+slowRows+"; "+heldWrite), Parse("s", "SELECT 1"), Sync, goodbye))
	c.Socket.Close()

	l.Eventually(1, "wait_event = 'advisory'")
	writeWaits := func() bool { return l.Backends("wait_event = 'advisory'") == 1 }
	Same(t, "the write is not cancelled", poll.Stays(time.Second, writeWaits), true)
	release()
	l.Holds(t, RowsSaid, "1")
}

// node-postgres sends Terminate in place of the startup packet if it is ended while it connects, and dies of any answer.
func TestTerminateBeforeStartup(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18")
	askTLS, bye := "\x00\x00\x00\x08\x04\xd2\x16\x2f", "X\x00\x00\x00\x04"
	for _, before := range []string{"nothing", "a request for TLS", "an answered request for TLS"} {
		c := MustDial(t, l.Pooler.Addr)
		send := bye
		switch before {
		case "a request for TLS":
			send = askTLS + bye
		case "an answered request for TLS":
			Must(t, c.Write([]byte(askTLS)))
			_, err := c.In.ReadByte()
			Must(t, err)
		}
		Must(t, c.Write([]byte(send)))
		got, err := c.Answers(1)
		Check(t, "behind "+before, got, err, "EOF")
	}
}
