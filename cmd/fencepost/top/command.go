package top

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/pgerr"
	"fencepost/internal/safetext"
)

// Send runs a command, and prints its results to out and its notices to notices. It blocks until the command is over, which for PAUSE
// or SWITCHOVER can take long. The end of ctx cancels the command. The error is safe to print.
func (c *Console) Send(ctx context.Context, out, notices io.Writer, command string) error {
	c.onNotice = func(n *pgconn.Notice) { fmt.Fprintln(notices, tell((*pgconn.PgError)(n))) }
	results := c.conn.Exec(ctx, command)
	var printErr error
	for results.NextResult() {
		printErr = errors.Join(printErr, printResult(out, results.ResultReader()))
	}
	err := results.Close()
	if err == nil || hasShutDown(command, err) {
		return printErr
	}
	if refusal, ok := errors.AsType[*pgconn.PgError](err); ok {
		return errors.New(tell(refusal))
	}
	return errors.New(safetext.Line(err.Error()))
}

// hasShutDown reports whether the error is the success of a plain SHUTDOWN, which ends the session instead of answering.
func hasShutDown(command string, err error) bool {
	refusal, wasRefused := errors.AsType[*pgconn.PgError](err)
	hasEnded := errors.Is(err, io.ErrUnexpectedEOF) || wasRefused && refusal.Code == pgerr.AdminShutdown
	return hasEnded && strings.EqualFold(strings.Trim(command, "; \t\n"), "SHUTDOWN")
}

// printResult prints rows as a table, and otherwise the command's tag. NULL is empty.
func printResult(out io.Writer, result *pgconn.ResultReader) error {
	table := tabwriter.NewWriter(out, 0, 0, 1, ' ', 0)
	var names []string
	for _, field := range result.FieldDescriptions() {
		names = append(names, safetext.Line(field.Name))
	}
	if names != nil {
		fmt.Fprintln(table, strings.Join(names, "\t| "))
	}
	for result.NextRow() {
		var cells []string
		for _, value := range result.Values() {
			cells = append(cells, safetext.Line(string(value)))
		}
		fmt.Fprintln(table, strings.Join(cells, "\t| "))
	}
	// The reader of all results repeats an error.
	if tag, err := result.Close(); err == nil && names == nil {
		fmt.Fprintln(table, safetext.Line(tag.String()))
	}
	return table.Flush()
}

// tell words an error or a notice. A detail keeps its lines, because that of SHOW HELP has many.
func tell(e *pgconn.PgError) string {
	text := safetext.Line(e.Message)
	if e.Detail != "" {
		text += "\nDETAIL: " + safetext.Lines(e.Detail)
	}
	if e.Hint != "" {
		text += "\nHINT: " + safetext.Line(e.Hint)
	}
	return text
}
