package backend

import (
	"context"
	"errors"
	"maps"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/pgerr"
)

// keepaliveParams make a server end an idle session at most 23 s after this machine has vanished. The sessions are thus gone before the
// fleet stops counting this member's connections. tcp_user_timeout is left out, because Linux also applies it to a client that reads a
// large result slowly (docs/dev/decisions/0119-marks.md).
var keepaliveParams = map[string]string{"tcp_keepalives_idle": "5", "tcp_keepalives_interval": "2", "tcp_keepalives_count": "9"}

// MaxOutageWithKeepalives is the longest network outage that an idle session with keepaliveParams is sure to survive.
const MaxOutageWithKeepalives = 15 * time.Second

// ServerSideKeepaliveDialer gives a pool's connections short TCP keepalives on the server's side. The zero value is ready. It is safe for concurrent
// use.
//
// The keepalives are sent as startup parameters, so that RESET ALL and DISCARD ALL restore them. However, a startup parameter overrides
// ALTER ROLE … SET and ALTER DATABASE … SET. If a login finds keepalives among the defaults of its role or database, it is therefore
// repeated without keepaliveParams.
type ServerSideKeepaliveDialer struct {
	// serverSetsKeepalives says that the pool's last login found keepalives among the defaults of its role or database.
	serverSetsKeepalives atomic.Bool
}

// dial logs in with keepaliveParams, unless the last login found that the role or database sets its own keepalives. If the new login shows
// that this choice was wrong, dial closes the connection and logs in again.
func (k *ServerSideKeepaliveDialer) dial(ctx context.Context, t Target) (*Login, error) {
	hadOwnDefaults := k.serverSetsKeepalives.Load()
	login, err := dialWithKeepalivesUnless(ctx, t, hadOwnDefaults)
	if err != nil || !login.Origin.HasKnownDefaults() || login.Origin.SetsKeepalives == hadOwnDefaults {
		return login, err
	}
	k.serverSetsKeepalives.Store(login.Origin.SetsKeepalives)
	if unfit, err := login.IntoSideConn(); err == nil {
		unfit.CloseAndWait(ctx) // The second login may need this connection's slot on the server.
	}
	return dialWithKeepalivesUnless(ctx, t, login.Origin.SetsKeepalives)
}

func dialWithKeepalivesUnless(ctx context.Context, t Target, hasOwnDefaults bool) (*Login, error) {
	if hasOwnDefaults {
		return logIn(ctx, t)
	}
	withKeepalives := t
	withKeepalives.Params = maps.Clone(keepaliveParams)
	maps.Copy(withKeepalives.Params, t.Params) // Values in t.Params win, such as those from connect_query.
	login, err := logIn(ctx, withKeepalives)
	// PgBouncer rejects the keepalive parameters with this SQLSTATE. The address may lead to a PgBouncer by now without the monitor having
	// noticed, because the monitor still has its older, direct connection.
	if refusal, wasRefused := errors.AsType[*pgconn.PgError](err); wasRefused && refusal.Code == pgerr.ProtocolViolated {
		return logIn(ctx, t)
	}
	return login, err
}
