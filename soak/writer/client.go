// Package writer has the client that writes all the time while a test or a soak run does something to the servers.
//
//	var writers writer.Group
//	writers.Start(writer.Client{Name: "c1", Connect: writer.To(url), Transaction: writer.Insert, Pause: writer.Every(pace), Limit: limit})
//	defer writers.End()
//	err := writers.Await(ctx, newPrimary.Port, promoted)
package writer

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
)

// Client runs one transaction again and again on one connection, and connects again when the connection is gone.
type Client struct {
	Name        string // unique among the clients of a run
	Connect     func(context.Context) (*pgx.Conn, error)
	Transaction Transaction
	// Pause returns how long to wait after an attempt that took the given time.
	Pause func(took time.Duration) time.Duration
	// Limit bounds a login and a transaction together. The client finishes its transaction when the run ends, because an
	// interrupted one would look like a failure. With 0 there is no bound, and the end of the run interrupts the transaction,
	// which is then not recorded.
	Limit time.Duration
	// ReconnectsAfterError makes the client give up even a connection that is still usable.
	ReconnectsAfterError bool
}

// Transaction runs attempt number n, from 1, of the client with the given name. It returns the port of the server that committed.
type Transaction func(ctx context.Context, conn *pgx.Conn, name string, n int) (port int, err error)

// Ack is a transaction that was acknowledged.
type Ack struct {
	Who   string        // the client's name
	N     int           // the number of the attempt
	Port  int           // of the server
	Began time.Time     // when the transaction began, after the login
	Login time.Duration // how long the login before it took; 0 on a connection that was open
	At    time.Time
}

// Failure is an error that a client saw.
type Failure struct {
	Who  string
	At   time.Time
	Err  error  // nil if the client is another program
	Code string // SQLSTATE; "" if the connection ended, or was not made
	Text string
	// Reconnect is set if the session was between two transactions, or did not exist yet, so that nothing is lost.
	Reconnect bool
}

// Recorder is told the outcome of each attempt, on the client's goroutine.
type Recorder interface {
	Acknowledged(Ack)
	Failed(Failure)
}

// Table creates the table that Insert writes to.
const Table = "CREATE TABLE written (who text, n bigint, PRIMARY KEY (who, n))"

// Insert is the Transaction that adds one row to Table, in a statement that commits by itself.
func Insert(ctx context.Context, conn *pgx.Conn, name string, n int) (port int, err error) {
	err = conn.QueryRow(ctx, "INSERT INTO written VALUES ($1, $2) RETURNING inet_server_port()", name, n).Scan(&port)
	return port, err
}

// To returns a Client.Connect for a connection string.
func To(url string) func(context.Context) (*pgx.Conn, error) {
	return func(ctx context.Context) (*pgx.Conn, error) { return pgx.Connect(ctx, url) }
}

// Every returns a Client.Pause that starts one attempt per period, or fewer if attempts take longer.
func Every(period time.Duration) func(time.Duration) time.Duration {
	return func(took time.Duration) time.Duration { return period - took }
}

// Run works until ctx ends, and closes the client's connection.
func (c Client) Run(ctx context.Context, to Recorder) {
	s := session{Client: c}
	defer s.disconnect()
	for ctx.Err() == nil {
		began := time.Now()
		s.attempt(ctx, to)
		poll.At(time.Now().Add(c.Pause(time.Since(began))), ctx.Done())
	}
}

// session is a client at work.
type session struct {
	Client
	conn     *pgx.Conn // nil before the first login, and after one that failed
	attempts int
}

func (s *session) attempt(ctx context.Context, to Recorder) {
	if s.Limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), s.Limit)
		defer cancel()
	}
	fail := func(err error, nothingLost bool) {
		if interrupted := s.Limit == 0 && ctx.Err() != nil; !interrupted {
			to.Failed(newFailure(s.Name, err, nothingLost))
		}
	}
	var login time.Duration
	if s.conn == nil || s.conn.IsClosed() {
		connecting := time.Now()
		var err error
		s.conn, err = s.Connect(ctx)
		if err != nil {
			fail(err, true)
			return
		}
		login = time.Since(connecting)
	}
	s.attempts++
	began := time.Now()
	port, err := s.Transaction(ctx, s.conn, s.Name, s.attempts)
	if err == nil {
		to.Acknowledged(Ack{Who: s.Name, N: s.attempts, Port: port, Began: began, Login: login, At: time.Now()})
		return
	}
	fail(err, pgconn.SafeToRetry(err))
	if s.ReconnectsAfterError {
		s.disconnect()
	}
}

func (s *session) disconnect() {
	pgcluster.HangUp(s.conn)
	s.conn = nil
}

func newFailure(who string, err error, nothingLost bool) Failure {
	f := Failure{Who: who, At: time.Now(), Err: err, Text: err.Error(), Reconnect: nothingLost}
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		f.Code = e.Code
		f.Text = strings.TrimSpace(e.Message + " " + e.Detail + " " + e.Hint)
	}
	return f
}
