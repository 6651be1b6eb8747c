package ledger

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// Table creates the table for transactions that write one row each. It has no key, so that a row that is written twice is
// there twice.
const Table = "CREATE TABLE ledger (client int NOT NULL, n bigint NOT NULL)"

// TableQuery is the query with which Found.Read reads Table.
const TableQuery = "SELECT client, n, count(*), 1 FROM ledger GROUP BY client, n"

// Found is what the databases hold of each transaction. It has no entry for a transaction without rows.
type Found map[Key]Rows

// Read adds the transactions of one place. The query returns a row for each transaction, with the client, the number of the
// transaction, Rows.Count and Rows.Of.
func (f Found) Read(ctx context.Context, conn *pgx.Conn, place int, query string) error {
	result, err := conn.Query(ctx, query)
	if err != nil {
		return fmt.Errorf("query the table: %w", err)
	}
	key := Key{Place: place}
	var rows Rows
	_, err = pgx.ForEachRow(result, []any{&key.Client, &key.N, &rows.Count, &rows.Of}, func() error {
		f[key] = rows
		return nil
	})
	return err
}
