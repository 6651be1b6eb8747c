// Package top is the console in a terminal: fencepost top, explain and console. It knows a process by its console alone.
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

	"fencepost/actors/admin/prose"
)

// How long a SHOW may take, and a command such as PAUSE, which is cancelled and so undone then.
const showLimit, commandLimit = 8 * time.Second, 30 * time.Second

// row is one of the console's, by column; NULL is "".
type row map[string]string

// Console is a session with a console, for one goroutine at a time.
type Console struct {
	config  *pgconn.Config
	conn    *pgconn.PgConn
	notices []string // of the last request

	onNotice func(*pgconn.Notice)
}

// Connect logs in to the console of the process that config names, which it then owns.
func Connect(ctx context.Context, config *pgconn.Config) (*Console, error) {
	config.Database, config.RuntimeParams = "fencepost", map[string]string{"application_name": "fencepost top"}
	config.BuildContextWatcherHandler = func(c *pgconn.PgConn) ctxwatch.Handler {
		return &pgconn.CancelRequestContextWatcherHandler{Conn: c, DeadlineDelay: 2 * time.Second}
	}
	c := &Console{config: config}
	c.onNotice = func(n *pgconn.Notice) { c.notices = append(c.notices, n.Message) }
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { c.onNotice(n) }
	_, err := c.show(ctx, "SHOW VERSION")
	return c, err
}

// Close ends the session.
func (c *Console) Close() { _ = c.conn.Close(context.Background()) }

// show connects anew where needed. Commands never do: an id on the screen means another client in another process.
func (c *Console) show(ctx context.Context, sql string) ([][]row, error) {
	ctx, cancel := context.WithTimeout(ctx, showLimit)
	defer cancel()
	if c.conn == nil || c.conn.IsClosed() {
		conn, err := pgconn.ConnectConfig(ctx, c.config)
		if err != nil {
			return nil, err
		}
		c.conn = conn
	}
	return c.run(ctx, sql)
}

// run returns the rows of each statement.
func (c *Console) run(ctx context.Context, sql string) ([][]row, error) {
	ctx, cancel := context.WithTimeout(ctx, commandLimit)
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

// Explain prints the explanation of a shard, or of all for "".
func (c *Console) Explain(ctx context.Context, w io.Writer, shard string) error {
	tables, err := c.show(ctx, "SHOW EXPLANATIONS")
	if err != nil {
		return errors.New(prose.Printable(err.Error()))
	}
	var names []string
	lines := explanation(slices.DeleteFunc(tables[0], func(r row) bool {
		names = append(names, r["shard"])
		return shard != "" && r["shard"] != shard
	}), 80)
	if lines == nil {
		return errors.New("there is no such shard; this process has: " + prose.Printable(strings.Join(slices.Compact(names), ", ")))
	}
	_, err = fmt.Fprintln(w, strings.Join(lines[1:], "\n"))
	return err
}

func explanation(rows []row, width int) (lines []string) {
	var last row
	for _, r := range rows {
		if r["shard"] != last["shard"] {
			lines, last = append(lines, "", "Shard "+prose.Printable(r["shard"])), nil
		}
		if r["topic"] != last["topic"] {
			lines = append(lines, "", prose.Printable(prose.Heading(r["topic"])))
		}
		indent := "  "
		if r["topic"] == "What to do" {
			indent = "  - "
		}
		for _, l := range prose.WrapAdvice(prose.Printable(r["text"]), width-len(indent)) {
			lines = append(lines, indent+l)
			indent = strings.Repeat(" ", len(indent))
		}
		last = r
	}
	return lines
}
