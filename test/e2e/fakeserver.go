package e2e

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/actors/backend/codeguard"
	"fencepost/internal/catalog"
	"fencepost/internal/wire"
	"fencepost/soak/rig/try"
)

// FakeServer is a listener that speaks as much of a server's side as a test wants, and then something else.
type FakeServer struct {
	Addr    string
	Logins  atomic.Int64 // startup packets seen
	Cancels atomic.Int64
	mu      sync.Mutex
	conns   map[net.Conn]bool
}

// FakeConn is one connection of a fakeServer.
type FakeConn struct {
	net.Conn
	server *FakeServer
}

// ErrLeave ends a script: the connection is closed.
var ErrLeave = errors.New("leave")

// StartFake listens; each connection that sends a startup packet is handled by script on a goroutine that ends with the
// connection. Cancel requests are counted and their connections closed.
func StartFake(t testing.TB, script func(c *FakeConn) error) *FakeServer {
	t.Helper()
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	Must(t, err)
	f := &FakeServer{Addr: l.Addr().String(), conns: map[net.Conn]bool{}}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			f.mu.Lock()
			f.conns[nc] = true
			f.mu.Unlock()
			running.Go(func() {
				defer nc.Close()
				c := &FakeConn{nc, f}
				if c.greeting() == nil {
					script(c) //nolint:errcheck // how it ends is the script's business
				}
			})
		}
	})
	t.Cleanup(func() {
		l.Close()
		f.mu.Lock()
		for nc := range f.conns {
			nc.Close()
		}
		f.mu.Unlock()
		running.Wait()
	})
	return f
}

// greeting reads the startup packet, refusing encryption.
func (c *FakeConn) greeting() (err error) {
	defer try.Catch(&err)
	for {
		var head [8]byte
		try.Get(io.ReadFull(c, head[:]))
		rest := make([]byte, binary.BigEndian.Uint32(head[:])-8)
		try.Get(io.ReadFull(c, rest))
		switch binary.BigEndian.Uint32(head[4:]) {
		case 80877103, 80877104:
			try.To(c.Put([]byte("N")))
		case 80877102:
			c.server.Cancels.Add(1)
			return ErrLeave
		default:
			c.server.Logins.Add(1)
			return nil
		}
	}
}

// Put sends bytes to the pooler.
func (c *FakeConn) Put(p []byte) error {
	_, err := c.Write(p)
	return err
}

// Messages of a server, for fake ones to send.
var (
	AuthOK   = wire.AppendAuthenticationOk(nil)
	Ready    = wire.AppendReadyForQuery(nil, wire.TxIdle)
	Complete = wire.AppendCommandComplete(nil, "SELECT 1")
)

// Welcome logs the client in, and answers the Sync with which it makes sure.
func (c *FakeConn) Welcome() error {
	p := append([]byte(nil), AuthOK...)
	for _, s := range [][2]string{{"server_version", "18.0"}, {"client_encoding", "UTF8"}, {"DateStyle", "ISO, MDY"}, {"TimeZone", "UTC"},
		{"standard_conforming_strings", "on"}, {"IntervalStyle", "postgres"}, {"application_name", ""}} {
		p = wire.AppendParameterStatus(p, s[0], s[1])
	}
	p = wire.AppendBackendKeyData(p, 4711, []byte("key!"))
	return c.Put(append(p, Ready...))
}

// Serve answers until the connection ends: Sync with ReadyForQuery, a look with an empty catalog, and whatever is asked with answer.
func (c *FakeConn) Serve(answer func(typ byte, body []byte) error) (err error) {
	defer try.Catch(&err)
	for {
		var head [5]byte
		try.Get(io.ReadFull(c, head[:]))
		body := make([]byte, binary.BigEndian.Uint32(head[1:])-4)
		try.Get(io.ReadFull(c, body))
		var err error
		switch typ := head[0]; {
		case typ == wire.MsgSync:
			err = c.Put(Ready)
		case typ == wire.MsgTerminate:
			return ErrLeave
		default:
			if p := aboutCatalog(string(body)); p != nil {
				err = c.Put(p)
			} else {
				err = answer(head[0], body)
			}
		}
		if err != nil {
			return err
		}
	}
}

// aboutCatalog is what an empty database answers to Fencepost's own queries; nil for any other.
func aboutCatalog(sql string) (p []byte) {
	switch {
	case sql == "-- ping\x00": // pgconn.SyncConn sends this at the end of a login that was slow.
		return append(wire.AppendEmptyQueryResponse(nil), Ready...)
	case catalog.IsFetchQuery(sql):
		for _, row := range catalog.EmptyDatabaseRows() {
			p = try.Get((&pgproto3.DataRow{Values: row}).Encode(p))
		}
	case sql != catalog.LoginStateQuery+"\x00" && sql != codeguard.LoginQuery(false)+"\x00":
		return nil
	}
	return slices.Concat(p, Complete, Ready)
}

// Always answers every query with p, behind a whole login.
func Always(p ...[]byte) func(c *FakeConn) error {
	return func(c *FakeConn) error {
		if err := c.Welcome(); err != nil {
			return err
		}
		return c.Serve(func(byte, []byte) error {
			for _, b := range p {
				if b == nil {
					return ErrLeave
				}
				if err := c.Put(b); err != nil {
					return err
				}
			}
			return nil
		})
	}
}

// Silence keeps the connection and says nothing.
func (c *FakeConn) Silence() error {
	_, err := io.Copy(io.Discard, c)
	return err
}

// After is put with a pause before it.
func (c *FakeConn) After(d time.Duration, p []byte) error {
	<-time.After(d)
	return c.Put(p)
}

// LabWithFake has a real server behind its databases session and transaction, and a fake one behind the databases fake and
// fake_session. The real server only shows that Fencepost still serves, so all these labs share its database postgres.
func LabWithFake(t testing.TB, script func(c *FakeConn) error, lines ...string) (*Lab, *FakeServer) {
	t.Helper()
	f := StartFake(t, script)
	n := Server(t, "18")
	const db = "postgres"
	s := Settings{Host: n.Addr(), DBName: db, Lines: lines, Sections: fmt.Sprintf(`[shards.fake]
hosts = [{ addr = %q, role = "any" }]
[databases.fake]
shard = "fake"
session_isolation = "text" # the scripts answer only the queries of clients
[databases.fake_session]
shard = "fake"
pool_mode = "session"
`, f.Addr)}
	return &Lab{T: t, Node: n, DB: db, Pooler: StartPooler(t, s)}, f
}

// DataRow is a result of one row.
var DataRow = wire.AppendDataRow(wire.AppendRowDescription(nil, []wire.Column{{Name: "x", Type: 25}}), []string{"value"})
