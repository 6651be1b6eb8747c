package connectcheck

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
	"fencepost/internal/sideconn"
	"fencepost/supervisor/authquery"
)

// loginAttempt is one test login to one host, together with its outcome.
type loginAttempt struct {
	label, host        string
	shard              *config.Shard
	target             backend.Target
	authQuery          string        // the auth_query to run after the login, or ""
	userToLookUp       string        // the user that authQuery looks up; "" means auth_user
	monitoredShard     *config.Shard // the shard, if this is its monitor's login; else nil
	fallbackDatabases  []string      // databases to try if the target's is refused
	hasRoleAny         bool          // the host has the role any, and need not report its role
	isConsoleUserGuess bool          // a console user, tried for lack of another; the server need not know it
	// isOptional makes a failure a warning or a note instead of an error. Fencepost can serve without this login.
	isOptional bool
	// mayBeUnused is set if clients may never ask for this user in this database.
	mayBeUnused bool
	// expectedRefusal is why the server's catalog says that this login will be refused, or "".
	expectedRefusal string
	// privilegesToLoad, if not nil, is filled from the server's catalog after the login.
	privilegesToLoad *loginPrivileges

	skipReason         string          // why the login was not made or not completed, or ""
	refusal            *pgconn.PgError // of the login, not of a query
	authQueryFoundUser bool            // auth_query has returned a row
	hasIdentity        bool            // the server has reported its role
	identity           role.Identity
	settings           serverSettings
	resultText         string
	err                error
}

func (v *loginAttempt) run(ctx context.Context) {
	login, err := v.logIn(ctx)
	if !errors.As(err, new(*backend.IdentityError)) {
		v.refusal, _ = errors.AsType[*pgconn.PgError](err)
	}
	if v.isOptional && v.authQuery == "" && isMissingPasswordError(err, v.target.User) {
		v.skipReason = "the server asks for a password, and the settings have only a SCRAM verifier, a hash or none"
		return
	}
	if v.isConsoleUserGuess && isUserRefusedError(err) {
		v.resultText = "the server answers, and refuses this console user"
		return
	}
	if err != nil {
		v.fail(err)
		return
	}
	conn, err := login.IntoSideConn()
	if err != nil {
		v.err = err
		return
	}
	ctx, cancel := context.WithTimeout(ctx, v.target.Timeout)
	defer cancel()
	defer conn.CloseAndWait(ctx) // The wait keeps this connection from counting against the user's CONNECTION LIMIT at the next login.
	if v.authQuery != "" {
		v.authQueryFoundUser, v.err = authquery.ProbeUser(ctx, conn, v.authQuery, cmp.Or(v.userToLookUp, v.target.User))
	}
	if login.Proof == nil {
		v.resultText = "logged in; it does not report its role"
		return
	}
	mustElect := v.monitoredShard != nil && !v.hasRoleAny
	if function := role.DeniedFunctionForElection(login.Query); mustElect && function != "" {
		v.err = fmt.Errorf("the monitor may not call %s(). %s", function, ownsql.GrantHint(function))
		return
	}
	v.hasIdentity = true
	v.identity = login.Proof.Identity
	v.resultText = describeServer(&v.identity)
	if v.authQuery == "" {
		settings := sideconn.Statement{SQL: serverSettingsQuery, Settings: []string{ownsql.SetLoginRole, ownsql.SetSafeSearchPath}}
		_ = conn.RunInTransaction(ctx, settings, v.settings.scan) // Without an answer, there are no warnings about settings.
	}
	if v.privilegesToLoad != nil {
		v.privilegesToLoad.loadFromCatalog(ctx, conn)
	}
}

var errNoAnswer = errors.New("no answer")

func (v *loginAttempt) fail(err error) {
	v.err = err
	if refused, ok := errors.AsType[*auth.RefusedPasswordError](err); ok {
		v.err = refused.Unwrap() // The wrapper's text is about the retries of a running process.
	}
	if errors.Is(err, context.DeadlineExceeded) {
		v.err = fmt.Errorf("%w within %s", errNoAnswer, v.target.Timeout)
	}
}

func (v *loginAttempt) hasSucceeded() bool {
	return v.err == nil && v.skipReason == "" && v.refusal == nil
}

func (v *loginAttempt) reportPrefix() string {
	return fmt.Sprintf("%s, %s as %q", v.label, v.host, v.target.User)
}

func isMissingPasswordError(err error, user string) bool {
	own, ok := errors.AsType[*pgerr.Error](err)
	return ok && own.Message == pgerr.NoServerPassword(user).Message
}

func isUserRefusedError(err error) bool {
	refusal, isRefusal := errors.AsType[*pgconn.PgError](err)
	return isRefusal && (refusal.Code == pgerr.InvalidPassword || refusal.Code == pgerr.InvalidAuthorization)
}

// logIn connects with the same fallbacks as the running process. If the server refuses the login, and not because of the password or the
// account, it tries fallbackDatabases. If a host with the role any fails the identity query, it logs in without that query.
func (v *loginAttempt) logIn(ctx context.Context) (_ *backend.Login, first error) {
	t := v.target
	for _, t.Database = range append([]string{t.Database}, v.fallbackDatabases...) {
		login, err := dialWithTimeout(ctx, t)
		var unanswered *backend.IdentityError
		var said *pgconn.PgError
		switch refused := errors.As(err, &said); {
		case err == nil:
			v.target.Database = t.Database
			return login, nil
		case errors.As(err, &unanswered) && v.hasRoleAny:
			t.Identify = false
			return dialWithTimeout(ctx, t)
		case unanswered != nil && refused && pgerr.Unsupported(said.Code):
			return nil, fmt.Errorf("%w. %s", err, shard.NoRoleAdvice)
		case !refused, said.Code == pgerr.InvalidPassword, sideconn.IsPasswordOrRoleRefused(err):
			return nil, cmp.Or(first, err)
		}
		first = cmp.Or(first, err)
	}
	return nil, first
}

// dialWithTimeout gives one login its own server_connect_timeout, as the running process does.
func dialWithTimeout(ctx context.Context, t backend.Target) (*backend.Login, error) {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	return backend.ServerDialer{}.Dial(ctx, t)
}
