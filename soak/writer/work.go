package writer

import (
	"context"
	"time"

	"fencepost/soak/rig/poll"
)

// Conn is a connection of the driver: a *pgx.Conn or a *pgconn.PgConn.
type Conn interface {
	comparable
	IsClosed() bool
	Close(context.Context) error
}

// Workload is what one client does. It sets its own time limits and records its own results. Work calls all of its methods
// from one goroutine.
type Workload[C Conn] interface {
	// Login opens a connection.
	Login() (C, error)
	// Attempt runs one transaction on the connection that Login returned last. To give that connection up, it calls HangUp.
	Attempt(conn C) error
	// Next returns the time of the next attempt. Its argument is the error of the login or of the attempt that has just ended.
	Next(err error) time.Time
}

// Work makes one attempt after the other until ctx ends, and logs in whenever the client has no open connection. It does not
// interrupt an attempt that is under way. It closes the connection before it returns.
func Work[C Conn](ctx context.Context, w Workload[C]) {
	var conn C
	defer func() { HangUp(conn) }()
	for ctx.Err() == nil {
		var err error
		if !IsOpen(conn) {
			conn, err = w.Login()
		}
		if err == nil {
			err = w.Attempt(conn)
		}
		poll.At(w.Next(err), ctx.Done())
	}
}

// IsOpen reports whether there is a connection, and the driver has not closed it.
func IsOpen[C Conn](conn C) bool {
	var none C
	return conn != none && !conn.IsClosed()
}

// hangUpLimit bounds the sending of Terminate to a server that does not read.
const hangUpLimit = time.Second

// HangUp closes a connection, which may be nil or closed already.
func HangUp[C Conn](conn C) {
	if !IsOpen(conn) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), hangUpLimit)
	defer cancel()
	conn.Close(ctx) //nolint:errcheck // the socket is closed in any case
}
