package protocol

import (
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"fencepost/internal/wire"
	. "fencepost/test/e2e"
)

func serverError(severity, code, message string) []byte {
	body := "S" + severity + "\x00V" + severity + "\x00C" + code + "\x00M" + message + "\x00\x00"
	return typed(wire.MsgErrorResponse, []byte(body))
}

// badLogins are servers that a login fails at, and the SQLSTATE that the client gets.
var badLogins = []struct {
	name   string
	script func(c *FakeConn) error
	code   string
}{
	{"closes at once", func(c *FakeConn) error { return ErrLeave }, "57P03"},
	{"says nothing", (*FakeConn).Silence, "57P03"},
	{"closes after AuthenticationOk", func(c *FakeConn) error { return c.Put(AuthOK) }, "57P03"},
	{"says nothing after AuthenticationOk", func(c *FakeConn) error { _ = c.Put(AuthOK); return c.Silence() }, "57P03"},
	{"closes in the middle of a message", func(c *FakeConn) error { return c.Put(append(AuthOK[:9:9], "S\x00\x00\x00\x20server"...)) }, "57P03"},
	{"speaks something else", func(c *FakeConn) error { _ = c.Put([]byte("220 mail.example.com ESMTP\r\n")); return c.Silence() }, "57P03"},
	{"sends a length of 2^31-1", func(c *FakeConn) error { _ = c.Put([]byte("R\x7f\xff\xff\xff\x00\x00\x00\x00")); return c.Silence() }, "57P03"},
	{"sends a length of 0", func(c *FakeConn) error { _ = c.Put([]byte("R\x00\x00\x00\x00\x00\x00\x00\x00")); return c.Silence() }, "57P03"},
	{"asks for an unknown kind of proof", func(c *FakeConn) error {
		_ = c.Put(typed(wire.MsgAuthentication, []byte{0, 0, 0, 99}))
		return c.Silence()
	}, "28000"},
	{"has too many clients", func(c *FakeConn) error {
		return c.Put(serverError("FATAL", "53300", "sorry, too many clients already"))
	}, "53300"},
	{"refuses the user", func(c *FakeConn) error { return c.Put(serverError("FATAL", "28000", "no pg_hba.conf entry")) }, "28000"},
	{"is starting up", func(c *FakeConn) error {
		return c.Put(serverError("FATAL", "57P03", "the database system is starting up"))
	}, "57P03"},
}

func TestServersThatFailLogins(t *testing.T) {
	t.Parallel()
	for _, bad := range badLogins {
		t.Run(bad.name, func(t *testing.T) {
			t.Parallel()
			// Fencepost passes a server's refusal on without any timeout, and a short one could overtake that refusal.
			// With 57P03 it keeps trying for as long as the client may wait.
			var limits []string
			if bad.code == "57P03" {
				limits = []string{`server_connect_timeout = "500ms"`, `query_wait_timeout = "1s"`}
			}
			l, f := LabWithFake(t, bad.script, limits...)
			isRefused := func(who string) {
				got, err := Greet(l.Pooler.Addr, StartupPacket(Version30, "user", AnyUser, "database", "fake"))
				Check(t, who, got, err, "E["+bad.code+"] EOF")
			}
			var first sync.WaitGroup
			defer first.Wait()
			first.Go(func() { isRefused("the first client") })
			Await(t, "the first login reaches the server", func() bool { return f.Logins.Load() > 0 })
			isRefused("a client that comes while the first one waits")
			first.Wait()
			isRefused("a client that comes after the others have failed")
			if n := f.Logins.Load(); n > 40 {
				t.Errorf("%d attempts to log in", n)
			}
			if peak := l.Pooler.Status(t).VmHWM >> 20; peak > 256 {
				t.Errorf("Fencepost took %d MiB, as if it had believed the length of a message", peak)
			}
			l.Set(`server_connect_timeout = "1m"`, `query_wait_timeout = "1m"`) // the real server may be slow
			healthy(t, l)
		})
	}
}

// badServerAnswers are answers to a query. want is what the client sees of it, or one of two such; "" for any beginning of
// the nonsense, then the end: what was forwarded before it was seen cannot be called back.
var badServerAnswers = []struct {
	name   string
	answer [][]byte // nil: the connection is closed
	want   string
}{
	{"closes", [][]byte{nil}, "E[08007] EOF"},
	{"closes in the middle of an answer", [][]byte{DataRow, nil}, "T D[value] E[08007] EOF"},
	{"closes in the middle of a message", [][]byte{DataRow[:len(DataRow)-3], nil}, "T EOF"},
	{"closes in the middle of a header", [][]byte{DataRow, Complete[:3], nil}, "T D[value] EOF|T D[value] E[08007] EOF"},
	{"closes before ReadyForQuery", [][]byte{DataRow, Complete, nil}, "T D[value] C[SELECT 1] E[08007] EOF"},
	{"says why and closes", [][]byte{serverError("FATAL", "57P01", "terminating connection due to administrator command"), nil}, "E[08007] EOF"},
	{"says that it crashed, and closes", [][]byte{serverError("FATAL", "57P02", "crash"), nil}, "E[08007] EOF"},
	{"ends the session for a reason of its own", [][]byte{serverError("FATAL", "25P04", "timeout"), nil}, "E[25P04] EOF"},
	{"sends a message that answers something else", [][]byte{typed(wire.MsgParseComplete, nil)}, ""},
	{"sends an unknown message", [][]byte{typed('q', []byte("abc"))}, ""},
	{"sends a length of 3", [][]byte{[]byte("D\x00\x00\x00\x03")}, ""},
	{"sends a length of 2^31", [][]byte{[]byte("D\x80\x00\x00\x00")}, ""},
	{"sends garbage", [][]byte{[]byte("\x00\xff\x00\xff\x00\xff\x00\xff")}, ""},
	{"sends text", [][]byte{[]byte("HTTP/1.1 400 Bad Request\r\n\r\n")}, ""},
	{"sends an impossible status", [][]byte{Complete, typed(wire.MsgReadyForQuery, []byte("x"))}, ""},
	{"sends ReadyForQuery without a status", [][]byte{Complete, typed(wire.MsgReadyForQuery, nil)}, ""},
	{"asks for a password", [][]byte{typed(wire.MsgAuthentication, []byte{0, 0, 0, 3})}, ""},
}

func TestServersThatAnswerNonsense(t *testing.T) {
	t.Parallel()
	for _, bad := range badServerAnswers {
		t.Run(bad.name, func(t *testing.T) {
			t.Parallel()
			l, _ := LabWithFake(t, Always(bad.answer...), "default_pool_size = 2")
			if bad.want == "" {
				l.Pooler.Tolerate("server protocol violation")
			}
			for _, database := range []string{"fake", "fake_session"} {
				for range 3 { // more than the pool has
					c := MustLogin(t, Place{Name: database, Addr: l.Pooler.Addr, Database: database})
					got, err := c.Exchange(1, Query("DELETE FROM t"))
					c.Terminate()
					want := bad.want
					if database == "fake" && want == "E[08007] EOF" { // nothing was forwarded, so the session goes on
						want = "E[08007] Z[I]"
					}
					if bad.want == "" && (!strings.HasSuffix(got, "EOF") || strings.Contains(got, "Z[")) || bad.want != "" && !slices.Contains(strings.Split(want, "|"), got) {
						t.Errorf("%s: %s, %v; want %s", database, got, err, want)
					}
				}
			}
			healthy(t, l)
			l.PoolsAtRest()
		})
	}
}

// A server that says more than it was asked: what comes behind the end of a transaction is nobody's answer.
func TestServersThatSayTooMuch(t *testing.T) {
	t.Parallel()
	for name, more := range map[string][]byte{"a row": DataRow, "another answer": append(Complete[:len(Complete):len(Complete)], Ready...), "ReadyForQuery": Ready,
		"garbage": []byte("\xff\xff\xff\xff\xff\xff"), "FATAL": serverError("FATAL", "57P01", "bye")} {
		for _, late := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, late %t", name, late), func(t *testing.T) {
				t.Parallel()
				whole := append(append(append([]byte(nil), DataRow...), Complete...), Ready...)
				var dropped atomic.Int64 // connections that have ended after saying too much
				l, _ := LabWithFake(t, func(c *FakeConn) error {
					if err := c.Welcome(); err != nil {
						return err
					}
					answered := false
					defer func() {
						if answered {
							dropped.Add(1)
						}
					}()
					return c.Serve(func(byte, []byte) error {
						answered = true
						if !late {
							return c.Put(append(whole[:len(whole):len(whole)], more...))
						}
						if err := c.Put(whole); err != nil {
							return err
						}
						return c.After(100*time.Millisecond, more)
					})
				})
				l.Pooler.Tolerate("server protocol violation")
				c := MustLogin(t, Place{Name: "fake", Addr: l.Pooler.Addr, Database: "fake"})
				for i := range int64(5) {
					c.Says(t, "T D[value] C[SELECT 1] Z[I]", Query("SELECT 1"))
					if late {
						Await(t, "Fencepost closes the connection", func() bool { return dropped.Load() > i })
					}
				}
				healthy(t, l)
			})
		}
	}
}

// A server that never answers a query: the client can cancel, which the server does not obey either, and leave; neither
// holds up anybody else, and the connection is not used again.
func TestServerThatNeverAnswers(t *testing.T) {
	t.Parallel()
	var queries atomic.Int64
	l, f := LabWithFake(t, func(c *FakeConn) error {
		if err := c.Welcome(); err != nil {
			return err
		}
		return c.Serve(func(byte, []byte) error { queries.Add(1); return nil })
	}, "default_pool_size = 2", `cancel_ack_timeout = "500ms"`)
	l.Pooler.Tolerate("cancel request failed")
	for i := range 6 {
		c := MustLogin(t, Place{Name: "fake", Addr: l.Pooler.Addr, Database: "fake"})
		Must(t, c.Send(Query("SELECT 1")))
		Await(t, "the server is logged in to", func() bool { return f.Logins.Load() >= int64(i/2+1) })
		Await(t, "the first query runs", func() bool { return queries.Load() > 0 })
		Must(t, c.Cancel(l.Pooler.Addr))
		Departures[i%3].Go(c)
		c.Socket.Close()
	}
	l.PoolsAtRest()
	Await(t, "a cancel reaches the server", func() bool { return f.Cancels.Load() > 0 })
	healthy(t, l)
}

// Rows of a gigabyte from a server that dies in the middle of one: what was sent is sent, nothing is made up.
func TestServerThatDiesInARow(t *testing.T) {
	t.Parallel()
	row := append([]byte{wire.MsgDataRow}, binary.BigEndian.AppendUint32(nil, 1<<30-1)...)
	l, _ := LabWithFake(t, Always(row, []byte(strings.Repeat("x", 1<<20)), nil))
	c := MustLogin(t, Place{Name: "fake", Addr: l.Pooler.Addr, Database: "fake"})
	Must(t, c.Send(Query("SELECT 1")))
	Must(t, c.Socket.SetReadDeadline(time.Now().Add(Patience)))
	if _, err := io.Copy(io.Discard, c.In); err != nil && !Gone(err) {
		t.Errorf("a row that is cut off is followed by %v, want the end", err)
	}
	healthy(t, l)
}
