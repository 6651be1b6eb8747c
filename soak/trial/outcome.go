package trial

import (
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// SQLSTATEs (manual, appendix A).
const (
	resolutionUnknown     = "08007"
	protocolViolation     = "08P01" // all of PgBouncer's own errors
	featureNotSupported   = "0A000"
	undefinedSchema       = "3F000"
	completionUnknown     = "40003"
	insufficientPrivilege = "42501"
	undefinedTable        = "42P01"
	lockNotAvailable      = "55P03"
	queryCanceled         = "57014"
	systemError           = "58000"
	internalError         = "XX000"
)

// notCommitted are the codes with which a pooler that ends a session promises that nothing unanswered has committed (docs/errors.md).
var notCommitted = []string{"25P03", "25P04", "53300", queryCanceled, "57P01", "57P03", "57P05"}

// refusal reports whether the error of a request that may commit says that it has not. With goesOn, ReadyForQuery has followed.
//
// When a session ends, PostgreSQL promises nothing: its 57P01 may follow a commit. Its errors name their source file, and a pooler's own
// do not.
func refusal(err error, goesOn bool) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	switch {
	case !ok:
		return false
	case goesOn:
		return !slices.Contains([]string{resolutionUnknown, completionUnknown, protocolViolation, systemError, internalError}, e.Code)
	}
	return e.File == "" && slices.Contains(notCommitted, e.Code)
}

// youngRequest is the age up to which a cancel cannot be a time limit's: prepare has seen a statement run that long. A pooler enforces
// its limit by a cancel request, so the error's text does not tell the two apart.
const youngRequest = 500 * time.Millisecond
