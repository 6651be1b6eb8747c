package trial

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/ledger"
	"fencepost/soak/writer"
)

// prepare makes sure that every member leads to the primary of one database, and makes the schema there. What is wrong before the first
// client has run is a mistake in the URLs or a fleet that is not ready, and no broken promise.
func (r *run) prepare(ctx context.Context) error {
	if err := r.visit(ctx, r.members, r.examine); err != nil {
		return err
	}
	if err := r.visit(ctx, r.members[:1], r.create); err != nil {
		return err
	}
	return r.visit(ctx, r.members, func(ctx context.Context, m *member, conn *pgconn.PgConn) error {
		_, _, err := onPrimary(ctx, conn, "INSERT INTO "+r.schema.table()+" SELECT 0, 0, 0 WHERE false")
		if hasCode(err, undefinedTable, undefinedSchema, insufficientPrivilege) {
			return fmt.Errorf("%w; all URLs must lead to the same database of the same cluster, as the same user", m.failed("find the ledger", err))
		} else if err != nil {
			return m.failed("find the ledger", err)
		}
		return nil
	})
}

// visit does something at each member at once, in a session of its own.
func (r *run) visit(ctx context.Context, members []*member, do func(context.Context, *member, *pgconn.PgConn) error) error {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout+youngRequest)
	defer cancel()
	errs := make([]error, len(members))
	var visits sync.WaitGroup
	for i, m := range members {
		visits.Go(func() {
			conn, err := m.connect(ctx, r.schema.name)
			if err != nil {
				errs[i] = m.failed("log in", err)
				return
			}
			defer writer.HangUp(conn)
			errs[i] = do(ctx, m, conn)
		})
	}
	visits.Wait()
	return errors.Join(errs...)
}

// examine finds out what the clients may expect of a member.
func (r *run) examine(ctx context.Context, m *member, conn *pgconn.PgConn) error {
	if _, _, err := onPrimary(ctx, conn, ""); errors.Is(err, errStandby) {
		return fmt.Errorf("%s leads to a standby. Name a database that takes writes; for bare servers, list them all in one URL with target_session_attrs=read-write", m.name)
	} else if err != nil {
		return m.failed("find the primary", err)
	}
	// Either question may cost the session.
	refuses := func(sql string, codes ...string) (refused bool, _ error) {
		err := r.visit(ctx, []*member{m}, func(ctx context.Context, _ *member, conn *pgconn.PgConn) error {
			_, err := conn.Exec(ctx, sql).ReadAll()
			if err == nil && conn.TxStatus() != 'I' {
				_, err = conn.Exec(ctx, "ROLLBACK").ReadAll()
			}
			if refused = hasCode(err, codes...); err != nil && !refused {
				return m.failed(sql, err)
			}
			return nil
		})
		return refused, err
	}
	writer.HangUp(conn) // a pool in session mode may have no second connection
	var blocks, limit error
	m.noBlocks, blocks = refuses("BEGIN", featureNotSupported, protocolViolation)
	m.hasty, limit = refuses(fmt.Sprintf("SELECT pg_sleep(%g)", youngRequest.Seconds()), queryCanceled, protocolViolation, resolutionUnknown)
	return errors.Join(blocks, limit)
}

func (r *run) create(ctx context.Context, m *member, conn *pgconn.PgConn) error {
	_, err := conn.Exec(ctx, r.schema.create()).ReadAll()
	outcome := writer.OutcomeAtAnyServer(err, !conn.IsClosed())
	r.schema.begun = outcome != ledger.Absent
	r.schema.surely = outcome == ledger.Present
	if hasCode(err, insufficientPrivilege) {
		return fmt.Errorf("%w; the user needs GRANT CREATE ON DATABASE", m.failed("create the schema", err))
	} else if err != nil {
		return m.failed("create the schema", err)
	}
	return nil
}
