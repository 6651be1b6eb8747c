package raw

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"syscall"

	"github.com/jackc/pgx/v5/pgconn"
)

// Words in the place of a SQLSTATE for what is no server's error.
const (
	CodeTimeout  = "timeout"   // the client's own patience was over
	CodeRefused  = "refused"   // connection refused
	CodeLost     = "lost"      // the connection ended without a word
	CodeNoWriter = "no writer" // the driver found no host that takes writes
	CodeCut      = "cut"       // the run's end
	CodeOther    = "other"     // see the text
)

// textLimit is how many bytes of an error's text are kept.
const textLimit = 300

// Describe is the code and the text of an error of the driver.
func Describe(err error) (code, message string) {
	message = strings.ReplaceAll(err.Error(), "\n", " ")
	message = message[:min(len(message), textLimit)]
	var server *pgconn.PgError
	var network net.Error
	switch {
	case errors.Is(err, pgconn.ErrReadOnlyConnection):
		return CodeNoWriter, message
	case errors.As(err, &server):
		return server.Code, message
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded), errors.As(err, &network) && network.Timeout():
		return CodeTimeout, message
	case errors.Is(err, syscall.ECONNREFUSED):
		return CodeRefused, message
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE),
		errors.Is(err, net.ErrClosed), errors.Is(err, pgconn.ErrConnClosed):
		return CodeLost, message
	}
	return CodeOther, message
}

// ServerError returns the ErrorResponse behind an error of pgx or of this package, and nil if there was none.
func ServerError(err error) *Error {
	if lost, ok := errors.AsType[*Lost](err); ok {
		return lost.Said
	}
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return &Error{Severity: e.Severity, Code: e.Code, Message: e.Message, Detail: e.Detail, Hint: e.Hint}
	}
	return nil
}
