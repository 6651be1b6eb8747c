package fresh

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/writer"
)

// session is a connection with one prepared statement. Its requests return their only row, all numbers; nil for any other answer.
type session struct {
	conn *pgconn.PgConn
	url  string
}

const statement = "s"

// open connects, unless the session is there and in order, and gives the next request its time limit. A deadline costs less than a context.
func (s *session) open(url, first, sql string) (err error) {
	if s.conn != nil && (s.url != url || s.conn.IsClosed() || s.conn.TxStatus() != 'I') {
		s.close()
	}
	if s.conn == nil {
		ctx, cancel := context.WithTimeout(context.Background(), answerLimit)
		defer cancel()
		if s.conn, err = pgconn.Connect(ctx, url); err != nil {
			return err
		}
		if s.url = url; first != "" {
			err = s.conn.Exec(ctx, first).Close()
		}
		if err == nil {
			_, err = s.conn.Prepare(ctx, statement, sql, nil)
		}
		if err != nil {
			s.close()
			return err
		}
	}
	return s.conn.Conn().SetDeadline(time.Now().Add(answerLimit))
}

func (s *session) close() {
	writer.HangUp(s.conn)
	s.conn = nil
}

func (s *session) simple(sql string) ([]int64, error) {
	results, err := s.conn.Exec(context.Background(), sql).ReadAll()
	if err != nil || len(results) != 1 {
		return nil, err
	}
	return numbers(results[0])
}

func (s *session) unnamed(sql string, args ...int64) ([]int64, error) {
	return numbers(s.conn.ExecParams(context.Background(), sql, texts(args), nil, nil, nil).Read())
}

func (s *session) prepared(args ...int64) ([]int64, error) {
	return numbers(s.conn.ExecPrepared(context.Background(), statement, texts(args), nil, nil).Read())
}

func (s *session) inBlock(args ...int64) ([]int64, error) {
	if _, err := s.simple("BEGIN READ ONLY"); err != nil {
		return nil, err
	}
	row, err := s.prepared(args...)
	_, end := s.simple("COMMIT")
	return row, errors.Join(err, end)
}

func texts(args []int64) (all [][]byte) {
	for _, a := range args {
		all = append(all, strconv.AppendInt(nil, a, 10))
	}
	return all
}

func numbers(r *pgconn.Result) (row []int64, _ error) {
	if r.Err != nil || len(r.Rows) != 1 {
		return nil, r.Err
	}
	for _, text := range r.Rows[0] {
		n, err := strconv.ParseInt(string(text), 10, 64)
		if err != nil {
			return nil, nil //nolint:nilerr // a wrong answer, which the caller reports, and no failure
		}
		row = append(row, n)
	}
	return row, nil
}
