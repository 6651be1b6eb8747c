package e2e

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
)

// labWithFake has a real server behind its databases session and transaction, and a fake one behind the databases fake and
// fake_session. The real server only shows that Fencepost still serves, so all these labs share its database postgres.
func labWithFake(t testing.TB, script func(c *fakeConn) error, lines ...string) (*lab, *fakeServer) {
	t.Helper()
	f := startFake(t, script)
	n := server(t, "18")
	const db = "postgres"
	s := settings{host: n.Addr(), dbname: db, lines: lines, sections: fmt.Sprintf(`[shards.fake]
hosts = [{ addr = %q, role = "any" }]
[databases.fake]
shard = "fake"
session_isolation = "text" # the scripts answer only the queries of clients
[databases.fake_session]
shard = "fake"
pool_mode = "session"
`, f.addr)}
	return &lab{t: t, node: n, db: db, pooler: startPooler(t, s)}, f
}

var dataRow = wire.AppendDataRow(wire.AppendRowDescription(nil, []wire.Column{{Name: "x", Type: 25}}), []string{"value"})

func serverError(severity, code, message string) []byte {
	body := "S" + severity + "\x00V" + severity + "\x00C" + code + "\x00M" + message + "\x00\x00"
	return typed(wire.MsgErrorResponse, []byte(body))
}

// badLogins are servers that a login fails at, and the SQLSTATE that the client gets.
var badLogins = []struct {
	name   string
	script func(c *fakeConn) error
	code   string
}{
	{"closes at once", func(c *fakeConn) error { return errLeave }, "57P03"},
	{"says nothing", (*fakeConn).silence, "57P03"},
	{"closes after AuthenticationOk", func(c *fakeConn) error { return c.put(authOK) }, "57P03"},
	{"says nothing after AuthenticationOk", func(c *fakeConn) error { _ = c.put(authOK); return c.silence() }, "57P03"},
	{"closes in the middle of a message", func(c *fakeConn) error { return c.put(append(authOK[:9:9], "S\x00\x00\x00\x20server"...)) }, "57P03"},
	{"speaks something else", func(c *fakeConn) error { _ = c.put([]byte("220 mail.example.com ESMTP\r\n")); return c.silence() }, "57P03"},
	{"sends a length of 2^31-1", func(c *fakeConn) error { _ = c.put([]byte("R\x7f\xff\xff\xff\x00\x00\x00\x00")); return c.silence() }, "57P03"},
	{"sends a length of 0", func(c *fakeConn) error { _ = c.put([]byte("R\x00\x00\x00\x00\x00\x00\x00\x00")); return c.silence() }, "57P03"},
	{"asks for an unknown kind of proof", func(c *fakeConn) error {
		_ = c.put(typed(wire.MsgAuthentication, []byte{0, 0, 0, 99}))
		return c.silence()
	}, "28000"},
	{"has too many clients", func(c *fakeConn) error {
		return c.put(serverError("FATAL", "53300", "sorry, too many clients already"))
	}, "53300"},
	{"refuses the user", func(c *fakeConn) error { return c.put(serverError("FATAL", "28000", "no pg_hba.conf entry")) }, "28000"},
	{"is starting up", func(c *fakeConn) error {
		return c.put(serverError("FATAL", "57P03", "the database system is starting up"))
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
			l, f := labWithFake(t, bad.script, limits...)
			isRefused := func(who string) {
				got, err := greet(l.pooler.addr, startupPacket(version30, "user", anyUser, "database", "fake"))
				check(t, who, got, err, "E["+bad.code+"] EOF")
			}
			var first sync.WaitGroup
			defer first.Wait()
			first.Go(func() { isRefused("the first client") })
			await(t, "the first login reaches the server", func() bool { return f.logins.Load() > 0 })
			isRefused("a client that comes while the first one waits")
			first.Wait()
			isRefused("a client that comes after the others have failed")
			if n := f.logins.Load(); n > 40 {
				t.Errorf("%d attempts to log in", n)
			}
			if peak := l.pooler.status(t).VmHWM >> 20; peak > 256 {
				t.Errorf("Fencepost took %d MiB, as if it had believed the length of a message", peak)
			}
			l.set(`server_connect_timeout = "1m"`, `query_wait_timeout = "1m"`) // the real server may be slow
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
	{"closes in the middle of an answer", [][]byte{dataRow, nil}, "T D[value] E[08007] EOF"},
	{"closes in the middle of a message", [][]byte{dataRow[:len(dataRow)-3], nil}, "T EOF"},
	{"closes in the middle of a header", [][]byte{dataRow, complete[:3], nil}, "T D[value] EOF|T D[value] E[08007] EOF"},
	{"closes before ReadyForQuery", [][]byte{dataRow, complete, nil}, "T D[value] C[SELECT 1] E[08007] EOF"},
	{"says why and closes", [][]byte{serverError("FATAL", "57P01", "terminating connection due to administrator command"), nil}, "E[08007] EOF"},
	{"says that it crashed, and closes", [][]byte{serverError("FATAL", "57P02", "crash"), nil}, "E[08007] EOF"},
	{"ends the session for a reason of its own", [][]byte{serverError("FATAL", "25P04", "timeout"), nil}, "E[25P04] EOF"},
	{"sends a message that answers something else", [][]byte{typed(wire.MsgParseComplete, nil)}, ""},
	{"sends an unknown message", [][]byte{typed('q', []byte("abc"))}, ""},
	{"sends a length of 3", [][]byte{[]byte("D\x00\x00\x00\x03")}, ""},
	{"sends a length of 2^31", [][]byte{[]byte("D\x80\x00\x00\x00")}, ""},
	{"sends garbage", [][]byte{[]byte("\x00\xff\x00\xff\x00\xff\x00\xff")}, ""},
	{"sends text", [][]byte{[]byte("HTTP/1.1 400 Bad Request\r\n\r\n")}, ""},
	{"sends an impossible status", [][]byte{complete, typed(wire.MsgReadyForQuery, []byte("x"))}, ""},
	{"sends ReadyForQuery without a status", [][]byte{complete, typed(wire.MsgReadyForQuery, nil)}, ""},
	{"asks for a password", [][]byte{typed(wire.MsgAuthentication, []byte{0, 0, 0, 3})}, ""},
}

func TestServersThatAnswerNonsense(t *testing.T) {
	t.Parallel()
	for _, bad := range badServerAnswers {
		t.Run(bad.name, func(t *testing.T) {
			t.Parallel()
			l, _ := labWithFake(t, always(bad.answer...), "default_pool_size = 2")
			if bad.want == "" {
				l.pooler.Tolerate("server protocol violation")
			}
			for _, database := range []string{"fake", "fake_session"} {
				for range 3 { // more than the pool has
					c := mustLogin(t, place{database, l.pooler.addr, database})
					got, err := c.exchange(1, query("DELETE FROM t"))
					c.close()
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
			l.poolsAtRest()
		})
	}
}

// A server that says more than it was asked: what comes behind the end of a transaction is nobody's answer.
func TestServersThatSayTooMuch(t *testing.T) {
	t.Parallel()
	for name, more := range map[string][]byte{"a row": dataRow, "another answer": append(complete[:len(complete):len(complete)], ready...), "ReadyForQuery": ready,
		"garbage": []byte("\xff\xff\xff\xff\xff\xff"), "FATAL": serverError("FATAL", "57P01", "bye")} {
		for _, late := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, late %t", name, late), func(t *testing.T) {
				t.Parallel()
				whole := append(append(append([]byte(nil), dataRow...), complete...), ready...)
				var dropped atomic.Int64 // connections that have ended after saying too much
				l, _ := labWithFake(t, func(c *fakeConn) error {
					if err := c.welcome(); err != nil {
						return err
					}
					answered := false
					defer func() {
						if answered {
							dropped.Add(1)
						}
					}()
					return c.serve(func(byte, []byte) error {
						answered = true
						if !late {
							return c.put(append(whole[:len(whole):len(whole)], more...))
						}
						if err := c.put(whole); err != nil {
							return err
						}
						return c.after(100*time.Millisecond, more)
					})
				})
				l.pooler.Tolerate("server protocol violation")
				c := mustLogin(t, place{"fake", l.pooler.addr, "fake"})
				for i := range int64(5) {
					c.says(t, "T D[value] C[SELECT 1] Z[I]", query("SELECT 1"))
					if late {
						await(t, "Fencepost closes the connection", func() bool { return dropped.Load() > i })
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
	l, f := labWithFake(t, func(c *fakeConn) error {
		if err := c.welcome(); err != nil {
			return err
		}
		return c.serve(func(byte, []byte) error { queries.Add(1); return nil })
	}, "default_pool_size = 2", `cancel_ack_timeout = "500ms"`)
	l.pooler.Tolerate("cancel request failed")
	for i := range 6 {
		c := mustLogin(t, place{"fake", l.pooler.addr, "fake"})
		must(t, c.send(query("SELECT 1")))
		await(t, "the server is logged in to", func() bool { return f.logins.Load() >= int64(i/2+1) })
		await(t, "the first query runs", func() bool { return queries.Load() > 0 })
		must(t, c.cancel(l.pooler.addr))
		departures[i%3].go_(c)
		c.Socket.Close()
	}
	l.poolsAtRest()
	await(t, "a cancel reaches the server", func() bool { return f.cancels.Load() > 0 })
	healthy(t, l)
}

// Rows of a gigabyte from a server that dies in the middle of one: what was sent is sent, nothing is made up.
func TestServerThatDiesInARow(t *testing.T) {
	t.Parallel()
	row := append([]byte{wire.MsgDataRow}, binary.BigEndian.AppendUint32(nil, 1<<30-1)...)
	l, _ := labWithFake(t, always(row, []byte(strings.Repeat("x", 1<<20)), nil))
	c := mustLogin(t, place{"fake", l.pooler.addr, "fake"})
	must(t, c.send(query("SELECT 1")))
	must(t, c.Socket.SetReadDeadline(time.Now().Add(patience)))
	if _, err := io.Copy(io.Discard, c.In); err != nil && !gone(err) {
		t.Errorf("a row that is cut off is followed by %v, want the end", err)
	}
	healthy(t, l)
}
