package writer

import (
	"fmt"
	"io"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/ledger"
	"fencepost/soak/raw"
)

func TestOutcomeAtAnyServer(t *testing.T) {
	for _, c := range []struct {
		name          string
		err           error
		sessionGoesOn bool
		want          ledger.Outcome
	}{
		{"an acknowledgement", nil, true, ledger.Present},
		{"no answer", io.ErrUnexpectedEOF, false, ledger.Unknown},
		{"an ordinary error", &pgconn.PgError{Code: "25006", File: "utility.c"}, true, ledger.Absent},
		{"an error that says it is unknown", &pgconn.PgError{Code: "08007"}, true, ledger.Unknown},
		{"an error of PgBouncer", &pgconn.PgError{Code: "08P01"}, true, ledger.Unknown},
		{"a pooler ends the session", &pgconn.PgError{Code: "57P01"}, false, ledger.Absent},
		{"a pooler ends the session without a promise", &pgconn.PgError{Code: "08006"}, false, ledger.Unknown},
		{"PostgreSQL ends the session", &pgconn.PgError{Code: "57P01", File: "postgres.c"}, false, ledger.Unknown},
	} {
		if got := OutcomeAtAnyServer(c.err, c.sessionGoesOn); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

func TestOutcomeAtFencepostIsTheSameForBothDrivers(t *testing.T) {
	for _, c := range []struct {
		said raw.Error
		want ledger.Outcome
	}{
		{raw.Error{Severity: "ERROR", Code: "53300"}, ledger.Absent},
		{raw.Error{Severity: "ERROR", Code: "08007"}, ledger.Unknown},
		{raw.Error{Severity: "FATAL", Code: "08006"}, ledger.Absent},
		{raw.Error{Severity: "FATAL", Code: "57P01", Message: "the transaction was lost"}, ledger.Absent},
		{raw.Error{Severity: "FATAL", Code: "57P01", Message: "terminating connection due to administrator command"}, ledger.Unknown},
	} {
		ofPgx := fmt.Errorf("commit: %w", &pgconn.PgError{Severity: c.said.Severity, Code: c.said.Code, Message: c.said.Message})
		ofRaw := &raw.Lost{Said: &c.said, Err: io.EOF}
		for _, err := range []error{ofPgx, ofRaw} {
			if got := OutcomeAtFencepost(err); got != c.want {
				t.Errorf("%v: %s, want %s", err, got, c.want)
			}
		}
	}
	for _, err := range []error{io.EOF, &raw.Lost{Err: io.EOF}, raw.ErrLate} {
		if got := OutcomeAtFencepost(err); got != ledger.Unknown {
			t.Errorf("%v: %s, want unknown", err, got)
		}
	}
	if got := OutcomeAtFencepost(nil); got != ledger.Present {
		t.Errorf("an acknowledgement: %s, want present", got)
	}
}
