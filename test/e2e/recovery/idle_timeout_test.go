package recovery

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"testing"

	. "fencepost/test/e2e"
)

// crossing is a network on which the error of idle_session_timeout arrives only after the connection's next request has left.
type crossing struct {
	addr   string
	errors atomic.Int64 // that are on their way
}

func startCrossing(t *testing.T, server string) *crossing {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	Must(t, err)
	t.Cleanup(func() { listener.Close() })
	c := &crossing{addr: listener.Addr().String()}
	go func() {
		for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
			if far, err := net.Dial("tcp", server); err == nil {
				go c.carry(near, far)
			}
		}
	}()
	return c
}

func (c *crossing) carry(near, far net.Conn) {
	defer near.Close()
	var timeoutError atomic.Pointer[[]byte]
	go func() {
		for p := make([]byte, 64<<10); ; {
			n, err := far.Read(p)
			switch {
			case err != nil:
				near.(*net.TCPConn).CloseWrite()
				return
			case bytes.Contains(p[:n], []byte("C57P05")):
				timeoutError.Store(new(p[:n]))
				c.errors.Add(1)
				return
			}
			near.Write(p[:n])
		}
	}()
	defer far.Close()
	for p := make([]byte, 64<<10); ; {
		n, err := near.Read(p)
		if held := timeoutError.Load(); held != nil {
			c.errors.Add(-1)
			near.Write(*held)
			near.(*net.TCPConn).CloseWrite()
			io.Copy(io.Discard, near)
			return
		}
		if err != nil {
			return
		}
		far.Write(p[:n])
	}
}

func TestIdleTimeoutCrossesARequest(t *testing.T) {
	t.Parallel()
	insert := "INSERT INTO w VALUES (1)"
	for name, c := range map[string]struct {
		mode, line string
		params     []string
		talk       Conversation
	}{
		"a write":          {mode: "transaction", talk: Conversation{Says(insert, "C[INSERT 0 1] Z[I]")}},
		"session mode":     {mode: "session", talk: Conversation{Says(insert, "C[INSERT 0 1] Z[I]")}},
		"no failover":      {mode: "transaction", line: "failover_enabled = false", talk: Conversation{Says(insert, "C[INSERT 0 1] Z[I]")}},
		"other settings":   {mode: "transaction", params: []string{"work_mem", "77kB"}, talk: Conversation{Says(insert, "C[INSERT 0 1] Z[I]")}},
		"a deferred BEGIN": {mode: "transaction", line: "defer_begin = true", talk: Conversation{Says("BEGIN", "C[BEGIN] Z[T]"), Says(insert+";COMMIT", "C[INSERT 0 1] C[COMMIT] Z[I]")}},
		"a pipeline": {mode: "transaction", talk: Conversation{{Script(Parse("s", insert), Sync, Bind("", "s"), Execute("", 0), Sync, Query("SELECT 1")),
			"1 Z[I] 2 C[INSERT 0 1] Z[I] T D[1] C[SELECT 1] Z[I]"}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n, db := NewDatabase(t, "18")
			network := startCrossing(t, n.Addr())
			lines := []string{"default_pool_size = 2", `session_isolation = "text"`, c.line}
			l := &Lab{T: t, Node: n, DB: db, Pooler: StartPooler(t, Settings{Host: network.addr, DBName: db, Lines: lines})}
			l.SQL("CREATE TABLE w (n int)", "GRANT ALL ON w TO PUBLIC", fmt.Sprintf("ALTER ROLE %s IN DATABASE %s SET idle_session_timeout = '1s'", AnyUser, db))

			client := MustLogin(t, l.Mode(c.mode), c.params...)
			l.Whole(l.Mode(c.mode), 2)
			Await(t, "both connections have timed out", func() bool { return network.errors.Load() == 2 })
			Must(t, client.Hold(c.talk))
			Same(t, "rows", l.Value("SELECT count(*)::text FROM w"), "1")

			if c.mode == "session" { // This time the session itself has been idle for too long.
				Await(t, "the session has timed out", func() bool { return l.Backends("usename = '"+AnyUser+"'") == 0 && network.errors.Load() > 0 })
				client.Says(t, "E[57P05] EOF", Query(insert))
			}
		})
	}
}
