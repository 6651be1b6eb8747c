package pools

import (
	"context"
	"database/sql"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
)

// This file has the two applications in Go, which run in this process.

const (
	selectItem = "SELECT name FROM item WHERE id = $1"
	insertRow  = "INSERT INTO ledger (client, n) VALUES ($1, $2)"
)

type pgxPool struct {
	*pgxpool.Pool
	config Config
}

func openPgxpool(c Config) (Pool, error) {
	config, err := pgxpool.ParseConfig(c.pgxURL())
	if err != nil {
		return nil, err
	}
	config.BeforeConnect = c.beforeConnect
	if c.Configured {
		config.MaxConnLifetime = c.Lifetime // pool_max_conn_lifetime in a connection string
	}
	pool, err := pgxpool.NewWithConfig(context.Background(), config)
	return pgxPool{pool, c}, err
}

func (p pgxPool) Serve(ctx context.Context, r Request) (err error) {
	defer try.Catch(&err)
	conn := try.Get(p.Acquire(ctx))
	defer conn.Release()
	try.To(poll.For(ctx, p.config.WorkTime))
	var name string
	switch r.Action {
	case Read:
		try.To(conn.QueryRow(ctx, selectItem, r.Client).Scan(&name))
	case Write:
		try.Get(conn.Exec(ctx, insertRow, r.Client, r.N))
	case Transaction:
		tx := try.Get(conn.Begin(ctx))
		defer tx.Rollback(ctx) //nolint:errcheck // The first error is the one that counts.
		try.To(tx.QueryRow(ctx, selectItem, r.Client).Scan(&name))
		try.Get(tx.Exec(ctx, insertRow, r.Client, r.N))
		try.To(tx.Commit(ctx))
	case Slow:
		try.Get(conn.Exec(ctx, p.config.SlowSQL))
	case SlowTransaction:
		tx := try.Get(conn.Begin(ctx))
		defer tx.Rollback(ctx) //nolint:errcheck // The first error is the one that counts.
		try.Get(tx.Exec(ctx, p.config.SlowSQL))
		try.To(tx.Commit(ctx))
	}
	return nil
}

type sqlPool struct {
	db     *sql.DB
	config Config
}

func openDatabaseSQL(c Config) (Pool, error) {
	config, err := pgx.ParseConfig(c.pgxURL())
	if err != nil {
		return nil, err
	}
	db := stdlib.OpenDB(*config, stdlib.OptionBeforeConnect(c.beforeConnect))
	if c.Configured {
		db.SetConnMaxLifetime(c.Lifetime)
	}
	return sqlPool{db, c}, nil
}

func (p sqlPool) Serve(ctx context.Context, r Request) (err error) {
	defer try.Catch(&err)
	conn := try.Get(p.db.Conn(ctx))
	defer conn.Close()
	try.To(poll.For(ctx, p.config.WorkTime))
	var name string
	switch r.Action {
	case Read:
		try.To(conn.QueryRowContext(ctx, selectItem, r.Client).Scan(&name))
	case Write:
		try.Get(conn.ExecContext(ctx, insertRow, r.Client, r.N))
	case Transaction:
		tx := try.Get(conn.BeginTx(ctx, nil))
		defer tx.Rollback() //nolint:errcheck // The first error is the one that counts.
		try.To(tx.QueryRowContext(ctx, selectItem, r.Client).Scan(&name))
		try.Get(tx.ExecContext(ctx, insertRow, r.Client, r.N))
		try.To(tx.Commit())
	case Health:
		try.Get(conn.ExecContext(ctx, "SELECT 1"))
	case Slow:
		try.Get(conn.ExecContext(ctx, p.config.SlowSQL))
	case SlowTransaction:
		tx := try.Get(conn.BeginTx(ctx, nil))
		defer tx.Rollback() //nolint:errcheck // The first error is the one that counts.
		try.Get(tx.ExecContext(ctx, p.config.SlowSQL))
		try.To(tx.Commit())
	}
	return nil
}

func (p sqlPool) Close() { p.db.Close() }
