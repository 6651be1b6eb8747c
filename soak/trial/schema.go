package trial

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/poll"
	"fencepost/soak/trial/report"
	"fencepost/soak/writer"
)

// schema holds the ledger, and is all that a soak changes.
type schema struct {
	name   string
	begun  bool // its CREATE was sent and not refused
	surely bool // … and acknowledged
}

func (s schema) table() string { return s.name + ".ledger" }

// create makes a ledger without a key, so that a row written twice is there twice, and without autovacuum, whose lock would stand in
// the way of awaitWriters.
func (s schema) create() string {
	return fmt.Sprintf("CREATE SCHEMA %s; CREATE TABLE %s (client int NOT NULL, n bigint NOT NULL, part int NOT NULL) WITH (autovacuum_enabled = false); "+
		"CREATE INDEX ON %[2]s (client, n)", s.name, s.table())
}

// awaitWriters returns when no transaction that has written to the ledger is left. One whose commit waits for a standby still holds its lock.
func (s schema) awaitWriters() string {
	return "SET LOCAL lock_timeout = '1s'; LOCK TABLE " + s.table() + " IN SHARE MODE"
}

// drop has no CASCADE, which would take along what others have built on the ledger.
func (s schema) drop() string {
	return fmt.Sprintf("DROP TABLE IF EXISTS %s; DROP SCHEMA IF EXISTS %s", s.table(), s.name)
}

// whoSQL asks a server what it is: whether it is a standby, its address, and what tells it from others and from its own next start.
const whoSQL = `SELECT pg_is_in_recovery(), coalesce(host(inet_server_addr()), 'local') || ':' || current_setting('port'), ` +
	`extract(epoch FROM pg_postmaster_start_time())`

// server is an answer to whoSQL.
type server struct {
	standby bool
	addr    string
	started string
}

// serverOf reads the first result as an answer to whoSQL; false: it is none.
func serverOf(results []*pgconn.Result) (server, bool) {
	if len(results) == 0 || len(results[0].Rows) != 1 || len(results[0].Rows[0]) != 3 {
		return server{}, false
	}
	row := results[0].Rows[0]
	standby := string(row[0])
	return server{standby == "t", report.Printable(string(row[1])), string(row[2])}, standby == "t" || standby == "f"
}

var errStandby = errors.New("it leads to a standby")

// onPrimary runs statements in one transaction behind whoSQL, so that it is known who answered them; the results are theirs alone. The server
// may be known in spite of an error, and is zero otherwise.
func onPrimary(ctx context.Context, conn *pgconn.PgConn, sql string) (server, []*pgconn.Result, error) {
	results, err := conn.Exec(ctx, whoSQL+"; "+sql).ReadAll()
	s, ok := serverOf(results)
	switch {
	case ok && s.standby:
		return server{}, nil, errStandby
	case ok:
		return s, results[1:], err
	case err == nil:
		err = errors.New("the result does not belong to the query")
	}
	return server{}, nil, err
}

// hurried is how long the removal may take once the user has asked twice.
const hurried = 3 * time.Second

// remove drops the schema, if there may be one, on every primary that a member leads to. Its error says what to run instead.
func (r *run) remove(hurry context.Context) error {
	if !r.schema.begun {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), r.Settle)
	defer cancel()
	defer context.AfterFunc(hurry, func() { time.AfterFunc(hurried, cancel) })()
	// The commit does not wait for a synchronous standby, which the failovers may have used up.
	sql := "SET LOCAL lock_timeout = '1s'; SET LOCAL synchronous_commit = local; "
	if !r.schema.surely {
		sql += "CREATE SCHEMA IF NOT EXISTS " + r.schema.name + "; " // waits for a CREATE that still runs, which DROP would not see
	}
	var why error
	err := poll.Until(ctx, retryEvery, func() (bool, error) {
		primaries, absent := r.reach(ctx)
		var failed []error
		for _, p := range primaries {
			if _, _, err := onPrimary(ctx, p.conn, sql+r.schema.drop()); err != nil {
				failed = append(failed, p.member.failed("DROP", err))
			}
			writer.HangUp(p.conn)
		}
		if len(primaries) == 0 {
			failed = absent
		}
		if why == nil || ctx.Err() == nil {
			why = errors.Join(failed...)
		}
		return len(failed) == 0, nil
	})
	if err != nil {
		return fmt.Errorf("the schema %s may be left behind (%s). Run this on the primary: %s", r.schema.name, oneLine(why), r.schema.drop())
	}
	return nil
}

func oneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }
