// Package ownquery runs a query with parameters on a connection of Fencepost's own, under the settings of package ownsql.
package ownquery

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/ownsql"
	"fencepost/internal/wire"
)

// Query is one statement.
type Query struct {
	SQL  string
	Args [][]byte // in text format
	// Settings are further SET LOCAL statements to run before it.
	Settings []string
}

// Run runs q in a READ COMMITTED transaction of its own, in one round trip, and blocks until that has ended or ctx has. It calls row for
// each row; the values are valid until row returns. After an error the connection is either idle or closed.
func Run(ctx context.Context, conn *pgconn.PgConn, q Query, row func(values [][]byte)) error {
	var batch pgconn.Batch
	for _, sql := range slices.Concat([]string{"BEGIN ISOLATION LEVEL READ COMMITTED"}, ownsql.LimitStatements(), q.Settings) {
		batch.ExecParams(sql, nil, nil, nil, nil)
	}
	batch.ExecParams(q.SQL, q.Args, nil, nil, nil)
	batch.ExecParams("COMMIT", nil, nil, nil, nil)

	results := conn.ExecBatch(ctx, &batch)
	for results.NextResult() {
		rows := results.ResultReader()
		for rows.NextRow() {
			row(rows.Values())
		}
		_, _ = rows.Close() // results.Close returns the same error
	}
	err := results.Close()
	if !conn.IsClosed() && conn.TxStatus() != wire.TxIdle {
		rollBack(ctx, conn)
	}
	return err
}

// rollBack ends a failed transaction, or else the connection.
func rollBack(ctx context.Context, conn *pgconn.PgConn) {
	if err := conn.Exec(ctx, "ROLLBACK").Close(); err != nil {
		_ = conn.Close(ctx) // the socket is closed even if this fails
	}
}
