package backend_test

import (
	"net"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/actors/backend"
	"fencepost/internal/auth"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
	"fencepost/soak/rig/try"
	"fencepost/test/kit/tcpproxy"
)

func TestLoginToAPoolerThatRefusesKeepalives(t *testing.T) {
	refusals := make(chan struct{}, 10)
	addr := tcpproxy.Listen(t, "127.0.0.1:0", func(client net.Conn) {
		pooler := pgproto3.NewBackend(client, client)
		first, _ := pooler.ReceiveStartupMessage()
		if startup, ok := first.(*pgproto3.StartupMessage); ok && startup.Parameters["tcp_keepalives_idle"] != "" {
			refusals <- struct{}{}
			pooler.Send(&pgproto3.ErrorResponse{Severity: "FATAL", Code: pgerr.ProtocolViolated, Message: "unsupported startup parameter"})
		} else {
			pooler.Send(&pgproto3.AuthenticationOk{})
			pooler.Send(&pgproto3.ReadyForQuery{TxStatus: wire.TxIdle})
		}
		_ = pooler.Flush()
		_, _ = pooler.Receive()
	})
	target := backend.Target{Host: addr, User: "app", Source: auth.NewCredentials("", ""), Timeout: time.Minute, Keepalives: &backend.ServerSideKeepaliveDialer{}}
	login, err := backend.ServerDialer{}.Dial(t.Context(), target)
	try.Must(t, err)
	login.Conn.Close()
	if len(refusals) != 1 {
		t.Errorf("%d logins had keepalives", len(refusals))
	}
}
