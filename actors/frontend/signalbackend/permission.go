package signalbackend

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"fencepost/actors/backend"
	"fencepost/internal/auth"
	"fencepost/internal/ownsql"
	"fencepost/internal/sideconn"
	"fencepost/internal/state"
)

// permission is a server's answer to ownsql.CancelPermissionQuery for a caller. The zero value means that the server has not answered.
type permission struct {
	roleOID, sessionUser    string
	mayCancel, mayTerminate bool
	// hasTimeouts says that pg_terminate_backend() has its second argument.
	hasTimeouts bool
}

func readPermission(row [][]byte) permission {
	if len(row) != 5 {
		return permission{}
	}
	version, _ := strconv.Atoi(string(row[3]))
	return permission{
		roleOID: string(row[0]), sessionUser: string(row[4]),
		mayCancel: string(row[1]) == "t", mayTerminate: string(row[2]) == "t", hasTimeouts: version >= 140000,
	}
}

// isKnownFor reports whether the permission can decide the call c. It cannot if the server has not answered, or if the call has a timeout
// argument that the server's version lacks.
func (p permission) isKnownFor(c *signalCall) bool {
	return p.roleOID != "" && (p.hasTimeouts || len(c.Arguments) == 1)
}

func (p permission) allows(c *signalCall, loginOID string) bool {
	if c.Terminates {
		return p.roleOID == loginOID && p.mayTerminate
	}
	return p.roleOID == loginOID && p.mayCancel
}

// sideConnPermissionCheck returns a function that checks the permission of a client without a server connection, on a side connection. The
// function blocks, and may run on any goroutine.
func (c *caller) sideConnPermissionCheck() func() permission {
	target, hasOtherRole := c.sideConnTarget(), c.hasOtherRole()
	sessionUser := c.Deps.TrackedParams.SessionUserOf(c.session.ReportedParams)
	return func() permission {
		p := c.checker.check(target)
		// The side connection has only the login role's rights, because neither the client's settings nor connect_query are applied to it.
		if hasOtherRole || sessionUser != p.sessionUser {
			p.mayCancel = false
			p.mayTerminate = false
		}
		return p
	}
}

// hasOtherRole reports whether the client's current role differs from the pool's server user. It is meant for a client without a server
// connection, whose settings are all known.
func (c *caller) hasOtherRole() bool {
	role := cmp.Or(c.session.Settings.Role(), c.session.Identity.Value().DefaultRole)
	return role != state.NoRole && role.Name() != c.Route.Pool.ServerUser
}

// sideConnTarget returns the target for a side connection that logs in as the client's pool does. While there is no primary it names a
// standby, because that is when most requests time out and their clients cancel them.
func (c *caller) sideConnTarget() backend.Target {
	spec := c.Route.Spec
	view := spec.Shard.View()
	host := cmp.Or(view.Elected, view.Reader)
	if host == "" && len(view.Standbys) > 0 {
		host = view.Standbys[0]
	}
	return backend.Target{
		Host: host, Name: spec.Shard.NameOf(host), Hosts: spec.Hosts, TLS: spec.TLS, Tune: spec.Tune, Timeout: min(spec.Dial, sideLoginTimeout),
		Database: spec.DBName, User: c.Route.Pool.ServerUser, Source: spec.Source, Refusals: &spec.Shard.Refusals, Need: auth.ForClient,
		Params: map[string]string{"application_name": "fencepost cancel"},
	}
}

// sideLoginTimeout bounds the login of a side connection that hangs. The caller's permission is then checked on a connection of its pool.
// That pool may be full of the statements that the caller wants to cancel, so the timeout must allow for a login that is merely slow.
const sideLoginTimeout = 5 * time.Second

// PermissionChecker runs ownsql.CancelPermissionQuery on side connections. It is safe for any goroutine.
type PermissionChecker struct {
	Dialer backend.Dialer
	query  backend.CoalescedQuery[permission]
}

// check asks the server, on a side connection, whether the caller may cancel and terminate server processes. It blocks while other logins
// have their turn. It has no time limit of its own, because the fallback is the caller's pool, which may be full of the statements that the
// caller wants to cancel. Concurrent callers can share a query, but only one that is sent after they have arrived, so none misses a REVOKE.
func (k *PermissionChecker) check(t backend.Target) permission {
	if t.Host == "" {
		return permission{}
	}
	found, err := k.query.Get(context.Background(), k.Dialer, t, queryPermission)
	if err != nil { // The caller tries again on a connection of its pool, and gets any error from there.
		return permission{}
	}
	return found
}

func queryPermission(ctx context.Context, conn *sideconn.Conn) (found permission, err error) {
	err = conn.Query(ctx, ownsql.Prologue+ownsql.CancelPermissionQuery, func(row [][]byte) error {
		found = readPermission(row)
		return nil
	})
	return found, err
}
