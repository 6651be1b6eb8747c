package load

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/ledger"
	"fencepost/soak/rig/try"
)

func (d *driver) query() error {
	t := d.question()
	var got, db, user string
	if err := d.conn.QueryRow(d.ctx, "SELECT $1::text, current_database()::text, session_user::text", t).Scan(&got, &db, &user); err != nil {
		return err
	}
	return d.expect(data(got, db, user), data(d.whoValues(t)...))
}

func (d *driver) rows() (err error) {
	defer try.Catch(&err)
	t := d.question()
	n := 1 + d.rng.IntN(1000)
	rows := try.Get(d.conn.Query(d.ctx, "SELECT $1::text || i::text FROM generate_series(1, $2::int) i", t, n))
	got, i := "", 0
	try.Get(pgx.ForEachRow(rows, []any{&got}, func() error {
		i++
		return d.expect(got, t+strconv.Itoa(i))
	}))
	return d.expect(i, n)
}

func (d *driver) batch() (err error) {
	defer try.Catch(&err)
	t := d.question()
	n := 1 + d.rng.IntN(20)
	b := &pgx.Batch{}
	for i := range n {
		b.Queue("SELECT $1::text", fmt.Sprintf("%s %d", t, i))
	}
	res := d.conn.SendBatch(d.ctx, b)
	defer res.Close()
	for i := range n {
		var got string
		try.To(res.QueryRow().Scan(&got))
		try.To(d.expect(got, fmt.Sprintf("%s %d", t, i)))
	}
	return res.Close()
}

// failingBatch has an insert before the failure: it must not stay.
func (d *driver) failingBatch() error {
	k := d.r.book.Begin(d.db.index, d.id.client, 1)
	t := d.question()
	b := &pgx.Batch{}
	b.Queue(d.insertSQL(k.N, 1, 1, t))
	b.Queue("SELECT $1::text::int", t)
	err := d.conn.SendBatch(d.ctx, b).Close()
	return d.wanted(err, t, "22P02")
}

// wanted turns the error that was wanted into nil.
func (d *driver) wanted(err error, t, code string) error {
	switch pe, ok := errors.AsType[*pgconn.PgError](err); {
	case err == nil:
		return d.expect("no error", code)
	case !ok || pe.Code != code:
		return err
	case !strings.Contains(pe.Message, t):
		return d.expect(pe.Message, t)
	}
	return nil
}

func (d *driver) failing() error {
	t := d.question()
	sql, code := failures[d.rng.IntN(len(failures))](t)
	_, err := d.conn.Exec(d.ctx, sql)
	return d.wanted(err, t, code)
}

func (d *driver) transaction() (err error) {
	defer try.Catch(&err)
	k := d.r.book.Begin(d.db.index, d.id.client, 2)
	ctx := d.ctx
	tx := try.Get(d.conn.Begin(ctx))
	for p := 1; p <= 2; p++ {
		t := d.question()
		var got string
		if err := tx.QueryRow(ctx, d.insertSQL(k.N, p, 2, t)).Scan(&got); err != nil {
			tx.Rollback(ctx) //nolint:errcheck // the first error counts
			return err
		}
		try.To(d.expect(got, t))
		d.pause()
	}
	if d.rng.IntN(3) == 0 {
		return tx.Rollback(ctx)
	}
	d.r.book.Set(k, ledger.Unknown)
	err = tx.Commit(ctx)
	d.known(k, err)
	return err
}

func (d *driver) copyFrom() error {
	n := 1 + d.rng.IntN(200)
	k := d.r.book.Begin(d.db.index, d.id.client, n)
	t := d.question()
	d.r.book.Set(k, ledger.Unknown)
	got, err := d.conn.CopyFrom(d.ctx, pgx.Identifier{"ledger"}, []string{"client", "n", "part", "parts", "tag"},
		pgx.CopyFromSlice(n, func(i int) ([]any, error) { return []any{d.id.client, k.N, i + 1, n, t}, nil }))
	d.known(k, err)
	if err == nil {
		return d.expect(got, int64(n))
	}
	return err
}

// timeLimit gives a statement less time than it takes: pgx cancels it and ends the session.
func (d *driver) timeLimit() error {
	ctx, cancel := context.WithTimeout(d.ctx, time.Duration(5+d.rng.IntN(100))*time.Millisecond)
	defer cancel()
	_, err := d.conn.Exec(ctx, "SELECT pg_sleep(5)")
	switch {
	case err == nil:
		return d.expect("an answer", "the end of the time")
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return errLeft
	}
	return err
}

// notification waits for one that it sends itself.
func (d *driver) notification() (err error) {
	defer try.Catch(&err)
	ctx := d.ctx
	channel := "pgx " + d.id.name()
	payload := d.question()
	for _, sql := range []string{"LISTEN " + name(channel), "NOTIFY " + name(channel) + ", " + literal(payload)} {
		try.Get(d.conn.Exec(ctx, sql))
	}
	n := try.Get(d.conn.WaitForNotification(ctx))
	if n.Channel != channel || n.Payload != payload {
		return d.violate(foreignNotice, "notification on %q: %q, wanted %q: %q", n.Channel, n.Payload, channel, payload)
	}
	try.Get(d.conn.Exec(ctx, "UNLISTEN *"))
	return nil
}
