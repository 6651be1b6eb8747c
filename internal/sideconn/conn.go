// Package sideconn provides side connections: server connections on which a goroutine runs Fencepost's blocking internal queries, outside
// the pools and the event loops (docs/dev/decisions/0070-own-queries-ignore-defaults.md).
//
// The package sets no time limit on queries. A query waits until its context ends. Then pgconn abandons the connection in the background:
// it cancels the query, so that processes do not pile up on a server, and closes the socket.
//
// The package also implements the login to a server (LoginConfig), which monitors and pools use too.
package sideconn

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

// maxMessageBytes bounds one message from the server on a connection from Adopt, unless SetMaxMessageSize is called. The longest messages
// contain the source of a function.
const maxMessageBytes = 64 << 20

// Conn is a side connection: a server connection on which Fencepost runs its own queries with blocking calls. Only one goroutine may use it
// at a time.
type Conn struct {
	pg *pgconn.PgConn
	// closeTimeout bounds how long Close waits to write the Terminate message.
	closeTimeout time.Duration
	lostErr      error
	// hasNotification says that a notification has come since AwaitNotification last returned.
	hasNotification bool
}

// LoggedInSocket is a connection that is logged in and idle.
type LoggedInSocket struct {
	Socket    net.Conn
	CancelKey wire.CancelKey
	// DialForCancel connects to the same server, with TLS if Socket has it. If it fails, no cancel is sent.
	DialForCancel func(context.Context) (net.Conn, error)
	// Timeout is server_connect_timeout. It bounds Close; 0 is no limit.
	Timeout time.Duration
}

// Adopt makes a Conn of a socket that is already logged in. If Adopt fails, it closes the socket.
func Adopt(s LoggedInSocket) (*Conn, error) {
	cfg, err := blankConfig()
	if err != nil {
		s.Socket.Close()
		return nil, err
	}
	cfg.MaxProtocolMessageBodyLen = maxMessageBytes
	cfg.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) { return s.DialForCancel(ctx) }
	pg, err := pgconn.Construct(&pgconn.HijackedConn{
		Conn:              s.Socket,
		PID:               s.CancelKey.PID,
		SecretKey:         s.CancelKey.Secret,
		ParameterStatuses: map[string]string{},
		TxStatus:          wire.TxIdle,
		Config:            cfg,
	})
	if err != nil {
		s.Socket.Close()
		return nil, err
	}
	return &Conn{pg: pg, closeTimeout: s.Timeout}, nil
}

// Connect logs in to a server that belongs to no shard and that a libpq URL describes, and sets up the session for Fencepost's queries.
// timeout bounds both steps together, and later bounds Close. Connect modifies cfg.
func Connect(ctx context.Context, cfg *pgconn.Config, timeout time.Duration) (*Conn, error) {
	c := &Conn{closeTimeout: timeout}
	cfg.OnNotification = func(*pgconn.PgConn, *pgconn.Notification) { c.hasNotification = true }
	cfg.LookupFunc = skipLookup
	ctx, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	var err error
	c.pg, err = pgconn.ConnectConfig(ctx, cfg)
	if err != nil {
		return nil, err
	}
	settings := ownsql.Prologue + ownsql.SessionSetupQuery(c.PID())
	if err := c.Query(ctx, settings, nil); err != nil {
		c.Close()
		return nil, WithGrantHint(err, settings)
	}
	return c, nil
}

// PID returns the process ID that the server reported at login.
func (c *Conn) PID() uint32 { return c.pg.PID() }

// SetMaxMessageSize makes a message of more than maxBytes end the connection.
func (c *Conn) SetMaxMessageSize(maxBytes int) { c.pg.Frontend().SetMaxBodyLen(maxBytes) }

// RowFunc is called for each row of each statement. A NULL column is nil, and the columns are valid only during the call. If the function
// returns an error, the query returns that error at once. The connection is then closed, because the rest of the answer may have any
// length. A nil RowFunc ignores the rows.
type RowFunc = func(columns [][]byte) error

// Query sends sql as one simple Query. It blocks until the server has answered, or until ctx ends. An error of the server is a
// *pgconn.PgError.
func (c *Conn) Query(ctx context.Context, sql string, row RowFunc) error {
	return c.readResults(c.pg.Exec(ctx, sql), row)
}

// Statement is one statement with parameters.
type Statement struct {
	SQL  string
	Args [][]byte // in text format
	// Settings are SET LOCAL statements to run before SQL, in addition to ownsql.DisableTimeoutsStatements.
	Settings []string
}

// RunInTransaction is like Query, but runs a Statement in a READ COMMITTED transaction of its own. It takes one round trip. After an error
// the connection is either idle or closed.
func (c *Conn) RunInTransaction(ctx context.Context, s Statement, row RowFunc) error {
	var batch pgconn.Batch
	for _, sql := range slices.Concat([]string{"BEGIN ISOLATION LEVEL READ COMMITTED"}, ownsql.DisableTimeoutsStatements(), s.Settings) {
		batch.ExecParams(sql, nil, nil, nil, nil)
	}
	batch.ExecParams(s.SQL, s.Args, nil, nil, nil)
	batch.ExecParams("COMMIT", nil, nil, nil, nil)

	err := c.readResults(c.pg.ExecBatch(ctx, &batch), row)
	isInTransaction := !c.IsClosed() && c.pg.TxStatus() != wire.TxIdle
	if isInTransaction && c.Query(ctx, "ROLLBACK", nil) != nil {
		c.Close()
	}
	return err
}

func (c *Conn) readResults(results *pgconn.MultiResultReader, row RowFunc) error {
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
	if c.IsClosed() && c.lostErr == nil {
		c.lostErr = err
	}
	return err
}

// AwaitNotification blocks until a notification arrives or limit has passed, and returns nil in both cases. A notification that arrived
// during an earlier query counts too. It returns an error if ctx or the connection ends first. It works only on a connection from Connect.
func (c *Conn) AwaitNotification(ctx context.Context, limit time.Duration) (err error) {
	limited, stop := context.WithTimeout(ctx, limit)
	defer stop()
	if !c.hasNotification {
		err = c.pg.WaitForNotification(limited)
	}
	c.hasNotification = false
	if limited.Err() != nil {
		return ctx.Err()
	}
	return err
}

// IsClosed reports whether the connection has ended, for whatever reason.
func (c *Conn) IsClosed() bool { return c.pg.IsClosed() }

// DisconnectError returns the error of the query during which the connection broke or was abandoned, or nil if there was no such query.
func (c *Conn) DisconnectError() error { return c.lostErr }

// Close sends Terminate, which spares the server a line in its log, and closes the socket. It may be called more than once.
func (c *Conn) Close() {
	ctx := context.TODO() // With Background, pgconn would go on watching the context of an unfinished query.
	if c.closeTimeout > 0 {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, c.closeTimeout)
		defer stop()
	}
	_ = c.pg.Close(ctx) // The socket is closed even if this fails.
}

// CloseAndWait is like Close, but blocks until the server has closed its end or ctx ends. Until the server closes its end, the server
// process still counts against the server's connection limits.
func (c *Conn) CloseAndWait(ctx context.Context) {
	session, err := c.pg.Hijack()
	if err != nil { // It is closed already.
		return
	}
	defer session.Conn.Close()
	defer guard.AfterContextDone(ctx, guard.LogOnly, func() { session.Conn.Close() })()
	if _, err := session.Conn.Write(wire.AppendTerminate(nil)); err == nil {
		_, _ = io.Copy(io.Discard, session.Conn)
	}
}
