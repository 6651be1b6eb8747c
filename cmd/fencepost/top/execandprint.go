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

// ExecAndPrint runs a command, and prints its results to out and its notices to notices. It blocks until the command is over, which for
// PAUSE or SWITCHOVER can take long. Cancelling ctx cancels the command. The error is sanitized, and so is safe to print.
func (c *ConsoleClient) ExecAndPrint(ctx context.Context, out, notices io.Writer, command string) error {
	c.onNotice = func(n *pgconn.Notice) { fmt.Fprintln(notices, formatPgError((*pgconn.PgError)(n))) }
	results := c.conn.Exec(ctx, command)
	var printErr error
	for results.NextResult() {
		printErr = errors.Join(printErr, printResult(out, results.ResultReader()))
	}
	err := results.Close()
	if err == nil || isSuccessfulShutdown(command, err) {
		return printErr
	}
	if refusal, ok := errors.AsType[*pgconn.PgError](err); ok {
		return errors.New(formatPgError(refusal))
	}
	return errors.New(safetext.SanitizeLine(err.Error()))
}

// isSuccessfulShutdown reports whether err only shows that a plain SHUTDOWN has succeeded. That command ends the session instead of
// answering.
func isSuccessfulShutdown(command string, err error) bool {
	refusal, wasRefused := errors.AsType[*pgconn.PgError](err)
	hasEnded := errors.Is(err, io.ErrUnexpectedEOF) || wasRefused && refusal.Code == pgerr.AdminShutdown
	return hasEnded && strings.EqualFold(strings.Trim(command, "; \t\n"), "SHUTDOWN")
}

// printResult prints a result's rows as a table, or the command tag if the result has no columns. NULL is printed as an empty cell.
func printResult(out io.Writer, result *pgconn.ResultReader) error {
	table := tabwriter.NewWriter(out, 0, 0, 1, ' ', 0)
	var names []string
	for _, field := range result.FieldDescriptions() {
		names = append(names, safetext.SanitizeLine(field.Name))
	}
	if names != nil {
		fmt.Fprintln(table, strings.Join(names, "\t| "))
	}
	for result.NextRow() {
		var cells []string
		for _, value := range result.Values() {
			cells = append(cells, safetext.SanitizeLine(string(value)))
		}
		fmt.Fprintln(table, strings.Join(cells, "\t| "))
	}
	// An error is ignored here, because the caller gets it again from the MultiResultReader.
	if tag, err := result.Close(); err == nil && names == nil {
		fmt.Fprintln(table, safetext.SanitizeLine(tag.String()))
	}
	return table.Flush()
}

// formatPgError formats an error or a notice for the terminal. The detail keeps its line breaks, because the detail of SHOW HELP has many
// lines.
func formatPgError(e *pgconn.PgError) string {
	text := safetext.SanitizeLine(e.Message)
	if e.Detail != "" {
		text += "\nDETAIL: " + safetext.SanitizeLines(e.Detail)
	}
	if e.Hint != "" {
		text += "\nHINT: " + safetext.SanitizeLine(e.Hint)
	}
	return text
}
