// Package top implements the terminal commands fencepost top, explain and console. It gets all its information about a process from that
// process's admin console.
package top

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"

	"fencepost/actors/admin/humanize"
)

// showTimeout bounds a SHOW, and commandTimeout bounds a command from the dashboard, such as PAUSE. A command that times out is cancelled,
// which undoes a PAUSE. Neither timeout applies to ExecAndPrint.
const showTimeout, commandTimeout = 8 * time.Second, 30 * time.Second

// row is one row of a console result, by column name. NULL is "".
type row map[string]string

// ConsoleClient is a session with the admin console. It is not safe for concurrent use.
type ConsoleClient struct {
	config  *pgconn.Config
	conn    *pgconn.PgConn
	notices []string // of the last request

	onNotice func(*pgconn.Notice)
}

// Connect logs in to the console of the process that config names. It takes ownership of config, and modifies it.
func Connect(ctx context.Context, config *pgconn.Config) (*ConsoleClient, error) {
	config.Database = "fencepost"
	config.RuntimeParams = map[string]string{"application_name": "fencepost top"}
	config.BuildContextWatcherHandler = func(c *pgconn.PgConn) ctxwatch.Handler {
		return &pgconn.CancelRequestContextWatcherHandler{Conn: c, DeadlineDelay: 2 * time.Second}
	}
	c := &ConsoleClient{config: config}
	c.onNotice = func(n *pgconn.Notice) { c.notices = append(c.notices, n.Message) }
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { c.onNotice(n) }
	_, err := c.queryWithReconnect(ctx, "SHOW VERSION")
	return c, err
}

// Close ends the session.
func (c *ConsoleClient) Close() { _ = c.conn.Close(context.Background()) }

// queryWithReconnect runs a query, and first reconnects if the connection is closed. Commands must use exec instead: a new connection may
// reach another process, where an id on the screen means another client.
func (c *ConsoleClient) queryWithReconnect(ctx context.Context, sql string) ([][]row, error) {
	ctx, cancel := context.WithTimeout(ctx, showTimeout)
	defer cancel()
	if c.conn == nil || c.conn.IsClosed() {
		conn, err := pgconn.ConnectConfig(ctx, c.config)
		if err != nil {
			return nil, err
		}
		c.conn = conn
	}
	return c.exec(ctx, sql)
}

// exec runs sql on the current connection, and returns the rows of each statement.
func (c *ConsoleClient) exec(ctx context.Context, sql string) ([][]row, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	c.notices = nil
	results, err := c.conn.Exec(ctx, sql).ReadAll()
	if err != nil {
		return nil, err
	}
	tables := make([][]row, max(len(results), strings.Count(sql, ";")+1))
	for i, r := range results {
		for _, values := range r.Rows {
			one := make(row, len(values))
			for k := range min(len(values), len(r.FieldDescriptions)) {
				one[r.FieldDescriptions[k].Name] = string(values[k])
			}
			tables[i] = append(tables[i], one)
		}
	}
	return tables, nil
}

// PrintExplanation prints the explanation of a shard, or of all shards if shard is "".
func (c *ConsoleClient) PrintExplanation(ctx context.Context, w io.Writer, shard string) error {
	tables, err := c.queryWithReconnect(ctx, "SHOW EXPLANATIONS")
	if err != nil {
		return errors.New(humanize.ReplaceUnprintableWithSpaces(err.Error()))
	}
	var names []string
	lines := formatExplanation(slices.DeleteFunc(tables[0], func(r row) bool {
		names = append(names, r["shard"])
		return shard != "" && r["shard"] != shard
	}), 80)
	if lines == nil {
		return errors.New("there is no such shard; this process has: " + humanize.ReplaceUnprintableWithSpaces(strings.Join(slices.Compact(names), ", ")))
	}
	_, err = fmt.Fprintln(w, strings.Join(lines[1:], "\n"))
	return err
}

func formatExplanation(rows []row, width int) (lines []string) {
	var last row
	for _, r := range rows {
		if r["shard"] != last["shard"] {
			lines, last = append(lines, "", "Shard "+humanize.ReplaceUnprintableWithSpaces(r["shard"])), nil
		}
		if r["topic"] != last["topic"] {
			lines = append(lines, "", humanize.ReplaceUnprintableWithSpaces(humanize.TopicHeading(r["topic"])))
		}
		indent := "  "
		if r["topic"] == "What to do" {
			indent = "  - "
		}
		for _, l := range humanize.WrapKeepingCommands(humanize.ReplaceUnprintableWithSpaces(r["text"]), width-len(indent)) {
			lines = append(lines, indent+l)
			indent = strings.Repeat(" ", len(indent))
		}
		last = r
	}
	return lines
}
