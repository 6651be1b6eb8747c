package checkup

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/actors/backend"
	"fencepost/actors/shard"
	"fencepost/internal/auth"
	"fencepost/internal/config"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/role"
	"fencepost/internal/side"
	"fencepost/supervisor/authquery"
)

// visit is one login of a checkup, and what came of it.
type visit struct {
	what, host string
	shard      *config.Shard
	target     backend.Target
	query      string        // auth_query, to be run; "": none
	sought     string        // the user whom it looks up; "": the auth_user
	monitors   *config.Shard // whose monitor's login this is; nil: another one
	otherwise  []string      // databases to try if the target's is refused
	unchecked  bool          // the host has the role any, and need not say what it is
	isGuess    bool          // a user of the console is tried for lack of another, and the server need not know it
	// isOptional makes a failure a warning. The released program did not try this login, and its exit status stays.
	isOptional bool
	// isTentative is set if clients may never ask for this user in this database.
	isTentative bool
	// obstacle is why the server's catalog says that this login will be refused, or "".
	obstacle string
	// rights, if not nil, are read after the login.
	rights *rights

	untested string          // why the login was not made or not completed, or ""
	refusal  *pgconn.PgError // of the login, not of a query
	isFound  bool            // auth_query has returned a row
	identity role.Identity
	settings serverSettings
	said     string
	err      error
}

func (v *visit) run(ctx context.Context) {
	login, err := v.logIn(ctx)
	if !errors.As(err, new(*backend.IdentityError)) {
		v.refusal, _ = errors.AsType[*pgconn.PgError](err)
	}
	if v.isOptional && v.query == "" && lacksPassword(err, v.target.User) {
		v.untested = "the server asks for a password, and the settings have only a SCRAM verifier, a hash or none"
		return
	}
	if v.isGuess && refusesUser(err) {
		v.said = "the server answers, and refuses this console user"
		return
	}
	if err != nil {
		v.fail(err)
		return
	}
	conn, err := login.Side()
	if err != nil {
		v.err = err
		return
	}
	ctx, cancel := context.WithTimeout(ctx, v.target.Timeout)
	defer cancel()
	defer conn.CloseAndWait(ctx) // The user's next login must not meet its CONNECTION LIMIT.
	if v.query != "" {
		v.isFound, v.err = authquery.Try(ctx, conn, v.query, cmp.Or(v.sought, v.target.User))
	}
	if login.Proof == nil {
		v.said = "logged in; it does not report its role"
		return
	}
	mustElect := v.monitors != nil && !v.unchecked
	if function := role.NeededForElection(login.Query); mustElect && function != "" {
		v.err = fmt.Errorf("the monitor may not call %s(). %s", function, ownsql.GrantHint(function))
		return
	}
	v.identity = login.Proof.Identity
	v.said = describe(&v.identity)
	if v.query == "" {
		settings := side.Statement{SQL: serverSettingsQuery, Settings: []string{ownsql.LoginRole, ownsql.CatalogOnly}}
		_ = conn.Run(ctx, settings, v.settings.scan) // Without an answer, there are no warnings about settings.
	}
	if v.rights != nil {
		v.rights.read(ctx, conn)
	}
}

var errNoAnswer = errors.New("no answer")

func (v *visit) fail(err error) {
	v.err = err
	if refused, ok := errors.AsType[*auth.PasswordError](err); ok {
		v.err = refused.Unwrap() // Its own text is about the retries of a running process.
	}
	if errors.Is(err, context.DeadlineExceeded) {
		v.err = fmt.Errorf("%w within %s", errNoAnswer, v.target.Timeout)
	}
}

func (v *visit) hasSucceeded() bool { return v.err == nil && v.untested == "" && v.refusal == nil }

func (v *visit) subject() string { return fmt.Sprintf("%s, %s as %q", v.what, v.host, v.target.User) }

func lacksPassword(err error, user string) bool {
	own, ok := errors.AsType[*pgerr.Error](err)
	return ok && own.Message == pgerr.NoServerPassword(user).Message
}

func refusesUser(err error) bool {
	refusal, isRefusal := errors.AsType[*pgconn.PgError](err)
	return isRefusal && (refusal.Code == pgerr.InvalidPassword || refusal.Code == pgerr.InvalidAuthorization)
}

// logIn falls back as the running process does: to other databases, and for the role any to a login without a question.
func (v *visit) logIn(ctx context.Context) (_ *backend.Login, first error) {
	t := v.target
	for _, t.Database = range append([]string{t.Database}, v.otherwise...) {
		login, err := dialInTime(ctx, t)
		var unanswered *backend.IdentityError
		var said *pgconn.PgError
		switch refused := errors.As(err, &said); {
		case err == nil:
			v.target.Database = t.Database
			return login, nil
		case errors.As(err, &unanswered) && v.unchecked:
			t.Identify = false
			return dialInTime(ctx, t)
		case unanswered != nil && refused && pgerr.Unsupported(said.Code):
			return nil, fmt.Errorf("%w. %s", err, shard.NoRoleAdvice)
		case !refused, said.Code == pgerr.InvalidPassword, side.IsAccountRefused(err):
			return nil, cmp.Or(first, err)
		}
		first = cmp.Or(first, err)
	}
	return nil, first
}

// dialInTime gives one login its own server_connect_timeout, as the running process does.
func dialInTime(ctx context.Context, t backend.Target) (*backend.Login, error) {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	return backend.ServerDialer{}.Dial(ctx, t)
}
