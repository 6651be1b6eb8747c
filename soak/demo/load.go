package demo

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/try"
	clients "fencepost/soak/writer"
)

func (o *Options) readers() int { return max(1, o.Clients/4) }
func (o *Options) writers() int { return max(1, o.Clients-o.readers()) }

// url leads to a member or to PgBouncer, which before 1.21 has no named statements in transaction mode.
func url(port int) string {
	return fmt.Sprintf("host=127.0.0.1 port=%d user=%s password=%s dbname=app sslmode=disable default_query_exec_mode=exec", port, user, password)
}

func setUp(ctx context.Context, port int) error {
	c, err := pgx.Connect(ctx, url(port))
	if err != nil {
		return fmt.Errorf("connect through Fencepost: %w", err)
	}
	defer c.Close(context.WithoutCancel(ctx))
	_, err = c.Exec(ctx, `CREATE TABLE accounts (id int PRIMARY KEY, balance bigint NOT NULL);
		INSERT INTO accounts SELECT i, 1000 FROM generate_series(1, 100) i`)
	return err
}

// client works, again and again with a pause, and reconnects when its connection is gone.
func (s *stage) client(ctx context.Context, k kind, i int) {
	work := s.transfer
	if k == reader {
		work = s.look
	}
	entry := s.port(i)
	if k == bounced {
		entry = s.bouncer.port
	}
	client := clients.Client{
		Name:    fmt.Sprint(k, i),
		Connect: clients.To(url(entry)),
		Transaction: func(ctx context.Context, c *pgx.Conn, _ string, n int) (int, error) {
			return work(ctx, c, i+n) // clients begin at different accounts
		},
		Pause: func(time.Duration) time.Duration { return 50 * time.Millisecond },
	}
	client.Run(ctx, counter{s.tally, k})
}

// counter enters the outcomes of one kind of client in the tally. It keeps no list, since a demo may run for days.
type counter struct {
	tally *tally
	kind  kind
}

// Acknowledged implements the Recorder of soak/writer.
func (c counter) Acknowledged(a clients.Ack) {
	c.tally.done(c.kind, a.Who, a.Port, a.Began.Add(-a.Login))
}

// Failed implements the Recorder of soak/writer.
func (c counter) Failed(f clients.Failure) { c.tally.failed(c.kind, inShort(f.Err)) }

// inShort is the server's SQLSTATE and words, or the kind of the failure.
func inShort(err error) string {
	var e *pgconn.PgError
	if errors.As(err, &e) {
		return fmt.Sprintf("%s (%s)", e.Code, e.Message)
	}
	if _, connecting := errors.AsType[*pgconn.ConnectError](err); connecting {
		return "a failed connect"
	}
	return "a broken connection"
}

// transfer moves money between two accounts.
func (s *stage) transfer(ctx context.Context, c *pgx.Conn, n int) (port int, err error) {
	from, to := 1+n*7%100, 1+n*13%100
	if from > to {
		from, to = to, from // one order of locking: no deadlocks
	}
	err = pgx.BeginFunc(ctx, c, func(tx pgx.Tx) error {
		if err := tx.QueryRow(ctx, "SELECT inet_server_port()").Scan(&port); err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, "UPDATE accounts SET balance = balance - 1 WHERE id = $1", from); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, "UPDATE accounts SET balance = balance + 1 WHERE id = $1", to)
		return err
	})
	return port, err
}

// look reads an account, on whichever server.
func (s *stage) look(ctx context.Context, c *pgx.Conn, n int) (port int, err error) {
	var balance int64
	return 0, c.QueryRow(ctx, "SELECT balance FROM accounts WHERE id = $1", 1+n%100).Scan(&balance)
}

// checkSum fails if a transfer was done by half.
func checkSum(port int) (err error) {
	defer try.Catch(&err)
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	c := try.Get(pgx.Connect(ctx, url(port)))
	defer c.Close(ctx)
	var sum int
	try.To(c.QueryRow(ctx, "SELECT sum(balance) FROM accounts").Scan(&sum))
	if sum != 100*1000 {
		return fmt.Errorf("the balances add up to %d instead of %d", sum, 100*1000)
	}
	return nil
}
