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

// keepaliveParams make a server end an idle session at most 23 s after this machine has vanished, which is before the fleet writes the
// member off. tcp_user_timeout is left out, because Linux also applies it to a client that
// reads a large result slowly (docs/dev/decisions/0119-marks.md).
var keepaliveParams = map[string]string{"tcp_keepalives_idle": "5", "tcp_keepalives_interval": "2", "tcp_keepalives_count": "9"}

// KeepaliveOutage is the longest network outage that an idle session with these keepalives is sure to outlast.
const KeepaliveOutage = 15 * time.Second

// Keepalives gives a pool's connections short TCP keepalives on the server's side. The zero value is ready. Safe for any goroutine.
//
// They are startup parameters, so that RESET ALL and DISCARD ALL lead back to them. A startup parameter overrides ALTER ROLE … SET and
// ALTER DATABASE … SET. So a login that finds keepalives among those defaults is repeated without ours.
type Keepalives struct {
	// hasOwnDefaults is what the pool's last login has found.
	hasOwnDefaults atomic.Bool
}

// dial logs in as the last login has shown to be right, and once more if this login shows otherwise.
func (k *Keepalives) dial(ctx context.Context, t Target) (*Login, error) {
	hadOwnDefaults := k.hasOwnDefaults.Load()
	login, err := dialWithKeepalivesUnless(ctx, t, hadOwnDefaults)
	if err != nil || !login.Origin.Known() || login.Origin.SetsKeepalives == hadOwnDefaults {
		return login, err
	}
	k.hasOwnDefaults.Store(login.Origin.SetsKeepalives)
	if unfit, err := login.Side(); err == nil {
		unfit.CloseAndWait(ctx) // The second login may need its place on the server.
	}
	return dialWithKeepalivesUnless(ctx, t, login.Origin.SetsKeepalives)
}

func dialWithKeepalivesUnless(ctx context.Context, t Target, hasOwnDefaults bool) (*Login, error) {
	if hasOwnDefaults {
		return logIn(ctx, t)
	}
	withKeepalives := t
	withKeepalives.Params = maps.Clone(keepaliveParams)
	maps.Copy(withKeepalives.Params, t.Params) // connect_query may set them too
	login, err := logIn(ctx, withKeepalives)
	// This is how PgBouncer refuses the parameters. The address may lead to one now, while the monitor still has its direct connection.
	if refusal, wasRefused := errors.AsType[*pgconn.PgError](err); wasRefused && refusal.Code == pgerr.ProtocolViolated {
		return logIn(ctx, t)
	}
	return login, err
}
