package survey

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/actors/backend"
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
		got := outcomeOf(fmt.Errorf("user=ssl_timeout: %w", c.err))
		if got[len(got)-1] != c.want || strings.Contains(fmt.Sprint(got), "private") {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
}

// slowRefuser takes as long as pam_unix to refuse a login.
type slowRefuser struct {
	backend.Dialer
	answers chan struct{}
}

func (d slowRefuser) Dial(ctx context.Context, t backend.Target) (*backend.Login, error) {
	select {
	case <-ctx.Done():
	case <-time.After(t.Timeout):
	case <-time.After(2 * time.Second):
		d.answers <- struct{}{}
	}
	return nil, context.DeadlineExceeded
}

func TestTrialNeverHangsUpOnPAM(t *testing.T) {
	for password, want := range map[string]string{"": "unknown 0", "wrong": "fails 1"} {
		synctest.Test(t, func(t *testing.T) {
			server := slowRefuser{answers: make(chan struct{}, 1)}
			trials := LoginTrials{Dialer: server, Target: func(Login) (backend.Target, bool) {
				return backend.Target{Source: auth.NewCredentials("u", password), Refusals: new(auth.Refusals)}, true
			}}
			outcome := trials.Try(Login{Database: "shop"})
			time.Sleep(time.Minute)
			if got := fmt.Sprint(outcome[0], " ", len(server.answers)); got != want {
				t.Errorf("password %q: the outcome and the refusals that were heard are %q, want %q", password, got, want)
			}
		})
	}
}

func TestAFailingCommandIsNotAWrongPassword(t *testing.T) {
	t.Parallel()
	if got := faultOf(&auth.UnavailableError{User: "app", Err: context.DeadlineExceeded}); got != FaultOfCommand {
		t.Errorf("the fault is %q", got)
	}
}
