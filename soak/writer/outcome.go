package writer

import (
	"errors"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/ledger"
	"fencepost/soak/raw"
)

// The functions of this file say what the error of a request that may commit tells about its transaction. There are two, because
// a client may rely only on what the other side promises. Absent is the stricter verdict: the ledger then fails a run in which
// the transaction is found.

// undecided are the SQLSTATEs that leave a commit open even if the session goes on.
var undecided = []string{
	"08007", // transaction_resolution_unknown
	"08P01", // protocol_violation, which PgBouncer uses for all of its own errors
	"40003", // statement_completion_unknown
	"58000", // system_error
	"XX000", // internal_error
}

// notCommitted are the SQLSTATEs with which a pooler that ends a session promises that nothing unanswered has committed
// (docs/errors.md).
var notCommitted = []string{"25P03", "25P04", "53300", "57014", "57P01", "57P03", "57P05"}

// OutcomeAtAnyServer is the rule for a client that may be connected to Fencepost, to another pooler or to PostgreSQL itself.
// sessionGoesOn says that ReadyForQuery has followed the error.
func OutcomeAtAnyServer(err error, sessionGoesOn bool) ledger.Outcome {
	if err == nil {
		return ledger.Present
	}
	e, answered := errors.AsType[*pgconn.PgError](err)
	if !answered {
		return ledger.Unknown
	}
	if sessionGoesOn {
		if slices.Contains(undecided, e.Code) {
			return ledger.Unknown
		}
		return ledger.Absent
	}
	// PostgreSQL promises nothing when it ends a session: its 57P01 may follow a commit. Its errors name their source file,
	// and a pooler's own errors do not.
	fromPooler := e.File == ""
	if fromPooler && slices.Contains(notCommitted, e.Code) {
		return ledger.Absent
	}
	return ledger.Unknown
}

// OutcomeAtFencepost is the rule for a client that is known to be connected to Fencepost. The error is one of pgx or of
// package raw.
func OutcomeAtFencepost(err error) ledger.Outcome {
	if err == nil {
		return ledger.Present
	}
	e := raw.ServerError(err)
	switch {
	case e == nil, e.Code == "08007":
		return ledger.Unknown
	case e.Code == "08006": // Fencepost has lost the server connection before it sent the write
		return ledger.Absent
	case e.RolledBack(), e.Severity == "ERROR":
		return ledger.Absent
	}
	return ledger.Unknown
}
