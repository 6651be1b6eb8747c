package supervisor

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/rs/zerolog"

	"fencepost/actors/admin"
	"fencepost/actors/frontend"
	"fencepost/internal/config"
	"fencepost/internal/pgerr"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
	"fencepost/test/kit/fakepg"
)

// A client that is at the password prompt during a reload fares like a session that had logged in before it.
func TestLoginFollowsAReload(t *testing.T) {
	for _, c := range []struct {
		name, old, new string
		// These are the SQLSTATEs that the client gets, and "" stands for success.
		atLogin, atBegin string
	}{
		{name: "the database is removed", old: "databases.app", new: "databases.other", atLogin: pgerr.AdminShutdown},
		{name: "the database gets a user", old: "[databases.app]", new: "[databases.app]\nuser = 'bob'", atLogin: pgerr.AdminShutdown},
		{name: "simple queries are forbidden", old: "[fencepost]", new: "[fencepost]\ndisable_pqexec = true", atBegin: pgerr.FeatureUnsupported},
		{name: "another database is added", old: "[databases.app]", new: "[databases.other]\nshard = 'main'\n[databases.app]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := startWithPasswords(t)
			conn := try.Get(net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", p.port)))
			defer conn.Close()
			try.To(conn.SetDeadline(time.Now().Add(poll.Patience)))
			client := pgproto3.NewFrontend(conn, conn)
			client.Send(&pgproto3.StartupMessage{ProtocolVersion: pgproto3.ProtocolVersion30, Parameters: map[string]string{"user": "alice", "database": "app"}})
			try.To(client.Flush())
			if _, isPrompt := try.Get(client.Receive()).(*pgproto3.AuthenticationCleartextPassword); !isPrompt {
				t.Fatal("the client was not asked for its password")
			}

			p.reloadWith(c.old, c.new)
			p.awaitRecheck()

			if got := sqlStateOf(client, &pgproto3.PasswordMessage{Password: "a"}); got != c.atLogin {
				t.Fatalf("the login got SQLSTATE %q, want %q", got, c.atLogin)
			}
			if c.atLogin != "" {
				return
			}
			if got := sqlStateOf(client, &pgproto3.Query{String: "BEGIN"}); got != c.atBegin {
				t.Errorf("BEGIN got SQLSTATE %q, want %q", got, c.atBegin)
			}
		})
	}
}

// awaitRecheck returns when the sessions have heard of the last reload. Their parents answer the request for the rows only after that.
func (p *lookupProcess) awaitRecheck() {
	for _, pid := range p.tree.sessions {
		reply := make(chan []frontend.ClientRow, 1)
		p.system.Root.Send(pid, &frontend.DescribeClients{Reply: reply})
		<-reply
	}
}

// sqlStateOf sends m, and returns the code of the first error in the answer, or "" if there is none.
func sqlStateOf(client *pgproto3.Frontend, m pgproto3.FrontendMessage) string {
	client.Send(m)
	try.To(client.Flush())
	for {
		switch answer := try.Get(client.Receive()).(type) {
		case *pgproto3.ErrorResponse:
			return answer.Code
		case *pgproto3.ReadyForQuery:
			return ""
		}
	}
}

// startWithPasswords starts a process that asks alice for her password, and whose database app runs queries.
func startWithPasswords(t *testing.T) *lookupProcess {
	t.Helper()
	p := &lookupProcess{port: free(t), file: filepath.Join(t.TempDir(), "fencepost.toml")}
	try.To(os.WriteFile(p.file, fmt.Appendf(nil, `
[fencepost]
listen_port = %d
listen_addr = "127.0.0.1"
unix_socket_dir = ""
admin_http = ""
auth_type = "plain"
server_tls_sslmode = "disable"
[users.alice]
password = "a"
[users.bob]
password = "b"
[databases.app]
shard = "main"
[shards.main]
hosts = [{ addr = %q, role = "any" }]
`, p.port, startQueryServer(t)), 0o600))
	p.Fencepost = try.Get(Start(try.Get(config.Load(p.file)), "test", zerolog.Nop()))
	t.Cleanup(func() {
		p.Shutdown(admin.ShutdownImmediate)
		_ = p.Wait()
	})
	return p
}

// startQueryServer puts a fakepg.Server behind a port, and returns its address.
func startQueryServer(t *testing.T) string {
	t.Helper()
	server, l := fakepg.NewServer(1, fakepg.Faults{}), taken(t)
	go func() { // The goroutine ends when the test closes the listener.
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go serveQueries(server, conn)
		}
	}()
	return l.Addr().String()
}

// serveQueries returns when Fencepost closes the connection.
func serveQueries(server *fakepg.Server, conn net.Conn) {
	defer conn.Close()
	b := pgproto3.NewBackend(conn, conn)
	if _, err := b.ReceiveStartupMessage(); err != nil {
		return
	}
	session, err := server.Login(context.Background())
	if err != nil {
		return
	}
	defer session.Conn.Close()
	b.Send(&pgproto3.AuthenticationOk{})
	for name, value := range session.Params {
		b.Send(&pgproto3.ParameterStatus{Name: name, Value: value})
	}
	b.Send(&pgproto3.BackendKeyData{ProcessID: session.PID, SecretKey: session.Secret})
	b.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
	if b.Flush() != nil {
		return
	}
	go func() { _, _ = io.Copy(conn, session.Conn) }() // The goroutine ends when either connection is closed.
	_, _ = io.Copy(session.Conn, conn)
}
