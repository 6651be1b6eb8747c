package introspect

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/auth"
	"fencepost/internal/pgerr"
)

func TestOutcomeOfALoginIgnoresNames(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		err  error
		want string
	}{
		{&pgconn.PgError{Code: pgerr.InvalidAuthorization, Message: "connection requires a valid client certificate"}, "identity"},
		{&pgconn.PgError{Code: pgerr.InvalidAuthorization, Message: "kein pg_hba.conf-Eintrag"}, "pg_hba.conf"},
		{&pgconn.PgError{Code: pgerr.InvalidPassword}, "password"},
		{&pgconn.PgError{Code: pgerr.InvalidCatalogName}, "name"},
		{&pgconn.PgError{Code: pgerr.TooManyConnections}, loginUnknown},
		{&pgconn.PgError{Code: pgerr.InternalError, Message: "private words of a login trigger"}, ""},
		{x509.UnknownAuthorityError{}, "TLS"},
		{&net.DNSError{IsTimeout: true}, "DNS"},
		{&net.OpError{Err: syscall.EMFILE}, "files"},
		{&net.OpError{Err: syscall.ECONNREFUSED}, "network"},
		{context.DeadlineExceeded, "network"},
	} {
		got := failedLoginOutcome(fmt.Errorf("user=ssl_timeout: %w", c.err))
		if got[len(got)-1] != c.want || strings.Contains(fmt.Sprint(got), "private") {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
}

func TestAFailingCommandIsNotAWrongPassword(t *testing.T) {
	t.Parallel()
	if got := classifyLoginError(&auth.UnavailableError{User: "app", Err: context.DeadlineExceeded}); got != LoginFaultPasswordCommand {
		t.Errorf("the fault is %q", got)
	}
}
