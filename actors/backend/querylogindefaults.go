package backend

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/catalog"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/state"
)

// queryLoginCatalog asks a new connection which identity, defaults and login triggers apply to its login. The query has several parts. If
// the server refuses one part, the result still contains the others. An error is then returned only if the last part has failed, which is
// the one about login triggers.
func queryLoginCatalog(ctx context.Context, c *pgconn.PgConn) (catalog.LoginState, error) {
	sent := time.Now()
	rows, err := queryLoginRows(ctx, c)
	trip := catalog.RoundTrip{Sent: sent, Answered: time.Now()}
	login := catalog.ParseLoginState(rows, trip)
	if c.IsClosed() || !login.CanRecheck() {
		return login, err
	}
	canCheckDblink := login.HasDblink && tryDblinkCheck(ctx, c)
	more, moreErr := queryUncheckedSources(ctx, c, &login.HiddenStateSources, canCheckDblink)
	if c.IsClosed() {
		return login, cmp.Or(moreErr, pgconn.ErrConnClosed)
	}
	login = catalog.ParseLoginState(append(rows, more...), trip)
	login.CanCheckDblink = canCheckDblink
	return login, err
}

// tryDblinkCheck reports whether the user can run the statements that ask for dblink's connections. They need several privileges, and PL/pgSQL.
func tryDblinkCheck(ctx context.Context, c *pgconn.PgConn) bool {
	rows, err := queryRows(ctx, c, ownsql.Prologue+strings.Join(state.DblinkStatements, ";"))
	return err == nil && !slices.ContainsFunc(rows, state.ShowsUncheckableSession)
}

// queryUncheckedSources asks whether the user can open the remote sessions that Fencepost could neither find nor close. A query that the
// server refuses adds no row. The error is that of the last query.
func queryUncheckedSources(ctx context.Context, c *pgconn.PgConn, known *catalog.HiddenStateSources, canCheckDblink bool) (rows [][][]byte, err error) {
	var queries []string
	if !known.KnowsExtensions() || known.HasFDW && !known.CanDisconnectFDW {
		queries = append(queries, catalog.UserMappingQuery)
	}
	if !known.KnowsExtensions() || known.HasDblink && !canCheckDblink {
		queries = append(queries, catalog.DblinkUsableQuery)
	}
	for _, sql := range queries {
		var more [][][]byte
		more, err = queryRows(ctx, c, sql)
		rows = append(rows, more...)
	}
	return rows, err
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
