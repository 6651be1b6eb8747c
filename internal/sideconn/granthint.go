package sideconn

import (
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
)

// WithGrantHint adds the necessary GRANT to err, if err says that a server has denied a function that sql calls. The hint is stored in the
// server's error, which clients get, and appended to the error text, which is logged. Any other error is returned as it is.
func WithGrantHint(err error, sql string) error {
	refusal, refused := errors.AsType[*pgconn.PgError](err)
	if !refused || refusal.Code != pgerr.InsufficientPrivilege {
		return err
	}
	function := ownsql.DeniedFunction(sql, refusal.Message)
	if function == "" {
		return err
	}
	refusal.Hint = ownsql.GrantHint(function)
	return fmt.Errorf("%w. %s", err, refusal.Hint)
}
