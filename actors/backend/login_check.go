package backend

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/auth"
	"fencepost/internal/pgerr"
)

// limitsAfterAuthentication are the server's routines that check a connection limit only after the user has been authenticated. A role whose
// pool fills its CONNECTION LIMIT gets no better answer.
var limitsAfterAuthentication = []string{"InitializeSessionUserId", "InitPostgres", "CheckMyDatabase"}

// CheckLogin logs in to a server and disconnects. It blocks for t.Timeout at most. Both results are zero if the server has not decided
// about the login, because it is full or absent.
func CheckLogin(ctx context.Context, d Dialer, t Target) (isAccepted bool, refusal *pgerr.Error) {
	if t.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, t.Timeout)
		defer cancel()
	}
	login, err := d.Dial(ctx, t)
	if err == nil {
		login.terminate()
		return true, nil
	}
	if said, ok := errors.AsType[*pgconn.PgError](err); ok && said.Code == pgerr.TooManyConnections {
		return slices.Contains(limitsAfterAuthentication, said.Routine), nil
	}
	e, _ := loginError(err)
	hasNoToken := errors.As(err, new(*auth.UnavailableError))
	if hasNoToken || !pgerr.LoginDenied(e.Code) && !pgerr.RaisedInPLpgSQL(e.Code) { // A login trigger can refuse a login too.
		return false, nil
	}
	return false, e.Fatal()
}
