package backend

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/ownsql"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
)

// ConnectQuery is the connect_query of a pool. Safe for any goroutine.
//
// Fencepost resets settings between clients, which would undo the query's SET. So the settings that the query leaves also go into
// the startup packet, where a RESET leads back to them. The pool's first connection learns them and logs in a second time.
type ConnectQuery struct {
	SQL      string
	settings atomic.Pointer[map[string]string]
	// searchPath is the path of the pool's shared connections. The query needs it to find its objects on a connection that has logged in
	// with a client's path.
	searchPath atomic.Pointer[string]
}

// dial logs in with the settings that the query left last time, and once more if it leaves others now.
func (q *ConnectQuery) dial(t Target, login func(Target) (*Login, error)) (*Login, error) {
	if t.hasClientsSearchPath() && q.searchPath.Load() == nil {
		shared := t
		shared.ClientSettings = state.Settings{}
		l, err := q.dial(shared, login)
		if err != nil {
			return nil, err
		}
		l.terminate()
	}
	with := func(settings map[string]string) Target {
		c := t
		c.Params = map[string]string{}
		maps.Copy(c.Params, t.Params)
		maps.Copy(c.Params, settings)
		return c
	}
	var known map[string]string
	if p := q.settings.Load(); p != nil {
		known = *p
	}
	l, err := login(with(known))
	if err == nil && l.left != nil && !maps.Equal(l.left, known) { // nil: the query failed, and the known settings stay
		left := l.left
		q.settings.Store(&left)
		l.terminate()
		l, err = login(with(left))
	}
	if err != nil {
		q.settings.Store(nil) // they may be the cause
	}
	return l, err
}

// names reports whether the text of the query sets a setting. q may be nil.
func (q *ConnectQuery) names(setting string) bool {
	if q == nil {
		return false
	}
	r := sqltext.Analyze([]byte(q.SQL), nil).Session
	return r != nil && slices.Contains(r.SettingNames, setting)
}

// run runs the query and returns the settings that it left.
func (q *ConnectQuery) run(ctx context.Context, c *pgconn.PgConn, t Target) (map[string]string, error) {
	query := q.SQL
	if path := q.searchPath.Load(); path != nil && t.hasClientsSearchPath() {
		var sql strings.Builder
		state.SetConfig(&sql, "search_path", *path, true)
		query = "SELECT " + sql.String() + ";" + query
	}
	query = liftClientsRestrictions(ctx, c, t.ClientSettings) + query
	if t.Params["role"] != "" { // the query has the login's rights each time; its failure brings the role back
		query = "SET ROLE NONE;" + query
	}
	if err := c.Exec(ctx, query).Close(); err != nil {
		return nil, fmt.Errorf("connect_query: %w", err)
	}
	rows, err := queryRows(ctx, c, q.settingsQuery(true))
	if lacksPrivilege(err) {
		rows, err = queryRows(ctx, c, q.settingsQuery(false))
	}
	if err != nil {
		return nil, fmt.Errorf("settings of connect_query: %w", err)
	}
	left := map[string]string{}
	for _, row := range rows {
		if len(row) == 2 && row[1] != nil {
			left[string(row[0])] = string(row[1])
		}
		if len(row) == 1 && !t.hasClientsSearchPath() {
			q.searchPath.Store(new(string(row[0])))
		}
	}
	return left, nil
}

// settingsQuery returns the name and the value of each setting that the query has left. Unless the role may list the server's settings,
// these are the ones that its text names. A last row has only the search_path.
func (q *ConnectQuery) settingsQuery(mayList bool) string {
	var sql strings.Builder
	sql.WriteString(ownsql.SetReadCommitted + ";") // any other setting of ours would show up in the answer
	sql.WriteString("SELECT n, pg_catalog.current_setting(n, true) FROM (SELECT 'role' WHERE current_user OPERATOR(pg_catalog.<>) session_user")
	if mayList {
		sql.WriteString(" UNION SELECT name FROM pg_catalog.pg_show_all_settings() WHERE source OPERATOR(pg_catalog.=) 'session'")
	}
	if r := sqltext.Analyze([]byte(q.SQL), nil).Session; r != nil {
		for _, name := range r.SettingNames {
			isListed := mayList && !strings.Contains(name, ".") // the server does not list an application's own
			if !isListed && name != "role" {
				sql.WriteString(" UNION SELECT ")
				state.Quote(&sql, name)
			}
		}
	}
	sql.WriteString(") s(n) WHERE n OPERATOR(pg_catalog.<>) ALL ('{transaction_isolation,transaction_read_only,transaction_deferrable}')")
	sql.WriteString(";SELECT pg_catalog.current_setting('search_path')")
	return sql.String()
}
