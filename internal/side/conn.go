// Package side has the side connections: server connections on which a goroutine runs blocking queries of Fencepost's own, outside
// the pools and the event loops (docs/dev/decisions/0070-own-queries-ignore-defaults.md).
//
// The package has no time limit of its own. A query waits until its context ends. Then pgconn gives the connection up in the background:
// it cancels the query, so that processes do not pile up on a server, and closes the socket.
//
// The package also has the login to a server (Login), which monitors and pools use too.
package side

import (
	"context"
	"io"
	"net"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/guard"
	"fencepost/internal/ownsql"
	"fencepost/internal/wire"
)

// maxMessageBytes bounds one message of the server, unless LimitMessages is called. The longest ones have the source of a function.
const maxMessageBytes = 64 << 20

// Conn is a side connection. Only one goroutine may use it at a time.
type Conn struct {
	pg *pgconn.PgConn
	// closeLimit bounds the wait for the socket to take a Terminate message.
	closeLimit time.Duration
	lost       error
	// isNotified says that a notification has come since AwaitNotification last returned.
	isNotified bool
}

// Session is a connection that is logged in and idle.
type Session struct {
	Socket net.Conn
	Key    wire.CancelKey
	// DialForCancel connects to the same server, with TLS if Socket has it. If it fails, no cancel is sent.
	DialForCancel func(context.Context) (net.Conn, error)
	// Timeout is server_connect_timeout. It bounds Close; 0 is no limit.
	Timeout time.Duration
}

// Adopt takes over a session. It closes the socket if it fails.
func Adopt(s Session) (*Conn, error) {
	cfg, err := blankConfig()
	if err != nil {
		s.Socket.Close()
		return nil, err
	}
	cfg.MaxProtocolMessageBodyLen = maxMessageBytes
	cfg.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) { return s.DialForCancel(ctx) }
	pg, err := pgconn.Construct(&pgconn.HijackedConn{
		Conn:              s.Socket,
		PID:               s.Key.PID,
		SecretKey:         s.Key.Secret,
		ParameterStatuses: map[string]string{},
		TxStatus:          wire.TxIdle,
		Config:            cfg,
	})
	if err != nil {
		s.Socket.Close()
		return nil, err
	}
	return &Conn{pg: pg, closeLimit: s.Timeout}, nil
}

// Connect logs in to a server that belongs to no shard, and that a libpq URL describes. It blocks for timeout at most, which also
// bounds Close. It changes cfg.
func Connect(ctx context.Context, cfg *pgconn.Config, timeout time.Duration) (*Conn, error) {
	c := &Conn{closeLimit: timeout}
	cfg.OnNotification = func(*pgconn.PgConn, *pgconn.Notification) { c.isNotified = true }
	cfg.LookupFunc = skipLookup
	ctx, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	var err error
	c.pg, err = pgconn.ConnectConfig(ctx, cfg)
	if err != nil {
		return nil, err
	}
	settings := ownsql.Prologue + ownsql.SessionSettings(c.PID())
	if err := c.Query(ctx, settings, nil); err != nil {
		c.Close()
		return nil, WithGrantHint(err, settings)
	}
	return c, nil
}

// PID is the process that the server has named at login.
func (c *Conn) PID() uint32 { return c.pg.PID() }

// LimitMessages makes a message of more than maxBytes end the connection.
func (c *Conn) LimitMessages(maxBytes int) { c.pg.Frontend().SetMaxBodyLen(maxBytes) }

// RowFunc gets each row of each statement. NULL is nil, and the columns are valid until it returns. If it returns an error, the
// query returns that at once and the connection is closed, because the rest of the answer may have any length. nil ignores the rows.
type RowFunc = func(columns [][]byte) error

// Query sends sql as one simple Query. It blocks until the server has answered, or until ctx ends. An error of the server is a
// *pgconn.PgError.
func (c *Conn) Query(ctx context.Context, sql string, row RowFunc) error {
	return c.read(c.pg.Exec(ctx, sql), row)
}

// Statement is one statement with parameters.
type Statement struct {
	SQL  string
	Args [][]byte // in text format
	// Settings are SET LOCAL statements to run before it, beside those of package ownsql.
	Settings []string
}

// Run is Query for a Statement, which gets a READ COMMITTED transaction of its own. It takes one round trip. After an error the
// connection is either idle or closed.
func (c *Conn) Run(ctx context.Context, s Statement, row RowFunc) error {
	var batch pgconn.Batch
	for _, sql := range slices.Concat([]string{"BEGIN ISOLATION LEVEL READ COMMITTED"}, ownsql.LimitStatements(), s.Settings) {
		batch.ExecParams(sql, nil, nil, nil, nil)
	}
	batch.ExecParams(s.SQL, s.Args, nil, nil, nil)
	batch.ExecParams("COMMIT", nil, nil, nil, nil)

	err := c.read(c.pg.ExecBatch(ctx, &batch), row)
	isInTransaction := !c.IsClosed() && c.pg.TxStatus() != wire.TxIdle
	if isInTransaction && c.Query(ctx, "ROLLBACK", nil) != nil {
		c.Close()
	}
	return err
}

func (c *Conn) read(results *pgconn.MultiResultReader, row RowFunc) error {
	for row != nil && results.NextResult() {
		rows := results.ResultReader()
		for rows.NextRow() {
			if err := row(rows.Values()); err != nil {
				c.Close()
				return err
			}
		}
		_, _ = rows.Close() // results.Close returns the same error
	}
	err := results.Close()
	if c.IsClosed() && c.lost == nil {
		c.lost = err
	}
	return err
}

// AwaitNotification returns at a notification, which may have come during an earlier query, or after limit. It fails if ctx or the
// connection ends first. It works only on a connection that Connect has made.
func (c *Conn) AwaitNotification(ctx context.Context, limit time.Duration) (err error) {
	limited, stop := context.WithTimeout(ctx, limit)
	defer stop()
	if !c.isNotified {
		err = c.pg.WaitForNotification(limited)
	}
	c.isNotified = false
	if limited.Err() != nil {
		return ctx.Err()
	}
	return err
}

// IsClosed reports whether the connection has ended, for whatever reason.
func (c *Conn) IsClosed() bool { return c.pg.IsClosed() }

// Lost returns the error of the query during which the connection has broken or was given up, or nil.
func (c *Conn) Lost() error { return c.lost }

// Close says goodbye, which spares the server a line in its log, and closes the socket. It may be called more than once.
func (c *Conn) Close() {
	ctx := context.TODO() // With Background, pgconn would go on watching the context of an unfinished query.
	if c.closeLimit > 0 {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, c.closeLimit)
		defer stop()
	}
	_ = c.pg.Close(ctx) // The socket is closed even if this fails.
}

// CloseAndWait is Close, but blocks until the server has closed its end, or until ctx ends. Until then the server's process counts
// against its limits on connections.
func (c *Conn) CloseAndWait(ctx context.Context) {
	session, err := c.pg.Hijack()
	if err != nil { // It is closed already.
		return
	}
	defer session.Conn.Close()
	defer guard.AfterDone(ctx, guard.LogOnly, func() { session.Conn.Close() })()
	if _, err := session.Conn.Write(wire.AppendTerminate(nil)); err == nil {
		_, _ = io.Copy(io.Discard, session.Conn)
	}
}
