// Package writer has the client that writes all the time while a test or a soak run does something to the servers.
//
// Work is the life of such a client: it logs in, makes attempts, pauses, and logs in again when the connection is gone. A soak run
// gives it a Workload of its own. OutcomeAtAnyServer and OutcomeAtFencepost say what package ledger is told after an error.
//
// Client is the workload that repeats one transaction, which is all that most tests need. A Group runs several of them:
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
	Work(ctx, &repeater{Client: c, ctx: ctx, to: to})
}

// repeater is the Workload of a Client.
type repeater struct {
	Client
	ctx      context.Context // of the run
	to       Recorder
	attempts int

	// How long the present attempt has spent on its login and on its transaction.
	login, transaction time.Duration
}

// Login implements Workload.
func (r *repeater) Login() (*pgx.Conn, error) {
	ctx, cancel := r.limited()
	defer cancel()
	began := time.Now()
	conn, err := r.Connect(ctx)
	r.login = time.Since(began)
	if err != nil {
		r.fail(err, true)
	}
	return conn, err
}

// Attempt implements Workload.
func (r *repeater) Attempt(conn *pgx.Conn) error {
	ctx, cancel := r.limited()
	defer cancel()
	r.attempts++
	began := time.Now()
	port, err := r.Transaction(ctx, conn, r.Name, r.attempts)
	r.transaction = time.Since(began)
	if err == nil {
		r.to.Acknowledged(Ack{Who: r.Name, N: r.attempts, Port: port, Began: began, Login: r.login, At: time.Now()})
		return nil
	}
	r.fail(err, pgconn.SafeToRetry(err))
	if r.ReconnectsAfterError {
		HangUp(conn)
	}
	return err
}

// Next implements Workload.
func (r *repeater) Next(error) time.Time {
	pause := r.Pause(r.login + r.transaction)
	r.login, r.transaction = 0, 0
	return time.Now().Add(pause)
}

// limited returns a context with the part of Client.Limit that the login has left over.
func (r *repeater) limited() (context.Context, context.CancelFunc) {
	if r.Limit == 0 {
		return r.ctx, func() {}
	}
	return context.WithTimeout(context.WithoutCancel(r.ctx), r.Limit-r.login)
}

func (r *repeater) fail(err error, nothingLost bool) {
	interrupted := r.Limit == 0 && r.ctx.Err() != nil
	if !interrupted {
		r.to.Failed(newFailure(r.Name, err, nothingLost))
	}
}

func newFailure(who string, err error, nothingLost bool) Failure {
	f := Failure{Who: who, At: time.Now(), Err: err, Text: err.Error(), Reconnect: nothingLost}
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		f.Code = e.Code
		f.Text = strings.TrimSpace(e.Message + " " + e.Detail + " " + e.Hint)
	}
	return f
}
