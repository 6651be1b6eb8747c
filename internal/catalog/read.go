package catalog

import (
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
)

// Connection leads to a server, and is outside a transaction. It may have any settings and any role, and Read leaves it as it was.
type Connection interface {
	// Query sends one simple Query, and calls row for each row of each statement. NULL is nil, and the columns are valid only during
	// the call. If row returns an error, Query returns that at once, and the connection cannot be used any more.
	Query(sql string, row func(columns [][]byte) error) error
}

// Options say what Read is to find, and how much memory it may take.
type Options struct {
	// ForReads asks also for what a Chooser needs.
	ForReads bool
	// MaxBytes bounds the memory of the catalog. 0 is no limit.
	MaxBytes int64
}

// ErrTooLarge says that a catalog does not fit into Options.MaxBytes.
var ErrTooLarge = errors.New("the catalog does not fit into max_catalog_bytes")

// Read returns the catalog of a database. last is the result of the previous Read, or nil, and is itself returned if nothing has changed.
// serverTime is how long the server has worked, by its own clock. Read blocks, so it must not be called on an event loop.
func Read(server Connection, last *Catalog, o Options) (c *Catalog, serverTime time.Duration, err error) {
	look, sql := Begin(last)
	if o.ForReads {
		look, sql = BeginForReads(last)
	}
	for sql != "" {
		var answers []byte
		err := server.Query(sql, func(columns [][]byte) (err error) {
			if o.MaxBytes > 0 && int64(len(answers)) > o.MaxBytes {
				return ErrTooLarge
			}
			answers, err = (&pgproto3.DataRow{Values: columns}).Encode(answers)
			return err
		})
		if err != nil {
			return nil, look.Cost(), fmt.Errorf("%w: %w", ErrLook, err)
		}
		if sql, err = look.Answered(answers); err != nil {
			return nil, look.Cost(), err
		}
	}
	return look.Build(), look.Cost(), nil
}

// Bytes estimates the memory that the catalog keeps. It is 0 for a nil Catalog.
func (c *Catalog) Bytes() int64 {
	if c == nil {
		return 0
	}
	const perEntry = 256
	return perEntry * int64(1+len(c.codes)+len(c.names.values))
}
