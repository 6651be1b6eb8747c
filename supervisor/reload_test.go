package supervisor

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/rs/zerolog"

	"fencepost/actors/admin"
	"fencepost/actors/shard"
	"fencepost/internal/config"
	"fencepost/internal/pgerr"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
)

// Until the new settings are in force, logins use the open connection of auth_query. The server refuses new connections here, as it does
// after auth_user's password has changed, so a client is refused if the reload closes that connection too early.
func TestLookupsServeLoginsDuringAReload(t *testing.T) {
	reached, release := make(chan struct{}), make(chan struct{})
	p := startWithLookups(t, func(c shard.ActorConfig) *actor.Props {
		if c.Shard.Name == "added" {
			close(reached)
			<-release
		}
		return shard.ActorProps(c)
	})
	resume := sync.OnceFunc(func() { close(release) })
	defer resume()
	if err := p.logIn(t); err != nil {
		t.Fatalf("a login before the reload: %v", err)
	}
	p.server.refusesLogins.Store(true)

	p.addShard("added")
	reloaded := make(chan error, 1)
	go func() { reloaded <- p.Reload() }()
	select {
	case <-reached:
	case err := <-reloaded:
		t.Fatalf("the reload has started no shard: %v", err)
	}
	if err := p.logIn(t); err != nil {
		t.Errorf("a login during the reload: %v", err)
	}

	resume()
	if err := <-reloaded; err != nil {
		t.Fatal(err)
	}
	poll.Await(t, "the old connection of auth_query is closed", func() bool { return p.server.sessions.Load() == 0 })
}

// A login keeps the settings with which it began. Its lookup is answered after a reload too, and leaves no connection open.
func TestLookupOutlivesItsSettings(t *testing.T) {
	p := startWithLookups(t, shard.ActorProps)
	old := p.settings.Load()
	if err := p.Reload(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), poll.Patience)
	defer cancel()
	if _, err := old.AuthQueryFor("app", authMethodOf(config.AuthMD5))(ctx, "alice"); err != nil {
		t.Fatal(err)
	}
	poll.Await(t, "the connection of auth_query is closed", func() bool { return p.server.sessions.Load() == 0 })
}

// A login that began under server_tls_sslmode = "require" sends nothing in plain text, whatever a reload has made of its shard.
func TestLookupKeepsTLSAfterAReload(t *testing.T) {
	for name, reload := range map[string]func(*testing.T, *lookupProcess){
		"the shard is renamed": func(_ *testing.T, p *lookupProcess) { p.reloadWith("main", "renamed") },
		"the name goes to a server without TLS": func(t *testing.T, p *lookupProcess) {
			p.reloadWith(p.server.addr, startLookupServer(t).addr, `"require"`, `"disable"`)
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := startWithLookups(t, shard.ActorProps)
			p.reloadWith(`"disable"`, `"require"`)
			lookup := p.settings.Load().AuthQueryFor("app", authMethodOf(config.AuthMD5))
			reload(t, p)

			var lookingUp sync.WaitGroup
			defer lookingUp.Wait()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			lookingUp.Go(func() { _, _ = lookup(ctx, "alice") })
			poll.Await(t, "auth_query reaches the server", func() bool { return p.server.tlsRequests.Load()+p.server.plainLogins.Load() > 0 })
			if p.server.plainLogins.Load() > 0 {
				t.Error("the server got a login in plain text")
			}
		})
	}
}

// lookupProcess is a process that finds the console's user alice with auth_query.
type lookupProcess struct {
	*Fencepost
	server *lookupServer
	port   int
	file   string
}

func startWithLookups(t *testing.T, shardProps func(shard.ActorConfig) *actor.Props) *lookupProcess {
	t.Helper()
	p := &lookupProcess{server: startLookupServer(t), port: free(t), file: filepath.Join(t.TempDir(), "fencepost.toml")}
	try.To(os.WriteFile(p.file, fmt.Appendf(nil, `
[fencepost]
listen_port = %d
listen_addr = "127.0.0.1"
unix_socket_dir = ""
admin_http = ""
auth_type = "md5"
auth_user = "lookup"
auth_dbname = "app"
stats_users = ["alice"]
server_tls_sslmode = "disable"
[users.lookup]
password = "l"
[databases.app]
shard = "main"
`, p.port), 0o600))
	p.addShard("main")
	p.Fencepost = try.Get(StartWith(try.Get(config.Load(p.file)), "test", zerolog.Nop(), Parts{Shard: shardProps}))
	t.Cleanup(func() {
		p.Shutdown(admin.ShutdownImmediate)
		_ = p.Wait()
	})
	return p
}

// addShard adds a shard to the settings file. Its host has no monitor, so the server sees only the connections of auth_query.
func (p *lookupProcess) addShard(name string) {
	text := try.Get(os.ReadFile(p.file))
	text = fmt.Appendf(text, "[shards.%s]\nhosts = [{ addr = %q, role = \"any\" }]\n", name, p.server.addr)
	try.To(os.WriteFile(p.file, text, 0o600))
}

// reloadWith replaces texts in the settings file, given as pairs of old and new, and reloads.
func (p *lookupProcess) reloadWith(pairs ...string) {
	text := strings.NewReplacer(pairs...).Replace(string(try.Get(os.ReadFile(p.file))))
	try.To(os.WriteFile(p.file, []byte(text), 0o600))
	try.To(p.Reload())
}

// logIn logs alice in to the console, which needs no pool, and out again.
func (p *lookupProcess) logIn(t *testing.T) error {
	ctx, cancel := context.WithTimeout(t.Context(), poll.Patience)
	defer cancel()
	conn, err := pgconn.Connect(ctx, fmt.Sprintf("postgres://alice:%s@127.0.0.1:%d/fencepost?sslmode=disable", lookedUpPassword, p.port))
	if err != nil {
		return err
	}
	return conn.Close(ctx)
}

// lookedUpPassword is the password that a lookupServer returns for every user.
const lookedUpPassword = "secret"

// lookupServer speaks just enough of PostgreSQL's protocol to answer auth_query.
type lookupServer struct {
	addr          string
	refusesLogins atomic.Bool
	sessions      atomic.Int64 // counts the open connections that have logged in
	tlsRequests   atomic.Int64 // counts the requests for TLS, all of which the server declines
	plainLogins   atomic.Int64 // counts the startup packets
}

func startLookupServer(t *testing.T) *lookupServer {
	t.Helper()
	l := taken(t)
	s := &lookupServer{addr: l.Addr().String()}
	go func() { // The goroutine ends when the test closes the listener.
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go s.serve(conn)
		}
	}()
	return s
}

// serve returns when Fencepost closes the connection.
func (s *lookupServer) serve(conn net.Conn) {
	defer conn.Close()
	b := pgproto3.NewBackend(conn, conn)
	first, err := b.ReceiveStartupMessage()
	if err != nil {
		return
	}
	if _, wantsTLS := first.(*pgproto3.SSLRequest); wantsTLS {
		s.tlsRequests.Add(1)
		_, _ = conn.Write([]byte("N"))
		return
	}
	s.plainLogins.Add(1)
	if s.refusesLogins.Load() {
		b.Send(&pgproto3.ErrorResponse{Severity: "FATAL", Code: pgerr.InvalidPassword, Message: "password authentication failed"})
		_ = b.Flush()
		return
	}
	s.sessions.Add(1)
	defer s.sessions.Add(-1)
	b.Send(&pgproto3.AuthenticationOk{})
	b.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
	for b.Flush() == nil {
		m, err := b.Receive()
		if err != nil {
			return
		}
		answerLookup(b, m)
	}
}

// answerLookup takes a statement with a parameter for auth_query, because the statements around it have none.
func answerLookup(b *pgproto3.Backend, m pgproto3.FrontendMessage) {
	switch m := m.(type) {
	case *pgproto3.Parse:
		b.Send(&pgproto3.ParseComplete{})
	case *pgproto3.Bind:
		b.Send(&pgproto3.BindComplete{})
		if len(m.Parameters) == 1 {
			b.Send(&pgproto3.RowDescription{Fields: make([]pgproto3.FieldDescription, 2)})
			b.Send(&pgproto3.DataRow{Values: [][]byte{m.Parameters[0], []byte(lookedUpPassword)}})
		}
	case *pgproto3.Execute:
		b.Send(&pgproto3.CommandComplete{})
	case *pgproto3.Sync, *pgproto3.Query:
		b.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
	}
}
