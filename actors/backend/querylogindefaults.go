package backend

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
)

// queryLoginCatalog asks a new connection which identity, defaults and login triggers apply to its login. The query has several parts. If
// the server refuses one part, the result still contains the others. An error is then returned only if the last part has failed, which is
// the one about login triggers.
func queryLoginCatalog(ctx context.Context, c *pgconn.PgConn) (catalog.LoginState, error) {
	sent := time.Now()
	rows, err := queryLoginRows(ctx, c)
	trip := catalog.RoundTrip{Sent: sent, Answered: time.Now()}
	login := catalog.ParseLoginState(rows, trip)
	if err != nil || !login.HasFDW || login.CanDisconnectFDW {
		return login, err
	}
	more, err := queryRows(ctx, c, catalog.UserMappingQuery)
	if c.IsClosed() {
		return login, err
	}
	return catalog.ParseLoginState(append(rows, more...), trip), nil // If the server refused the query, the user is assumed to have a user mapping.
}

func queryLoginRows(ctx context.Context, c *pgconn.PgConn) ([][][]byte, error) {
	rows, err := queryRows(ctx, c, catalog.LoginStateQuery)
	refusal, refused := errors.AsType[*pgconn.PgError](err)
	refusesAPart := refused && (len(rows) > 0 || refusal.Code == pgerr.InsufficientPrivilege)
	if !refusesAPart || c.IsClosed() {
		return rows, err
	}
	answered := min(len(rows), len(catalog.LoginStateQueryParts)-1)
	for _, sql := range catalog.LoginStateQueryParts[answered+1:] {
		var more [][][]byte
		more, err = queryRows(ctx, c, sql)
		rows = append(rows, more...)
	}
	return rows, err
}
